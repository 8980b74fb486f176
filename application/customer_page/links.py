"""Signed links to the customer's order page.

To get an order's URL, build the signer once and pass it the encoded order ID and `OrderPlaced.person.owner`:

    links = CustomerLinks.from_settings(settings)  # None unless `customer_url` is set
    status_url = links.url(placed.order_id, placed.person.owner) if links else None

The URL is a credential: never log it, and give it only to callers who may read personal data. Omit it for an erased
customer. An order's URL is always the same, so a retried email has the same content. The page, not the URL, decides
when the link expires.

The signature covers the customer's pseudonym. If a restore loses an order and the shop reuses its ID for another
customer, the old link therefore does not open the new order.
"""

import hmac
import re
from base64 import urlsafe_b64decode, urlsafe_b64encode
from dataclasses import dataclass, field

from orderwright.application.settings.startup_settings import Settings
from orderwright.domain.errors import CommandRefused, Misconfigured
from orderwright.domain.id_encoding import decode_id, encode_id, validate_id

MIN_KEY_LENGTH = 32
_SIGNATURE_BYTES = 16
# Email programs exclude trailing punctuation from a link, so the token ends with hexadecimal digits.
_TOKEN = re.compile(rf"([A-Za-z0-9_-]{{2,342}})[0-9a-f]{{{2 * _SIGNATURE_BYTES}}}")


@dataclass(frozen=True, slots=True, kw_only=True)
class CustomerLinks:
    """Signs with the first of `keys`, and accepts a signature from any of them."""

    base_url: str
    keys: tuple[str, ...] = field(repr=False)

    @classmethod
    def from_settings(cls, settings: Settings) -> "CustomerLinks | None":
        """Return None if the page is not enabled. Raises `Misconfigured` if a key is missing or too short."""
        if not settings.customer_url:
            return None
        keys = tuple(settings.customer_link_keys.get_secret_value().split()) if settings.customer_link_keys else ()
        if min(map(len, keys), default=0) < MIN_KEY_LENGTH:
            raise Misconfigured(
                f"customer_url requires customer_link_keys, with at least {MIN_KEY_LENGTH} characters in each key; "
                "create a key with `openssl rand -hex 32`"
            )
        return cls(base_url=settings.customer_url.rstrip("/"), keys=keys)

    def url(self, order_id: str, owner: str) -> str:
        """Return the URL for an encoded order ID and the pseudonym of the order's customer."""
        return f"{self.base_url}/{_token(self.keys[0], order_id, owner)}"

    def is_valid(self, token: str, order_id: str, owner: str) -> bool:
        """Return whether `token` is the last part of this order's URL under any key."""
        return any(hmac.compare_digest(token.encode(), _token(key, order_id, owner).encode()) for key in self.keys)


def claimed_order_id(token: str) -> str | None:
    """Return the encoded order ID that a token names, without verifying the token. None means that it is malformed."""
    if match := _TOKEN.fullmatch(token):
        try:
            return encode_id(validate_id(urlsafe_b64decode(match[1] + "==").decode()))
        except (ValueError, CommandRefused):
            return None
    return None


def _token(key: str, order_id: str, owner: str) -> str:
    signature = hmac.digest(key.encode(), f"link:{order_id}:{owner}".encode(), "sha256")[:_SIGNATURE_BYTES]
    return urlsafe_b64encode(decode_id(order_id).encode()).decode().rstrip("=") + signature.hex()
