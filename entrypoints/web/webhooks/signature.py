"""Who has sent a message: HMAC-SHA256 over its time and its raw body, as Stripe signs (docs.stripe.com/webhooks).

    t=1767225600,v1=<hex>[,v1=<hex> ...]         v1 = HMAC(secret, "1767225600." + body)

While a secret is changed the sender may sign with both, and we may know both. Elements of other names are somebody else's business.
"""

import hmac
from collections.abc import Iterable

from orderwright.domain.errors import OrderwrightError

TOLERANCE_S = 300
"""An older message may be somebody's who has overheard it."""


class InvalidSignature(OrderwrightError):
    """Nobody whom we know has signed this, or not now."""


def check(header: str, body: bytes, secrets: Iterable[str], now: float) -> str:
    """The signature that was right. Raises `InvalidSignature`."""
    pairs = [element.strip().partition("=") for element in header.split(",")]
    times = [value for name, _, value in pairs if name == "t"]
    if len(times) != 1 or not (times[0].isascii() and times[0].isdecimal() and len(times[0]) <= 12):
        raise InvalidSignature("there is no signature with a time")
    if abs(now - int(times[0])) > TOLERANCE_S:
        raise InvalidSignature("the signature is too old, or of the future")
    given = [value for name, _, value in pairs if name == "v1"]
    for secret in filter(None, secrets):  # anybody can sign with nothing
        right = hmac.new(secret.encode(), times[0].encode() + b"." + body, "sha256").hexdigest()
        if any(hmac.compare_digest(right.encode(), one.encode(errors="replace")) for one in given):
            return right
    raise InvalidSignature("the signature is of no secret that is known here")
