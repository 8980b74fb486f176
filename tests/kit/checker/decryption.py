"""Decrypt stored personal data without using product code: AES-GCM with data keys wrapped by a master key."""

import json
from base64 import b64decode
from collections.abc import Iterable
from contextlib import suppress
from hashlib import blake2b
from typing import Any

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

MASTER_KEY = "of every run whose settings name a master key"
DEVELOPMENT_KEY = "orderwright: the key of development, which everybody knows"
MASTER_KEYS = (MASTER_KEY, DEVELOPMENT_KEY)
NONCE_BYTES = 12
Row = dict[str, Any]


class Keys:
    """The data keys from the `person_keys` table. `erased` holds the owners whose keys were destroyed."""

    def __init__(self, rows: Iterable[Row]) -> None:
        masters = [blake2b(text.encode(), digest_size=32, person=b"ow master").digest() for text in MASTER_KEYS]
        masters_by_id = {blake2b(key, digest_size=6, person=b"ow name").hexdigest(): key for key in masters}
        wrapped = {row["owner"]: row for row in rows}
        self.erased = {owner for owner, row in wrapped.items() if not row["wrapped"]}
        self._keys = {
            owner: _decrypt(masters_by_id[row["master"]], bytes.fromhex(row["wrapped"].removeprefix("\\x")), owner)
            for owner, row in wrapped.items()
            if owner not in self.erased
        }

    def open(self, encrypted: Row) -> str | None:
        """Decrypt a value. Return None if its key is missing or does not match."""
        if not encrypted["owner"]:
            return str(encrypted["text"])
        with suppress(InvalidTag, ValueError):
            return _decrypt(
                self._keys.get(encrypted["owner"], b""), b64decode(encrypted["text"]), encrypted["owner"]
            ).decode()
        return None

    def token(self, stored: str) -> str | None:
        """Decrypt a payment token, which is stored as `sealed:OWNER:TEXT` or in plain text."""
        if not stored.startswith("sealed:"):
            return stored
        _, owner, text = stored.split(":")
        return self.open({"owner": owner, "text": text})

    def body(self, dead_letter: Row) -> bytes:
        """Return the decrypted body of a dead-lettered message, which is empty if it was erased."""
        body = bytes.fromhex((dead_letter["body"] or "").removeprefix("\\x"))
        owner = dead_letter.get("owner")
        return _decrypt(self._keys[owner], body, owner) if body and owner else body

    def person(self, placed: Row) -> Row | None:
        """Return an order's personal data in the submitted format. Schema version 1 stores it in plain text."""
        if "person" not in placed:
            return placed
        text = self.open(placed["person"])
        return None if text is None else dict(json.loads(text))

    def digest(self, placed: Row, text: str) -> str:
        """Return the keyed hash that the order stores for `text`. Schema version 1 stores the text itself."""
        key = "person" in placed and self._keys.get(placed["person"]["owner"])
        return blake2b(text.encode(), key=key, digest_size=32, person=b"ow content").hexdigest() if key else text


def _decrypt(key: bytes, ciphertext: bytes, owner: str) -> bytes:
    return AESGCM(key).decrypt(ciphertext[:NONCE_BYTES], ciphertext[NONCE_BYTES:], owner.encode())
