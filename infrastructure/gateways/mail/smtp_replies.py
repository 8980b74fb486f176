"""What the reply of a mail server means.

421                                        RateLimited: it is closing, for everybody
other 4xx                                  Transient: later, in minutes, as greylisting wants it
5xx to the recipient or the letter         Refused: it will be so each time
5xx to us, our login, our sender           Transient: our settings, not this customer
no reply of SMTP                           OutcomeUnknown
"""

import re

from orderwright.domain.errors import OutcomeUnknown, RateLimited, Transient
from orderwright.domain.outside import Refused

Reply = tuple[int, bytes]

LATER_S = 300.0
_CLOSING = 421
_LOGIN_WANTED = 530
_RELAY = re.compile(rb"(?<![\w@.-])relay(ing)?(?![\w@-]|\.\w)", re.IGNORECASE)  # as a word, not as the name of a host


def agreed(reply: Reply) -> None:
    """Returns if the server goes along with what we are and want."""
    code, text = reply
    if 200 <= code < 400:
        return
    said = f"the mail server says {code} {text.decode(errors='replace')[:200]}"
    if code == _CLOSING:
        raise RateLimited(said, retry_after_s=LATER_S)
    if 400 <= code < 500:
        raise Transient(said, retry_after_s=LATER_S)
    if 500 <= code < 600:
        raise Transient(said)
    raise OutcomeUnknown("the mail server says what is no SMTP")


def refusal(reply: Reply) -> Refused | None:
    """Of a recipient or a letter; None if it was taken."""
    code, text = reply
    if 500 <= code < 600 and not _means_us(code, text):
        return Refused(code=f"smtp_{code}")
    agreed(reply)
    return None


def _means_us(code: int, text: bytes) -> bool:
    """Servers also refuse the recipient if it is us for whom they do not relay, which only their words tell."""
    return code == _LOGIN_WANTED or _RELAY.search(text) is not None
