"""Map SMTP reply codes to results or errors.

421                                    RateLimited: the server is closing connections, so all workers back off
other 4xx                              Transient: retry after several minutes, as greylisting requires
5xx for the recipient or message       Refused: a permanent rejection
5xx for the client, login or sender    Transient: the settings are at fault, not the customer's address
invalid reply                          OutcomeUnknown
"""

import re

from orderwright.domain.errors import OutcomeUnknown, RateLimited, Transient
from orderwright.domain.outside import Refused

Reply = tuple[int, bytes]

RETRY_DELAY_S = 300.0
_CLOSING = 421
_AUTH_REQUIRED = 530
_RELAY = re.compile(rb"(?<![\w@.-])relay(ing)?(?![\w@-]|\.\w)", re.IGNORECASE)  # whole word, not part of a host name


def raise_for_reply(reply: Reply) -> None:
    """Raise the corresponding error unless the reply is 2xx or 3xx."""
    code, text = reply
    if 200 <= code < 400:
        return
    message = f"the mail server replied {code} {text.decode(errors='replace')[:200]}"
    if code == _CLOSING:
        raise RateLimited(message, retry_after_s=RETRY_DELAY_S)
    if 400 <= code < 500:
        raise Transient(message, retry_after_s=RETRY_DELAY_S)
    if 500 <= code < 600:
        raise Transient(message)
    raise OutcomeUnknown("the mail server sent an invalid SMTP reply")


def check_rejection(reply: Reply) -> Refused | None:
    """Return `Refused` if the recipient or message was permanently rejected, or None if it was accepted."""
    code, text = reply
    if 500 <= code < 600 and not _is_configuration_error(code, text):
        return Refused(code=f"smtp_{code}")
    raise_for_reply(reply)
    return None


def _is_configuration_error(code: int, text: bytes) -> bool:
    """Detect a missing login or denied relaying. Only the reply text distinguishes the latter from a bad recipient."""
    return code == _AUTH_REQUIRED or _RELAY.search(text) is not None
