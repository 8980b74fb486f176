"""Decrypt the keys on standard input with the master key files in the arguments.

The current release's Python runs this, because it has `cryptography`. After a rollback, that release is older than this
file, so the file imports nothing from Orderwright. It reads the format of `infrastructure/encryption/master_key.py`.
"""

import codecs
import sys
from hashlib import blake2b
from pathlib import Path

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

_DEVELOPMENT_KEY = "orderwright: the key of development, which everybody knows"
_MIN_KEY_LENGTH = 32
_NONCE_BYTES = 12


def main() -> None:
    texts = [_DEVELOPMENT_KEY, *(_read_key(Path(name)) for name in sys.argv[1:])]
    keys = [blake2b(text.encode(), digest_size=32, person=b"ow master").digest() for text in texts]
    ciphers = {blake2b(key, digest_size=6, person=b"ow name").hexdigest(): AESGCM(key) for key in keys}
    for row in sys.stdin:
        fingerprint, hexadecimal, owner = row.rstrip("\n").split("|", 2)
        if fingerprint not in ciphers:
            sys.exit(f"the backup needs the master key that has fingerprint {fingerprint}, and no saved key has it")
        wrapped = bytes.fromhex(hexadecimal)
        try:
            ciphers[fingerprint].decrypt(wrapped[:_NONCE_BYTES], wrapped[_NONCE_BYTES:], owner.encode())
        except InvalidTag:
            sys.exit(f"the encryption key with ID {owner} is damaged, or belongs to another installation")


def _read_key(path: Path) -> str:
    try:
        is_utf_16 = path.read_bytes().startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE))
        key = path.read_text(encoding="utf-16" if is_utf_16 else "utf-8-sig").removesuffix("\n")
    except UnicodeError:
        sys.exit(f"{path}: not a text file; save it as UTF-8")
    except OSError as error:
        sys.exit(f"{path}: {error.strerror}")
    if len(key) < _MIN_KEY_LENGTH or not key.isprintable():
        sys.exit(f"{path}: must contain exactly one line of at least {_MIN_KEY_LENGTH} printable characters")
    return key


if __name__ == "__main__":
    main()
