"""How passwords are kept: as argon2id hashes. One is computed at a time, for each takes 64 MiB.

The common ones are from zxcvbn (MIT licence, which is at the head of the list). They are compressed, because nobody wants to meet these words in a search.
"""

import gzip
import threading
from importlib.resources import files
from string import digits, punctuation

from argon2 import PasswordHasher
from argon2.exceptions import InvalidHashError, VerificationError

from orderwright.domain.errors import CommandRefused

SHORTEST, LONGEST = 10, 1024
_HASHER = PasswordHasher()
_TURN = threading.Lock()
_NOBODYS = "$argon2id$v=19$m=65536,t=3,p=4$bm9ib2R5IGlzIGhlcmU$Tm9ib2R5J3MgcGFzc3dvcmQgaGFzIG5vIGhhc2ggYXQgYWw"
"""Compared where there is no such user, so that the time tells nobody who there is."""
_COMMON = "common_passwords.txt.gz"


def hashed(password: str, name: str = "") -> str:
    """What is stored. Raises `CommandRefused` for one that is guessed too easily."""
    if not SHORTEST <= len(password) <= LONGEST:
        raise CommandRefused(f"must have {SHORTEST} characters or more", field="password")
    if len(set(password)) < 5 or (name and name.casefold() in password.casefold()):
        raise CommandRefused("is guessed too easily: take a few words that belong to nobody", field="password")
    if is_common(password):
        raise CommandRefused("is one that many people have: take a few words that belong to nobody", field="password")
    with _TURN:
        return _HASHER.hash(password)


def is_common(password: str) -> bool:
    """It is on the list, or is a word of the list with digits and signs around it."""
    lines = gzip.decompress(files(__package__).joinpath(_COMMON).read_bytes()).decode().splitlines()
    common = {line for line in lines if not line.startswith("#")}
    plain = password.casefold()
    return not common.isdisjoint({plain, plain.strip(digits + punctuation + " ")})


def is_right(password: str, stored: str | None) -> bool:
    """Takes as long for whoever has no password."""
    with _TURN:
        try:
            _HASHER.verify(stored or _NOBODYS, password[:LONGEST])
        except (VerificationError, InvalidHashError):
            return False
    return stored is not None
