"""Parse email addresses strictly, so that a malformed address cannot cause an email to go to the wrong person.

This module encodes non-ASCII domain names with the IDNA 2008 standard. It avoids Python's built-in IDNA 2003 codec,
which would change `straße.example` to a different domain, `strasse.example`.
"""

import re
from contextlib import suppress
from dataclasses import dataclass

import idna

from orderwright.domain.errors import Misconfigured

_LOCAL_PART = re.compile(r"""[^\s@<>()\[\]\\,;:"\x00-\x1f\x7f]{1,64}""")
_DOMAIN = re.compile(r"[A-Za-z0-9_-]+(\.[A-Za-z0-9_-]+)*")
_NAME_AND_ADDRESS = re.compile(r"(.*)<([^<>]*)>", re.DOTALL)


@dataclass(frozen=True, slots=True, kw_only=True)
class Mailbox:
    """An email address. `domain` is ASCII; `local_part` may contain non-ASCII characters."""

    local_part: str
    domain: str

    def __str__(self) -> str:
        return f"{self.local_part}@{self.domain}"


@dataclass(frozen=True, slots=True, kw_only=True)
class Sender:
    """The display name and address in the From header."""

    name: str
    mailbox: Mailbox


def mailbox(text: str) -> Mailbox | None:
    """Parse a bare email address. Return None if it is invalid."""
    local_part, _, domain = text.strip().rpartition("@")
    if not domain.isascii():
        with suppress(idna.IDNAError):  # an invalid domain stays unchanged and fails the next check
            domain = idna.encode(domain, uts46=True).decode()
    if not _LOCAL_PART.fullmatch(local_part) or not _DOMAIN.fullmatch(domain):
        return None
    return Mailbox(local_part=local_part, domain=domain)


def sender(text: str) -> Sender:
    """Parse `Shop <orders@shop.example>`, or a bare address whose domain becomes the display name.

    Raises `Misconfigured` if the value is invalid.
    """
    match = _NAME_AND_ADDRESS.fullmatch(text.strip())
    name, address = (match[1].strip().strip('"').strip(), match[2]) if match else ("", text)
    parsed = mailbox(address)
    if parsed is None or not parsed.local_part.isascii() or not name.isprintable():
        raise Misconfigured(f"invalid email sender {text!r}: use the form `Shop <orders@shop.example>`")
    return Sender(name=name or address.rpartition("@")[2].strip(), mailbox=parsed)
