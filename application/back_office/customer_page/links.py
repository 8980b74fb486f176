"""Signed links to the customer's order page.

To get an order's URL, build the signer once and pass it the encoded order ID and `OrderView.link_holder()`:

    links = CustomerLinks.from_settings(settings)  # None unless `customer_url` is set
    status_url = links.url(view.order_id, view.link_holder()) if links else None

The URL is a credential: never log it, and give it only to callers who may read personal data. Omit it for an erased
customer. An order's URL changes only with its email address, so a retried email has the same content. The page, not the
URL, decides when the link expires.

The signature covers the customer's pseudonym. If a restore loses an order and the shop reuses its ID for another
customer, the old link therefore does not open the new order.

A new signing key changes every URL, so an email that is being retried during a key rotation may be sent twice.
"""

import hmac
import json
import re
from base64 import urlsafe_b64decode, urlsafe_b64encode
from dataclasses import dataclass, field

from orderwright.application.pipeline.settings.secret_kinds import MIN_LINK_KEY_LENGTH, listed_link_keys
from orderwright.application.pipeline.settings.startup_settings import Settings
from orderwright.application.support.files.secret_files import reload_secret
from orderwright.domain.errors import Misconfigured
from orderwright.domain.id_encoding import decode_id, encode_id

# Email programs exclude trailing punctuation from a link, so the token ends with hexadecimal digits.
TOKEN = re.compile(r"([A-Za-z0-9_-]{2,342})([0-9a-f]{8})([0-9a-f]{32})")


@dataclass(frozen=True, slots=True, kw_only=True)
class CustomerLinks:
    """Signs with the first of `keys`, and accepts a signature from any of them. An entry can hold several keys."""

    base_url: str
    keys: tuple[str, ...] = field(repr=False)

    @classmethod
    def from_settings(cls, settings: Settings) -> "CustomerLinks | None":
        """Return None if the page is not enabled. Raises `Misconfigured` if a key is missing or too short."""
        if not settings.customer_url:
            return None
        keys = settings.customer_link_keys.get_secret_value() if settings.customer_link_keys else ""
        if min(map(len, keys.split()), default=0) < MIN_LINK_KEY_LENGTH:
            raise Misconfigured(
                f"customer_url requires customer_link_keys, with at least {MIN_LINK_KEY_LENGTH} characters in each "
                "key and spaces between keys; create a key with `openssl rand -hex 32`"
            )
        return cls(base_url=settings.customer_url.rstrip("/"), keys=(keys,))

    def url(self, order_id: str, owner: str) -> str:
        """Return the URL for an encoded order ID and the order's `link_holder`."""
        return f"{self.base_url}/{_token(self._current_keys()[0], order_id, owner)}"

    def order_id(self, token: str) -> str | None:
        """Return the encoded ID of the order that a token names, or None unless one of the keys signed the token."""
        match = TOKEN.fullmatch(token)
        if match and any(
            hmac.compare_digest(match[3], _mac(key, "link", match[1] + match[2])) for key in self._current_keys()
        ):
            return encode_id(urlsafe_b64decode(match[1] + "==").decode())
        return None

    def is_for(self, token: str, order_id: str, owner: str) -> bool:
        """Return whether the token was made for this order of this customer."""
        return any(hmac.compare_digest(token, _token(key, order_id, owner)) for key in self._current_keys())

    def sign(self, purpose: str, text: str) -> str:
        """Return a signature for a value that may become invalid at a key rotation, such as a cookie."""
        return _mac(self._current_keys()[0], purpose, text)

    def _current_keys(self) -> list[str]:
        return [key for entry in self.keys for key in _accepted_keys(reload_secret(entry))]


def redact_tokens(text: str) -> str:
    """Remove the tokens of links from text that may be logged."""
    return TOKEN.sub("(link)", text)


def _accepted_keys(text: str) -> list[str]:
    """Return the keys in a value of `customer_link_keys`, starting with the one that signs.

    Releases up to 0.9.0 split the value only at spaces, so commas and JSON punctuation are part of their keys. The first
    word still signs, so that those releases accept every new link. Each listed key is accepted as well, both alone and
    as the word that signed while a list started with that key.
    """
    keys = text.split()
    listed = listed_link_keys(text)
    for index, key in enumerate(listed):
        with_older = listed[index:]
        keys += [key, f"{key},", f'["{key}",', f'["{key}"]']
        keys += [",".join(with_older), json.dumps(with_older, separators=(",", ":"))]
    return list(dict.fromkeys(keys))


def _token(key: str, order_id: str, owner: str) -> str:
    """Join the order ID, a tag for the customer, and a signature that can be verified without the database."""
    name = urlsafe_b64encode(decode_id(order_id).encode()).decode().rstrip("=")
    signed = name + _mac(key, "owner", f"{order_id}:{owner}")[:8]
    return signed + _mac(key, "link", signed)


def _mac(key: str, purpose: str, text: str) -> str:
    return hmac.digest(key.encode(), f"{purpose}:{text}".encode(), "sha256")[:16].hex()
