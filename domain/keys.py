"""Keys of orders and articles: the text that a shop writes, and the inner form of which streams, locks and tables are made.

Inside there are inner forms only. Whoever takes a key in from people or programs, or shows one to them, translates it here, and nobody else does.

The text is 1 to 64 printable characters; it is compared and kept in Unicode's composed form (NFC). Of letters, digits, dots, underscores and
hyphens (of ASCII, and not one of the three signs first) it is its own inner form. Every other character becomes its UTF-8 in
percent-encoding. So one text has one inner form and back: a percent sign occurs only where something is encoded, and what separates the
parts of a name (`+`, `:`, `/`, `,`) never occurs in a key.
"""

import re
import shlex
from unicodedata import normalize

from orderwright.domain.errors import CommandRefused

LONGEST = 64
LONGEST_INSIDE = LONGEST * 4 * 3  # each character up to four bytes of UTF-8, each byte three signs
RULE = f"must be 1 to {LONGEST} printable characters, and neither begin nor end with a blank"

_PLAIN = re.compile(r"[A-Za-z0-9][A-Za-z0-9._-]*")
_LETTERS = frozenset(b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789")
_KEPT = _LETTERS | frozenset(b"._-")
_ENCODED = re.compile(r"(?:%[0-9A-F]{2})+")


def checked(text: str, field: str = "key") -> str:
    """The text as it is kept. Raise `CommandRefused` if it is no key."""
    if len(text) <= LONGEST and _PLAIN.fullmatch(text):
        return text
    if len(text) <= 4 * LONGEST:  # a letter and its marks may be composed; sorting endless marks would take for ever
        key = normalize("NFC", text)
        if 0 < len(key) <= LONGEST and key.isprintable() and key.strip() == key:
            return key
    raise CommandRefused(RULE, field=field)


def encode_id(text: str) -> str:
    """The inner form of a checked key, or of the beginning of one."""
    if not text or _PLAIN.fullmatch(text):
        return text
    return _encoded(text[0], _LETTERS) + amid(text[1:])


def amid(text: str) -> str:
    """The inner form of some characters from the midst of a key."""
    return _encoded(text, _KEPT)


def decode_id(name: str) -> str:
    """The text of an inner form; also of a name that is made of some, such as a stream's."""
    return _ENCODED.sub(_decoded, name) if "%" in name else name


def in_a_shell(name: str) -> str:
    """The same as a word of a command line that somebody may copy."""
    return shlex.quote(decode_id(name))


def _encoded(text: str, kept: frozenset[int]) -> str:
    return "".join([chr(byte) if byte in kept else f"%{byte:02X}" for byte in text.encode()])


def _decoded(match: re.Match[str]) -> str:
    return bytes.fromhex(match.group().replace("%", "")).decode(errors="replace")
