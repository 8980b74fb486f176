"""Encrypt each customer's encryption key with a master key, so that a stolen database reveals no usable keys.

A master key is any string of at least 32 characters. To replace the master key:

1. Generate a new key with `orderwright customers master-key`.
2. Set `master_key` to the new key and `previous_master_key` to the old key. The old key is then used only to decrypt.
3. Run `orderwright customers rewrap`, which re-encrypts every customer's key with the new master key.
4. Remove the `previous_master_key` setting. Keep the old key while backups or copies of the erasure log need it.

To replace the key without downtime, follow docs/operations/personal-data.md.
"""

import os
from collections.abc import Sequence
from hashlib import blake2b

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from orderwright.domain.errors import Misconfigured

DEVELOPMENT_KEY = "orderwright: the key of development, which everybody knows"
MIN_KEY_LENGTH = 32
_NONCE_BYTES = 12


class UnwrapFailed(Misconfigured):
    """The master key that is named beside a wrapped key is configured, but does not decrypt it."""


class MasterKeys:
    """The configured master keys. The first wraps; any of them, or the built-in development key, can unwrap.

    With `requires_key` and no key, both refuse. A process that never handles personal data therefore needs no key.
    """

    def __init__(self, texts: Sequence[str], *, requires_key: bool = False) -> None:
        if any(len(text) < MIN_KEY_LENGTH for text in texts):
            raise Misconfigured(f"the setting master_key must have at least {MIN_KEY_LENGTH} characters")
        keys = [
            blake2b(text.encode(), digest_size=32, person=b"ow master").digest() for text in (*texts, DEVELOPMENT_KEY)
        ]
        self._ciphers = {_fingerprint(key): AESGCM(key) for key in keys}
        self.current = next(iter(self._ciphers))
        self.is_development = not texts or texts[0] == DEVELOPMENT_KEY
        self._lacks_key = requires_key and not texts

    def require_key(self) -> None:
        """Raise `Misconfigured` if a key is required and none is configured."""
        if self._lacks_key:
            raise Misconfigured(
                "`master_key` is not set, and only development may encrypt personal data with the public key. Unless "
                "this installation has a key, create one with `orderwright customers master-key` and save it. Set "
                "ORDERWRIGHT_MASTER_KEY or `master_key_file` to it. If the database has orders, then run "
                "`orderwright customers rewrap`"
            )

    def wrap(self, key: bytes, owner: str) -> bytes:
        """Encrypt a key with the current master key, using `owner` as associated data."""
        self.require_key()
        nonce = os.urandom(_NONCE_BYTES)
        return nonce + self._ciphers[self.current].encrypt(nonce, key, owner.encode())

    def unwrap(self, wrapped: bytes, owner: str, master: str) -> bytes:
        """Decrypt a key. Raises `Misconfigured` if the master key `master` is not configured or decryption fails."""
        cipher = self._ciphers.get(master)
        if cipher is None:
            configured = "is not set" if self.is_development else f"has fingerprint {next(iter(self._ciphers))}"
            raise Misconfigured(
                f"personal data is encrypted with the master key that has fingerprint {master}, but the `master_key`"
                f" setting {configured}: set ORDERWRIGHT_MASTER_KEY to the key that encrypted the data. If you have"
                " rotated that key, set ORDERWRIGHT_PREVIOUS_MASTER_KEY to it instead, and run `orderwright customers"
                " rewrap`. To read a key from a file, append _FILE to the variable's name"
            )
        self.require_key()
        try:
            return cipher.decrypt(wrapped[:_NONCE_BYTES], wrapped[_NONCE_BYTES:], owner.encode())
        except (InvalidTag, ValueError):
            raise UnwrapFailed(
                f"the encryption key with ID {owner} cannot be decrypted: it is damaged, or belongs to another "
                "installation"
            ) from None


def _fingerprint(key: bytes) -> str:
    """Return a short hash that identifies a master key without revealing it."""
    return blake2b(key, digest_size=6, person=b"ow name").hexdigest()
