"""Validate Stripe secret keys and redact them from text."""

import re

from orderwright.domain.errors import Misconfigured

_KEY_IN_TEXT = re.compile(r"[rs]k_(?:test|live)_[^\s'\"]+")
_VALID_KEY = re.compile(r"[rs]k_(?:test|live)_\w{1,250}", re.ASCII)


def is_live(secret_key: str) -> bool:
    """Return whether this is a live-mode key. Raise `Misconfigured`, without the key, if it is malformed."""
    if not _VALID_KEY.fullmatch(secret_key):
        raise Misconfigured("invalid Stripe secret key: it must start with sk_live_, rk_live_, sk_test_ or rk_test_")
    return secret_key[3:].startswith("live_")


def redact_keys(text: str) -> str:
    """Redact secret keys that a server may have echoed."""
    return _KEY_IN_TEXT.sub("(a secret key)", text)
