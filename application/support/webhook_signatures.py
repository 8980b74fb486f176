"""Verify the timestamped signature of an incoming webhook. Stripe and a shop's own services use the same format."""

import hmac
from collections.abc import Iterable

from orderwright.domain.errors import OrderwrightError

TOLERANCE_S = 300
"""Maximum age of a signature, to limit replay attacks."""


class InvalidSignature(OrderwrightError):
    """The signature is missing, expired or made with an unknown secret."""


def verify_signature(header: str, body: bytes, secrets: Iterable[str], now: float) -> str:
    """Return the matching signature, or raise `InvalidSignature`.

    The header has Stripe's format (docs.stripe.com/webhooks). Elements other than `t` and `v1` are ignored:

        t=1767225600,v1=<hex>[,v1=<hex> ...]         v1 = HMAC(secret, "1767225600." + body)

    During secret rotation, both the sender and the receiver may use several secrets.
    """
    pairs = [element.strip().partition("=") for element in header.split(",")]
    timestamps = [value for name, _, value in pairs if name == "t"]
    if len(timestamps) != 1 or not (timestamps[0].isascii() and timestamps[0].isdecimal() and len(timestamps[0]) <= 12):
        raise InvalidSignature("the signature header is missing or has no valid timestamp")
    if abs(now - int(timestamps[0])) > TOLERANCE_S:
        raise InvalidSignature("the signature timestamp is too old or in the future; check the sender's clock")
    signatures = [value for name, _, value in pairs if name == "v1"]
    for secret in filter(None, secrets):  # anyone could sign with an empty secret
        expected = hmac.new(secret.encode(), timestamps[0].encode() + b"." + body, "sha256").hexdigest()
        if any(hmac.compare_digest(expected.encode(), signature.encode(errors="replace")) for signature in signatures):
            return expected
    raise InvalidSignature("the signature does not match any configured secret")
