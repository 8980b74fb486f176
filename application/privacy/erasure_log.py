"""The log of GDPR erasures.

Restoring a database backup can bring erased data back. The log is a file outside the database, so it survives the
restore and shows which erasures to repeat.

Each line records who erased a customer's data and why. The line identifies the customer only by pseudonyms and keyed
hashes. The hashing key is encrypted with the installation's master key. A backup of the log is therefore usable only if
you also back up the master key.
"""

import json
import os
from base64 import b64decode, b64encode
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from datetime import datetime
from functools import cached_property
from hashlib import blake2b
from pathlib import Path
from typing import Any, Protocol

from orderwright.application.privacy.encryption_key_lookup import CustomerMatch
from orderwright.domain.errors import Misconfigured

_OWNER = "forgotten"


class KeyWrapper(Protocol):
    """Wraps and unwraps keys with the master keys."""

    @property
    def current(self) -> str: ...
    def wrap(self, key: bytes, owner: str) -> bytes: ...
    def unwrap(self, wrapped: bytes, owner: str, master: str) -> bytes: ...


@dataclass(frozen=True, slots=True, kw_only=True)
class Entry:
    """One erasure. It does not cover orders placed after `at`."""

    at: datetime
    owners: frozenset[str]
    hashes: frozenset[str]


class ErasureLog:
    """An append-only JSON Lines file. Raises `Misconfigured` if it cannot be parsed.

    `now` must be the clock that timestamps orders.
    """

    def __init__(self, path: Path, masters: KeyWrapper, now: Callable[[], datetime]) -> None:
        self.path = path
        self._masters = masters
        self._now = now

    def add(self, customer: CustomerMatch, *, by: str, reason: str) -> None:
        """Append an erasure and sync it to disk."""
        key = self._key
        line = {
            "at": self._now().isoformat(),
            "by": by,
            "reason": reason,
            "owners": list(customer.owners),
            "hashes": [_hash(key, identifier) for identifier in customer.identifiers],
        }
        _write(self.path, [line], "a")

    def entries(self) -> list[Entry]:
        """Return all recorded erasures."""
        return [
            Entry(
                at=datetime.fromisoformat(line["at"]),
                owners=frozenset(line["owners"]),
                hashes=frozenset(line["hashes"]),
            )
            for line in self._lines()
            if "at" in line
        ]

    def hashes_of(self, identifiers: Sequence[str]) -> frozenset[str]:
        """Return the keyed hashes of a customer's identifiers."""
        key = self._key
        return frozenset(_hash(key, identifier) for identifier in identifiers)

    def rewrap(self) -> None:
        """Rewrap the hash key with the current master key."""
        lines = list(self._lines())
        if lines and lines[0]["master"] != self._masters.current:
            key = self._key
            temporary = self.path.with_suffix(".new")
            _write(temporary, [self._header(key), *lines[1:]], "w")
            temporary.replace(self.path)

    @cached_property
    def _key(self) -> bytes:
        """The hash key, generated when the file is created."""
        header = next(self._lines(), None)
        if header is None:
            _write(self.path, [self._header(os.urandom(32))], "a")
            header = next(self._lines())  # if two processes race, the first header wins
        return self._masters.unwrap(b64decode(header["key"]), _OWNER, header["master"])

    def _header(self, key: bytes) -> dict[str, Any]:
        return {"key": b64encode(self._masters.wrap(key, _OWNER)).decode(), "master": self._masters.current}

    def _lines(self) -> Iterator[dict[str, Any]]:
        try:
            text = self.path.read_text(encoding="utf-8")
        except FileNotFoundError:
            return
        for line in text.splitlines():
            try:
                yield json.loads(line)
            except ValueError:
                raise Misconfigured(
                    f"{self.path} is damaged or is not an erasure log; check the `erasure_log_file` "
                    "setting, which is the path of the log of GDPR erasures"
                ) from None


def _write(path: Path, lines: Sequence[dict[str, Any]], mode: str) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.touch(mode=0o600)
    with path.open(mode, encoding="utf-8") as file:
        file.write("".join(f"{json.dumps(line)}\n" for line in lines))
        file.flush()
        os.fsync(file.fileno())


def _hash(key: bytes, identifier: str) -> str:
    return blake2b(identifier.casefold().encode(), key=key, digest_size=16, person=b"ow forgotten").hexdigest()
