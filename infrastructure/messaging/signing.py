"""Sign and verify broker messages with HMAC-SHA256, so that consumers can detect messages from untrusted publishers.

Each line of the key file holds a key's name and its secret, separated by a space. `#` starts a comment. Publishers sign
with the first key in the file. Consumers accept a signature from any key in the file.

To replace a key, complete each step on every host before starting the next step:

1. Add the new key at the end of the file.
2. Move the new key to the top of the file.
3. Remove the old key.

Each process rereads the file for every message. If the file is unreadable or invalid, the process keeps its current keys.
"""

import hmac
import re
from collections.abc import Mapping
from dataclasses import replace
from functools import lru_cache
from pathlib import Path

import orjson

from orderwright.application.pipeline.ports.messaging import Inbound, Outbound
from orderwright.application.support.files.secret_files import FileText, reload_secret
from orderwright.domain.errors import Misconfigured

KEY, SIGNATURE = "ow-key", "ow-signature"
HEADER_PREFIX = "ow"
MIN_SECRET_LENGTH = 32

_LINE = re.compile(r"([A-Za-z0-9._-]{1,32})\s+(\S+)")


class Keyring:
    """Signing keys that are loaded from a file and reloaded when it changes. Thread-safe."""

    def __init__(self, path: Path) -> None:
        try:
            self._text = FileText.read(path, is_multiline=True)
        except Misconfigured as error:
            raise Misconfigured(f"message_keys_file {error}") from None
        _parse_keys(self._text, path)

    def sign(self, message: Outbound) -> Outbound:
        """Return a copy of the message with key ID and signature headers."""
        keys = self._current()
        name = next(iter(keys))
        headers = {**message.headers, KEY: name}
        body = _signing_input(message, headers)
        return replace(message, headers={**headers, SIGNATURE: hmac.digest(keys[name], body, "sha256").hex()})

    def signature_error(self, message: Inbound) -> str | None:
        """Verify the signature. Return the reason for a failure, or None if it is valid."""
        name, signature = message.headers.get(KEY), message.headers.get(SIGNATURE)
        if not isinstance(name, str) or not isinstance(signature, str):
            return "not signed"
        secret = self._current().get(name)
        if secret is None:
            return f"signed with an unknown key: {ascii(name)[:40]}"
        body = _signing_input(message, message.headers)
        expected = hmac.digest(secret, body, "sha256").hex()
        if not hmac.compare_digest(expected.encode(), signature.encode("utf-8", "replace")):
            return f"invalid signature for the key {ascii(name)[:40]}"
        return None

    def dead_letter_signature_error(self, dead_letter: Inbound) -> str | None:
        """Return a dead letter's signature error, if any. One moved by the broker is signed for its original queue."""
        original_queue = dead_letter.headers.get("x-first-death-queue")
        as_signed = replace(dead_letter, queue=original_queue) if isinstance(original_queue, str) else dead_letter
        return self.signature_error(as_signed)

    def _current(self) -> Mapping[str, bytes]:
        return _parse_keys(reload_secret(self._text, is_valid=self._is_valid), self._text.path)

    def _is_valid(self, text: str) -> bool:
        try:
            _parse_keys(text, self._text.path)
        except Misconfigured:
            return False
        return True


@lru_cache(maxsize=4)
def _parse_keys(text: str, path: Path) -> Mapping[str, bytes]:
    """Return the secrets by key ID, in file order. Raises `Misconfigured`, never quoting a secret."""
    keys: dict[str, bytes] = {}
    for number, line in enumerate(text.splitlines(), 1):
        if line.strip() and not line.lstrip().startswith("#"):
            name, secret = _parse_key(line.strip(), f"message_keys_file {path}, line {number}")
            if name in keys:
                raise Misconfigured(f"message_keys_file {path}, line {number}: duplicate key name {name}")
            keys[name] = secret
    if not keys:
        raise Misconfigured(f"message_keys_file {path}: the file has no keys; add one `name secret` pair per line")
    return keys


def _parse_key(line: str, location: str) -> tuple[str, bytes]:
    match = _LINE.fullmatch(line)
    if match is None:
        raise Misconfigured(
            f"{location}: expected `name secret`, with a name of up to 32 letters, digits, `.`, `_` or `-`"
        )
    if len(match[2]) < MIN_SECRET_LENGTH:
        raise Misconfigured(
            f"{location}: a secret needs at least {MIN_SECRET_LENGTH} characters (generate one with "
            "`openssl rand -hex 32`)"
        )
    return match[1], match[2].encode()


def _signing_input(message: Inbound | Outbound, headers: Mapping[str, object]) -> bytes:
    """Return the bytes to sign: the body, queue, content type, IDs, reply address and Orderwright's `ow-` headers.

    Length prefixes make the encoding unambiguous. Other headers are excluded because the broker adds some in transit.
    The signature does not prevent replays, which are harmless because all message handlers are idempotent.
    """
    parts = [message.queue, message.content_type, message.message_id, message.correlation_id, message.reply_to]
    names = map(str, headers)  # py-amqp returns a name that is not UTF-8 as bytes
    for name in sorted(name for name in names if name.startswith(HEADER_PREFIX) and name != SIGNATURE):
        parts += [name, _canonical_json(headers[name])]
    return b"".join([*map(_length_prefixed, parts), message.body])


def _length_prefixed(part: str | None) -> bytes:
    if part is None:
        return b"\xff\xff\xff\xff"
    text = part.encode("utf-8", "surrogatepass")
    return len(text).to_bytes(4, "big") + text


def _canonical_json(value: object) -> str:
    """Encode a header as canonical JSON. Other values get a placeholder that no legitimate sender signs."""
    try:
        return orjson.dumps(value, option=orjson.OPT_SORT_KEYS).decode()
    except (TypeError, orjson.JSONEncodeError):
        return f"{type(value).__name__}?"
