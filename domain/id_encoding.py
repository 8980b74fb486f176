"""Validate order IDs and SKUs, and encode them for use in event stream names, lock names and database rows.

Internal code uses only encoded IDs. Encode an ID when it enters the system, and decode it only for output.
"""

import re
import shlex
from unicodedata import name as character_name
from unicodedata import normalize

from orderwright.domain.errors import CommandRefused

MAX_ID_LENGTH = 64
MAX_ENCODED_ID_LENGTH = MAX_ID_LENGTH * 4 * 3  # up to four UTF-8 bytes per character, three characters per escaped byte
ID_RULE = f"must be 1 to {MAX_ID_LENGTH} printable characters, without leading or trailing spaces"

_PLAIN = re.compile(r"[A-Za-z0-9][A-Za-z0-9._-]*")
_ALPHANUMERIC = frozenset(b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789")
_UNESCAPED = _ALPHANUMERIC | frozenset(b"._-")
_ENCODED = re.compile(r"(?:%[0-9A-F]{2})+")


def validate_id(text: str, field: str = "key") -> str:
    """Return the ID, normalized to Unicode NFC. Raises `CommandRefused` for `field` if it violates `ID_RULE`."""
    if len(text) <= MAX_ID_LENGTH and _PLAIN.fullmatch(text):
        return text
    if len(text) <= 4 * MAX_ID_LENGTH:  # NFC can shorten the text, but is very slow on long runs of combining marks
        key = normalize("NFC", text)
        if 0 < len(key) <= MAX_ID_LENGTH and key.isprintable() and key.strip() == key:
            return key
    raise CommandRefused(ID_RULE + describe_unprintable(text[: 4 * MAX_ID_LENGTH]), field=field)


def describe_unprintable(text: str) -> str:
    """Return a suffix for an error message that names the first unprintable character, such as a no-break space."""
    for character in text:
        if not character.isprintable():
            description = f"U+{ord(character):04X} {character_name(character, '')}"
            return f" (contains {description.strip()})"
    return ""


def encode_id(text: str) -> str:
    """Encode a validated ID, or a prefix of one.

    ASCII letters and digits encode as themselves, as do dots, underscores and hyphens after the first character.
    Everything else becomes percent-encoded UTF-8. The encoding is one-to-one: `%` always starts an escape, and the
    separators `+`, `:`, `/` and `,` never occur in an encoded ID.
    """
    if not text or _PLAIN.fullmatch(text):
        return text
    return _percent_encode(text[0], _ALPHANUMERIC) + encode_fragment(text[1:])


def encode_fragment(text: str) -> str:
    """Encode a substring that does not start at the beginning of an ID."""
    return _percent_encode(text, _UNESCAPED)


def decode_id(name: str) -> str:
    """Decode an ID, or a name that contains encoded IDs, such as a stream name."""
    return _ENCODED.sub(_percent_decode, name) if "%" in name else name


def shell_quote_id(name: str) -> str:
    """Decode an ID and quote it for use in a shell command."""
    return shlex.quote(decode_id(name))


def _percent_encode(text: str, unescaped: frozenset[int]) -> str:
    return "".join([chr(byte) if byte in unescaped else f"%{byte:02X}" for byte in text.encode()])


def _percent_decode(match: re.Match[str]) -> str:
    return bytes.fromhex(match.group().replace("%", "")).decode(errors="replace")
