"""Parse an email address, for the mailer and for the command that corrects one.

The parser is strict, so that a malformed address cannot cause an email to go to the wrong person.

This module encodes non-ASCII domain names with the IDNA 2008 standard. It avoids Python's built-in IDNA 2003 codec,
which would change `straße.example` to a different domain, `strasse.example`.
"""

import re
from contextlib import suppress
from dataclasses import dataclass

from orderwright.domain.redaction import redact_repr

_LOCAL_PART = re.compile(r"""[^\s@<>()\[\]\\,;:"\x00-\x1f\x7f]{1,64}""")
_DOMAIN = re.compile(r"[A-Za-z0-9_-]+(\.[A-Za-z0-9_-]+)*")


@redact_repr()
@dataclass(frozen=True, slots=True, kw_only=True)
class Mailbox:
    """An email address. `domain` is ASCII; `local_part` may contain non-ASCII characters."""

    local_part: str
    domain: str

    def __str__(self) -> str:
        return f"{self.local_part}@{self.domain}"


def mailbox(text: str) -> Mailbox | None:
    """Parse a bare email address. Return None if it is invalid."""
    local_part, _, domain = text.strip().rpartition("@")
    if not domain.isascii():
        import idna

        with suppress(idna.IDNAError):  # an invalid domain stays unchanged and fails the next check
            domain = idna.encode(domain, uts46=True).decode()
    if not _LOCAL_PART.fullmatch(local_part) or not _DOMAIN.fullmatch(domain):
        return None
    return Mailbox(local_part=local_part, domain=domain)
