"""What a running process does not let a secret's file change. `files/secret_files.py` explains kinds.

The guards against mixing simulated and live services run only at startup, so a key must keep its mode. A kind reveals
nothing about the random part of a secret.
"""

import re

from orderwright.application.pipeline.settings.lists import split_list
from orderwright.application.support.files.secret_files import KindOf

NEEDS_RESTART = ("master_key", "previous_master_key")
"""The secrets that no process rereads. A wrong master key would make newly stored personal data unreadable."""

MIN_LINK_KEY_LENGTH = 32


def kind_function(setting: str) -> KindOf:
    """Return the function that gives the kind of a setting's value. Nested settings have their variable's name."""
    if setting.startswith("provider_"):
        return _mode
    if setting.endswith("_token"):
        return str.isascii  # a token is sent in an HTTP header
    return _KINDS.get(setting, bool)


def listed_link_keys(text: str) -> list[str]:
    """Find the link keys between spaces, commas and JSON punctuation. If one is too short, the text is not a list."""
    keys = re.findall(r'[^\s,"\[\]]+', text)
    return keys if all(len(key) >= MIN_LINK_KEY_LENGTH for key in keys) else []


def _mode(key: str) -> str:
    """Recognize the usual prefixes, such as `live_` and `sk_test_`."""
    match = re.match(r"(?:[a-z]+_)?(test|live)_.", key)
    return match[1] if match else ""


def _stripe_mode(key: str) -> str:
    return _mode(key) if re.fullmatch(r"(sk|rk|rkcs)_\w+", key, re.ASCII) else ""


def _easypost_mode(key: str) -> str:
    if not re.fullmatch(r"[\w-]{5,}", key, re.ASCII):
        return ""
    return "test" if key.startswith("EZTK") else "live"


def _are_stripe_webhook_secrets(secrets: str) -> bool:
    return bool(re.fullmatch(r"whsec_\S+( whsec_\S+)*", " ".join(split_list(secrets))))


def _signing_key_length(keys: str) -> int:
    """A truncated key would sign links that never open, so the first key must keep its length."""
    lengths = [len(key) for key in keys.split()]
    return lengths[0] if min(lengths, default=0) >= MIN_LINK_KEY_LENGTH else 0


_KINDS: dict[str, KindOf] = {
    "stripe_secret_key": _stripe_mode,
    "stripe_webhook_secret": _are_stripe_webhook_secrets,
    "easypost_api_key": _easypost_mode,
    "customer_link_keys": _signing_key_length,
}
