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
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from functools import cached_property
from hashlib import blake2b, sha256
from pathlib import Path
from typing import Any, Protocol

import msgspec

from orderwright.application.back_office.privacy.customer_orders import CustomerOrder
from orderwright.domain.errors import Misconfigured
from orderwright.domain.personal import normalize_email
from orderwright.domain.redaction import redact_repr

_OWNER = "forgotten"


class KeyWrapper(Protocol):
    """Wraps and unwraps keys with the master keys."""

    @property
    def current(self) -> str: ...
    def wrap(self, key: bytes, owner: str) -> bytes: ...
    def unwrap(self, wrapped: bytes, owner: str, master: str) -> bytes: ...


@redact_repr("identifiers")
@dataclass(frozen=True, slots=True, kw_only=True)
class Erasure:
    """An erasure to record. The log stores keyed hashes of the identifiers, order fingerprints and message digests."""

    owners: tuple[str, ...] = ()
    identifiers: tuple[str, ...] = ()
    orders: tuple[str, ...] = ()
    messages: tuple[str, ...] = ()
    mislinked: tuple[str, ...] = ()


class Entry(msgspec.Struct, frozen=True, kw_only=True):
    """A recorded erasure. `hashes` are those of the identifiers. `orders` is None in entries of earlier releases."""

    at: datetime
    owners: tuple[str, ...]
    hashes: tuple[str, ...]
    orders: tuple[str, ...] | None = None
    messages: tuple[str, ...] = ()
    mislinked: tuple[str, ...] = ()


def order_fingerprint(order: CustomerOrder) -> str:
    """Identify an order across a resubmission. Another person's order with the same ID has another fingerprint."""
    person = order.person
    who = person.customer_id or normalize_email(person.email) or f"{person.ship_to.name} {person.ship_to.street}"
    return sha256(f"{order.order_id} {who}".encode()).hexdigest()


def order_fingerprints(order: CustomerOrder) -> list[str]:
    """Also identify a resubmission with the corrected email address."""
    return list(dict.fromkeys(map(order_fingerprint, (order, replace(order, person=order.corrected)))))


class ErasureLog:
    """An append-only JSON Lines file. Raises `Misconfigured` if it cannot be read, parsed or written.

    The file may be a concatenation of the logs of several machines, each with its own hash key. `now` must be the clock
    that timestamps orders.
    """

    def __init__(self, path: Path, masters: KeyWrapper, now: Callable[[], datetime]) -> None:
        self.path = path
        self._masters = masters
        self._now = now

    def add(self, erasures: Sequence[Erasure], *, by: str, reason: str) -> None:
        """Append erasures and sync them to disk."""
        if not erasures:
            return
        if not self._keys:
            self._write(self.path, [self._header(os.urandom(32))])
            del self._keys  # read again: if two processes race, the first header wins
        key, at = self._keys[0], self._now().isoformat()
        lines = (
            {
                "at": at,
                "by": by,
                "reason": reason,
                "owners": erasure.owners,
                "hashes": [_hash(key, identifier) for identifier in erasure.identifiers],
                "orders": [_hash(key, fingerprint) for fingerprint in erasure.orders],
                "messages": [_hash(key, digest) for digest in erasure.messages],
                "mislinked": erasure.mislinked,
            }
            for erasure in erasures
        )
        self._write(self.path, lines)

    def entries(self) -> Iterator[Entry]:
        """Yield all recorded erasures."""
        for number, line in self._lines():
            if "key" in line:
                continue
            try:
                entry = msgspec.convert(line, Entry)
            except msgspec.ValidationError:
                raise self._damaged(number) from None
            if not self._keys or entry.at.tzinfo is None:
                raise self._damaged(number if self._keys else 1)
            yield entry

    def hashes_of(self, text: str) -> list[str]:
        """Return the hashes under which an identifier, an order fingerprint or a message digest may be recorded."""
        return [_hash(key, text) for key in self._keys]

    def rewrap(self) -> None:
        """Rewrap the hash keys with the current master key."""
        if any("key" in line and line.get("master") != self._masters.current for _, line in self._lines()):
            temporary = self.path.with_suffix(".new")
            temporary.unlink(missing_ok=True)
            lines = [self._header(self._key(number, line)) if "key" in line else line for number, line in self._lines()]
            self._write(temporary, lines)
            temporary.replace(self.path)

    @cached_property
    def _keys(self) -> list[bytes]:
        return list(dict.fromkeys(self._key(number, line) for number, line in self._lines() if "key" in line))

    def _key(self, number: int, header: dict[str, Any]) -> bytes:
        try:
            wrapped, master = b64decode(header["key"]), header["master"]
        except (KeyError, TypeError, ValueError):
            raise self._damaged(number) from None
        try:
            return self._masters.unwrap(wrapped, _OWNER, master)
        except Misconfigured as error:
            raise Misconfigured(f"cannot read the erasure log {self.path}: {error}") from error

    def _header(self, key: bytes) -> dict[str, Any]:
        return {"key": b64encode(self._masters.wrap(key, _OWNER)).decode(), "master": self._masters.current}

    def _lines(self) -> Iterator[tuple[int, dict[str, Any]]]:
        try:
            with self.path.open("rb") as file:
                for number, text in enumerate(file, start=1):
                    try:
                        if line := text.decode("utf-8-sig").strip():
                            yield number, msgspec.json.decode(line, type=dict[str, Any])
                    except (UnicodeError, msgspec.DecodeError):
                        raise self._damaged(number) from None
        except FileNotFoundError:
            return
        except OSError as error:
            raise self._inaccessible("read", error) from None

    def _write(self, path: Path, lines: Iterable[dict[str, Any]]) -> None:
        try:
            path.parent.mkdir(parents=True, exist_ok=True)
            path.touch(mode=0o600)
            with path.open("a+b") as file:
                file.seek(max(file.tell() - 1, 0))
                separator = "" if file.read(1) in b"\n" else "\n"  # an editor may have removed the last line break
                file.write((separator + "".join(f"{json.dumps(line)}\n" for line in lines)).encode())
                file.flush()
                os.fsync(file.fileno())
        except OSError as error:
            raise self._inaccessible("write", error) from None

    def _damaged(self, number: int) -> Misconfigured:
        return Misconfigured(
            f"{self.path} is damaged or is not an erasure log (line {number}; expected JSON Lines in UTF-8); check "
            "the `erasure_log_file` setting, which is the path of the log of GDPR erasures"
        )

    def _inaccessible(self, action: str, error: OSError) -> Misconfigured:
        return Misconfigured(
            f"cannot {action} the erasure log {self.path}: {error.strerror}; check the `erasure_log_file` setting"
        )


def _hash(key: bytes, identifier: str) -> str:
    text = identifier.casefold().encode(errors="replace")
    return blake2b(text, key=key, digest_size=16, person=b"ow forgotten").hexdigest()
