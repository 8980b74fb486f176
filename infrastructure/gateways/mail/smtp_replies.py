"""Decide from a mail server's SMTP reply whether an email was accepted, was rejected or should be retried.

Only a 5xx reply about the recipient counts as a permanent rejection. Other 5xx replies lead to a retry, because mail
servers also use them for problems that the shop can fix, such as an exceeded quota or an unverified sender address.
"""

import re

from orderwright.domain.errors import OutcomeUnknown, RateLimited, Transient
from orderwright.domain.outside import Refused

Reply = tuple[int, bytes]

RETRY_DELAY_S = 300.0
_CLOSING = 421
_TOO_MANY_CONNECTIONS = (432, b"4.3.2")  # Microsoft 365
_CONNECTION_RETRY_DELAY_S = 10.0
# Enhanced status codes are from RFC 3463 and RFC 7505.
_BAD_ADDRESS = re.compile(rb"5\.1\.(1|2|3|6|10)\b")
_BAD_MAILBOX = re.compile(
    rb"^5\.2\.[12]\b|(unknown|no such|invalid) (user|mailbox|recipient)|(user|mailbox|recipient) (unknown|not found)",
    re.IGNORECASE,
)
_ABOUT_SENDER = re.compile(rb"\bsender\b", re.IGNORECASE)


def raise_for_reply(reply: Reply) -> None:
    """Raise the corresponding error unless the reply is 2xx or 3xx.

    421, or 432 4.3.2   The server is closing or limiting connections, so all workers back off (`RateLimited`).
    other 4xx           The worker retries after several minutes, as greylisting requires (`Transient`).
    5xx                 The worker retries after the usual delay (`Transient`).
    invalid reply       The server may or may not have executed the command (`OutcomeUnknown`).
    """
    code, text = reply
    if 200 <= code < 400:
        return
    message = f"the mail server replied {code} {text.decode(errors='replace')[:200]}"
    if code == _CLOSING:
        raise RateLimited(message, retry_after_s=RETRY_DELAY_S)
    if (code, text[:5]) == _TOO_MANY_CONNECTIONS:
        raise RateLimited(message, retry_after_s=_CONNECTION_RETRY_DELAY_S)
    if 400 <= code < 500:
        raise Transient(message, retry_after_s=RETRY_DELAY_S)
    if 500 <= code < 600:
        raise Transient(message)
    raise OutcomeUnknown("the mail server sent an invalid SMTP reply")


def check_rejection(reply: Reply, recipient: str, *, after_data: bool = False) -> Refused | None:
    """Return `Refused` for a bad recipient or None on acceptance, and raise for any other reply.

    A reply to the message body (`after_data`) that reports a full or disabled mailbox may refer to the sender's
    mailbox, so it does not count as a bad recipient. Errors are logged and stored, so the recipient's address is
    redacted.
    """
    code, text = reply
    text = re.sub(re.escape(recipient.encode()), b"(customer)", text, flags=re.IGNORECASE)
    bad_recipient = _BAD_ADDRESS.match(text) or (not after_data and _BAD_MAILBOX.search(text))
    if 500 <= code < 600 and bad_recipient and not _ABOUT_SENDER.search(text):
        return Refused(code=f"smtp_{code}")
    if after_data and not 200 <= code < 600:
        raise OutcomeUnknown("the email may have been accepted: invalid SMTP reply", may_duplicate=True)
    raise_for_reply((code, text))
    return None
