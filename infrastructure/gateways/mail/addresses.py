"""Addresses of mail. Who writes one wrong must not reach somebody else, so what is no plain address is none.

A domain that is not ASCII goes by its name in the DNS, under the rules of today: by the former ones, which Python's own codec follows,
`straße.example` and `strasse.example` are the same.
"""

import re
from dataclasses import dataclass

import idna

from orderwright.domain.errors import Misconfigured

_LOCAL_PART = re.compile(r"""[^\s@<>()\[\]\\,;:"\x00-\x1f\x7f]{1,64}""")
_DOMAIN = re.compile(r"[A-Za-z0-9_-]+(\.[A-Za-z0-9_-]+)*")
_NAMED = re.compile(r"(.*)<([^<>]*)>", re.DOTALL)


@dataclass(frozen=True, slots=True, kw_only=True)
class Mailbox:
    """`domain` is ASCII; `local_part` may be anything that a server allows."""

    local_part: str
    domain: str

    def __str__(self) -> str:
        return f"{self.local_part}@{self.domain}"


@dataclass(frozen=True, slots=True, kw_only=True)
class Sender:
    """Who writes: the name that people see, and where their answers go."""

    name: str
    mailbox: Mailbox


def mailbox(text: str) -> Mailbox | None:
    """None if it is no address."""
    local_part, _, domain = text.strip().rpartition("@")
    domain = _in_dns(domain)
    if not _LOCAL_PART.fullmatch(local_part) or not _DOMAIN.fullmatch(domain):
        return None
    return Mailbox(local_part=local_part, domain=domain)


def sender(text: str) -> Sender:
    """`Shop <orders@shop.example>`, or the address alone, which makes its domain the name. Raises `Misconfigured`."""
    named = _NAMED.fullmatch(text.strip())
    name, address = (named[1].strip().strip('"').strip(), named[2]) if named else ("", text)
    found = mailbox(address)
    if found is None or not found.local_part.isascii() or not name.isprintable():
        raise Misconfigured(f"letters come from somebody like `Shop <orders@shop.example>`, not from {text!r}")
    return Sender(name=name or address.rpartition("@")[2].strip(), mailbox=found)


def _in_dns(domain: str) -> str:
    """As it is if it has no name there, which no pattern lets pass then."""
    if domain.isascii():
        return domain
    try:
        return idna.encode(domain, uts46=True).decode()
    except idna.IDNAError:
        return domain
