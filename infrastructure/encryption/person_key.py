"""The key of one person: seals what is about them, opens it, and tells whether two texts are the same without showing them."""

import os
from base64 import b64decode, b64encode
from hashlib import blake2b

import msgspec
from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from orderwright.domain.errors import Poison
from orderwright.domain.personal import Person, Sealed

_NONCE = 12
OVERHEAD = _NONCE + 16
_write = msgspec.json.Encoder().encode
_read = msgspec.json.Decoder(Person).decode


class PersonKey:
    """`owner` is its name. Safe for use by many threads."""

    __slots__ = ("_cipher", "_key", "owner")

    def __init__(self, owner: str, key: bytes) -> None:
        self.owner = owner
        self._key = key
        self._cipher = AESGCM(key)

    def close(self, data: bytes) -> bytes:
        """AES-GCM under a nonce of its own, bound to the owner; `OVERHEAD` bytes longer."""
        nonce = os.urandom(_NONCE)
        return nonce + self._cipher.encrypt(nonce, data, self.owner.encode())

    def disclose(self, closed: bytes) -> bytes:
        """What was closed. Raises `Poison` if it was not with this key, or changed since."""
        try:
            return self._cipher.decrypt(closed[:_NONCE], closed[_NONCE:], self.owner.encode())
        except (InvalidTag, ValueError):
            raise Poison(f"what is sealed for {self.owner} is damaged") from None

    def seal(self, text: str | bytes) -> Sealed:
        """The same as text."""
        data = text.encode() if isinstance(text, str) else text
        return Sealed(owner=self.owner, text=b64encode(self.close(data)).decode())

    def seal_person(self, person: Person) -> Sealed:
        """What an order says of its people."""
        return self.seal(_write(person))

    def open(self, sealed: Sealed) -> bytes:
        """As `disclose`."""
        try:
            closed = b64decode(sealed.text, validate=True)
        except ValueError:
            closed = b""
        return self.disclose(closed)

    def digest(self, text: str) -> str:
        """The same for the same text, and of no use to anybody without the key."""
        return blake2b(text.encode(), key=self._key, digest_size=32, person=b"ow content").hexdigest()


def read_person(data: str | bytes) -> Person:
    """What was sealed as a person."""
    return _read(data)
