"""The master key: it wraps the keys of people, so the table of these is worth nothing without it.

It is any text of at least 32 characters, best made by `orderwright customers master-key`. The first of several is used for what is made
now, the others only open what was made with them, until `orderwright customers rewrap` has wrapped all keys anew.
"""

import os
from collections.abc import Sequence
from hashlib import blake2b

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from orderwright.domain.errors import Misconfigured

DEVELOPMENT = "orderwright: the key of development, which everybody knows"
SHORTEST = 32
_NONCE = 12


class MasterKeys:
    """Wraps with the first, unwraps with any; what was wrapped with the key of development is always opened."""

    def __init__(self, texts: Sequence[str]) -> None:
        if any(len(text) < SHORTEST for text in texts):
            raise Misconfigured(f"master_key has less than {SHORTEST} characters")
        keys = [blake2b(text.encode(), digest_size=32, person=b"ow master").digest() for text in (*texts, DEVELOPMENT)]
        self._ciphers = {_name(key): AESGCM(key) for key in keys}
        self.current = next(iter(self._ciphers))
        self.is_development = not texts

    def wrap(self, key: bytes, owner: str) -> bytes:
        """With the current master key; it is bound to its owner."""
        nonce = os.urandom(_NONCE)
        return nonce + self._ciphers[self.current].encrypt(nonce, key, owner.encode())

    def unwrap(self, wrapped: bytes, owner: str, master: str) -> bytes:
        """Raises `Misconfigured` if `master` names a key that is not ours."""
        cipher = self._ciphers.get(master)
        if cipher is None:
            ours = "is not set" if self.is_development else f"holds {next(iter(self._ciphers))}"
            raise Misconfigured(
                f"personal data are sealed under the master key {master}, but master_key {ours}: set ORDERWRIGHT_MASTER_KEY_FILE "
                "to the file with the key of this installation"
            )
        try:
            return cipher.decrypt(wrapped[:_NONCE], wrapped[_NONCE:], owner.encode())
        except InvalidTag:
            raise Misconfigured(f"the key of {owner} is damaged, or belongs to another installation") from None


def _name(key: bytes) -> str:
    """By which a master key is known without being told."""
    return blake2b(key, digest_size=6, person=b"ow name").hexdigest()
