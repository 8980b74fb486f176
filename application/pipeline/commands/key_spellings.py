"""The two spellings of an idempotency key: plain text, and the quoted string of RFC 8941 that the IETF draft uses."""

import re

from orderwright.domain.errors import CommandRefused
from orderwright.domain.id_encoding import MAX_ID_LENGTH

_QUOTED = re.compile(r'"(?! )((?:[^"\\]|\\["\\])+)(?<! )"')  # a key that starts or ends in a space stays quoted


def unquote_key(key: str) -> str:
    """Return the plain spelling of a key."""
    match = _QUOTED.fullmatch(key)
    return re.sub(r"\\(.)", r"\1", match[1]) if match else key


def stored_spellings(key: str) -> tuple[str, ...]:
    """Return the plain key, and the quoted spelling under which release 0.2.0 may have stored it."""
    quoted = '"' + re.sub(r'(["\\])', r"\\\1", key) + '"'
    return (key, quoted) if key and len(quoted) <= MAX_ID_LENGTH else (key,)


def check_key(key: str) -> None:
    """Refuse an idempotency key that an HTTP header cannot carry unchanged."""
    key = unquote_key(key)
    if len(key) > MAX_ID_LENGTH or not (key.isascii() and key.isprintable()) or key != key.strip() or key == '""':
        rule = f"1 to {MAX_ID_LENGTH} printable ASCII characters, without leading or trailing spaces"
        raise CommandRefused(f"an idempotency key must have {rule}", field="key")
