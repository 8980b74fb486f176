"""The list of those who were forgotten. It lies outside the database, so that a backup that is restored does not bring them back.

It names nobody who was forgotten: a line says who did it and why, and holds the pseudonyms of the person and hashes of what he was
called, keyed with a random key that only the master key opens. So it is of use to whoever has that, and belongs beside it.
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

from orderwright.application.privacy.key_lookup import Found
from orderwright.domain.errors import Misconfigured

_OWNER = "forgotten"


class Masters(Protocol):
    """The master keys."""

    @property
    def current(self) -> str: ...
    def wrap(self, key: bytes, owner: str) -> bytes: ...
    def unwrap(self, wrapped: bytes, owner: str, master: str) -> bytes: ...


@dataclass(frozen=True, slots=True, kw_only=True)
class Entry:
    """Somebody who was forgotten `at` a time; what came after it is a new beginning."""

    at: datetime
    owners: frozenset[str]
    hashes: frozenset[str]


class ErasureLog:
    """One file, to which lines are only added. Raises `Misconfigured` where it cannot be read.

    `now` tells the time by which orders are placed.
    """

    def __init__(self, path: Path, masters: Masters, now: Callable[[], datetime]) -> None:
        self.path = path
        self._masters = masters
        self._now = now

    def add(self, found: Found, *, by: str, reason: str) -> None:
        """On the disk when it returns."""
        key = self._key
        line = {
            "at": self._now().isoformat(),
            "by": by,
            "reason": reason,
            "owners": list(found.owners),
            "hashes": [_hash(key, word) for word in found.words],
        }
        _write(self.path, [line], "a")

    def entries(self) -> list[Entry]:
        """Everybody on it."""
        return [
            Entry(
                at=datetime.fromisoformat(line["at"]),
                owners=frozenset(line["owners"]),
                hashes=frozenset(line["hashes"]),
            )
            for line in self._lines()
            if "at" in line
        ]

    def named(self, words: Sequence[str]) -> frozenset[str]:
        """The hashes of what somebody is called."""
        key = self._key
        return frozenset(_hash(key, word) for word in words)

    def rewrap(self) -> None:
        """Let the current master key open it."""
        lines = list(self._lines())
        if lines and lines[0]["master"] != self._masters.current:
            key = self._key
            beside = self.path.with_suffix(".new")
            _write(beside, [self._head(key), *lines[1:]], "w")
            beside.replace(self.path)

    @cached_property
    def _key(self) -> bytes:
        """Made with the file."""
        head = next(self._lines(), None)
        if head is None:
            _write(self.path, [self._head(os.urandom(32))], "a")
            head = next(self._lines())  # of two who make it at once the first has made it
        return self._masters.unwrap(b64decode(head["key"]), _OWNER, head["master"])

    def _head(self, key: bytes) -> dict[str, Any]:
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
                raise Misconfigured(f"{self.path} is no list of forgotten customers, or it is damaged") from None


def _write(path: Path, lines: Sequence[dict[str, Any]], mode: str) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.touch(mode=0o600)
    with path.open(mode, encoding="utf-8") as file:
        file.write("".join(f"{json.dumps(line)}\n" for line in lines))
        file.flush()
        os.fsync(file.fileno())


def _hash(key: bytes, word: str) -> str:
    return blake2b(word.casefold().encode(), key=key, digest_size=16, person=b"ow forgotten").hexdigest()
