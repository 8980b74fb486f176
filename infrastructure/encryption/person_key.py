"""Use one customer's key to encrypt and decrypt data (AES-GCM) and to compute keyed hashes."""

import os
from base64 import b64decode, b64encode
from hashlib import blake2b
from typing import NoReturn

import msgspec
from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from orderwright.domain.errors import DamagedKey
from orderwright.domain.personal import CHECKOUT_PREFIXES, Person, Sealed, format_token

_NONCE_BYTES = 12
OVERHEAD = _NONCE_BYTES + 16
_encode_json = msgspec.json.Encoder().encode
read_person = msgspec.json.Decoder(Person).decode
"""Parse decrypted JSON into a `Person`."""


class PersonKey:
    """A customer's encryption key, identified by the pseudonym `owner`. Thread-safe."""

    __slots__ = ("_cipher", "_key", "is_withdrawn", "owner")

    def __init__(self, owner: str, key: bytes, *, is_withdrawn: bool = False) -> None:
        self.owner = owner
        self.is_withdrawn = is_withdrawn
        self._key = key
        self._cipher = AESGCM(key)

    def encrypt_bytes(self, data: bytes) -> bytes:
        """Encrypt with a random nonce and the owner as associated data. Adds `OVERHEAD` bytes."""
        nonce = os.urandom(_NONCE_BYTES)
        return nonce + self._cipher.encrypt(nonce, data, self.owner.encode())

    def decrypt_bytes(self, ciphertext: bytes) -> bytes:
        """Decrypt bytes. Raises `Poison` if they were modified or encrypted with another key."""
        try:
            return self._cipher.decrypt(ciphertext[:_NONCE_BYTES], ciphertext[_NONCE_BYTES:], self.owner.encode())
        except (InvalidTag, ValueError):
            raise DamagedKey(self.owner) from None

    def encrypt(self, text: str | bytes) -> Sealed:
        """Encrypt a value and encode it as base64."""
        data = text.encode() if isinstance(text, str) else text
        return Sealed(owner=self.owner, text=b64encode(self.encrypt_bytes(data)).decode())

    def encrypt_person(self, person: Person) -> Sealed:
        """Encrypt an order's personal data."""
        return self.encrypt(_encode_json(person))

    def encrypt_token(self, token: str) -> str:
        """Encrypt a payment token. The nonce is a keyed hash of the token, so that equal tokens stay equal."""
        if not token or token.startswith(CHECKOUT_PREFIXES):
            return token
        data = token.encode()
        nonce = blake2b(data, key=self._key, digest_size=_NONCE_BYTES, person=b"ow token").digest()
        ciphertext = nonce + self._cipher.encrypt(nonce, data, self.owner.encode())
        return format_token(Sealed(owner=self.owner, text=b64encode(ciphertext).decode()))

    def decrypt(self, encrypted: Sealed) -> bytes:
        """Decrypt a base64-encoded value. Raises `Poison` if it was modified or encrypted with another key."""
        try:
            ciphertext = b64decode(encrypted.text, validate=True)
        except ValueError:
            ciphertext = b""
        return self.decrypt_bytes(ciphertext)

    def decrypt_person(self, encrypted: Sealed) -> Person:
        """Decrypt an order's personal data."""
        return read_person(self.decrypt(encrypted))

    def digest(self, text: str) -> str:
        """Return a keyed hash, which allows equality checks without revealing the text."""
        return blake2b(text.encode(), key=self._key, digest_size=32, person=b"ow content").hexdigest()


class DamagedPersonKey(PersonKey):
    """Stands for a key that cannot be unwrapped. It fails when it is used, so that loading many keys does not."""

    __slots__ = ()

    def __init__(self, owner: str, *, is_withdrawn: bool) -> None:
        self.owner = owner
        self.is_withdrawn = is_withdrawn

    def __getattr__(self, name: str) -> NoReturn:
        raise DamagedKey(self.owner) if name in PersonKey.__slots__ else AttributeError(name)
