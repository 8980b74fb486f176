"""Check the strength of dashboard passwords, and hash them with argon2id.

A process hashes one password at a time, because hashing needs 64 MiB of memory.

The strength check uses the zxcvbn project's list of common passwords. The list file begins with its MIT license. The
file is compressed so that its words do not appear when developers search this repository.
"""

import gzip
import threading
from importlib.resources import files
from string import digits, punctuation

from argon2 import PasswordHasher
from argon2.exceptions import InvalidHashError, VerificationError

from orderwright.domain.errors import CommandRefused

MIN_LENGTH, MAX_LENGTH = 10, 1024
_HASHER = PasswordHasher()
_HASH_LOCK = threading.Lock()
_DUMMY_HASH = "$argon2id$v=19$m=65536,t=3,p=4$bm9ib2R5IGlzIGhlcmU$Tm9ib2R5J3MgcGFzc3dvcmQgaGFzIG5vIGhhc2ggYXQgYWw"
"""Verified for unknown users, so that response times do not reveal which users exist."""
_COMMON_PASSWORDS_FILE = "common_passwords.txt.gz"


def hash_password(password: str, name: str = "") -> str:
    """Hash a new password. Raise `CommandRefused` if it is too weak."""
    if not MIN_LENGTH <= len(password) <= MAX_LENGTH:
        raise CommandRefused(f"must have {MIN_LENGTH} to {MAX_LENGTH} characters", field="password")
    if len(set(password)) < 5 or (name and name.casefold() in password.casefold()):
        raise CommandRefused("the password is too easy to guess: use several unrelated words", field="password")
    if is_common(password):
        raise CommandRefused("the password is too common: use several unrelated words", field="password")
    with _HASH_LOCK:
        return _HASHER.hash(password)


def is_common(password: str) -> bool:
    """Return whether the password is a common one, ignoring case and surrounding digits and punctuation."""
    lines = gzip.decompress(files(__package__).joinpath(_COMMON_PASSWORDS_FILE).read_bytes()).decode().splitlines()
    common = {line for line in lines if not line.startswith("#")}
    folded = password.casefold()
    return not common.isdisjoint({folded, folded.strip(digits + punctuation + " ")})


def verify_password(password: str, stored: str | None) -> bool:
    """Check a password against its hash. The check takes equally long when there is no hash."""
    with _HASH_LOCK:
        try:
            _HASHER.verify(stored or _DUMMY_HASH, password[:MAX_LENGTH])
        except (VerificationError, InvalidHashError):
            return False
    return stored is not None
