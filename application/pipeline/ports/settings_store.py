"""Interface for runtime settings, stored as one versioned document that all processes share.

The document holds only the settings that were overridden at runtime. All other settings keep their startup values.

Each change saves a new version of the whole document, with the author and the reason for the change. The store keeps
every version permanently. A rollback copies the values of an old version into a new version. If two writers change the
same version concurrently, the second writer gets a `StaleVersion` error.

The store does not validate the setting values. Callers validate the values before writing and after reading.
"""

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from typing import Protocol, TypeAlias

from orderwright.domain.errors import CommandRefused, Misconfigured, OrderwrightError, StoreUnavailable

Value: TypeAlias = "str | int | float | bool | list[Value] | dict[str, Value] | None"

DOCUMENT_LIMIT = 64 * 1024  # bytes of JSON
MAX_TEXT_LENGTH = 500  # characters of who, why or request


class AccessRefused(StoreUnavailable, Misconfigured):
    """The store rejects the credentials or certificates.

    A running process treats this as an outage. A new one must not start, because it might never learn of a pause.
    """


class StaleVersion(OrderwrightError):
    """The settings were changed concurrently. Read them again before retrying."""

    def __init__(self, expected: int, found: int) -> None:
        self.expected = expected
        self.found = found
        super().__init__(f"the settings are at version {found}, not {expected}: review the latest change and retry")


@dataclass(frozen=True, slots=True, kw_only=True)
class Revision:
    """One version of the settings. Version 0 means that nothing has been set."""

    version: int = 0
    values: Mapping[str, Value] = field(default_factory=dict)


@dataclass(frozen=True, slots=True, kw_only=True)
class Change:
    """A history entry. `values` is the whole document after the change, and `at` is from the store's clock."""

    version: int
    values: Mapping[str, Value]
    who: str
    why: str
    at: datetime


class SettingsStore(Protocol):
    """Runtime settings storage. Thread-safe. Every call has a timeout and may raise `StoreUnavailable`."""

    def read(self) -> Revision:
        """Return the current revision, which is never older than one already returned to any caller."""

    def change(self, expected: int, values: Mapping[str, Value], *, who: str, why: str, request: str) -> Revision:
        """Store `values` as version `expected + 1` if `expected` is the current version.

        `request` is an idempotency key: a repeated call returns the revision that it first created, even after later
        changes. Raises `StaleVersion` on a conflict and `CommandRefused` for invalid input.
        """

    def history(self, *, limit: int = 50, before: int | None = None) -> Sequence[Change]:
        """Return up to `limit` changes older than version `before`, newest first."""

    def wait(self, after: int, timeout_s: float) -> Revision | None:
        """Wait for a version greater than `after` and return it, or return None on timeout."""

    def close(self) -> None:
        """Close all connections and interrupt any `wait` in progress."""


def serialize_settings(values: Mapping[str, Value], *, who: str, why: str, request: str) -> str:
    """Validate a change and serialize its values. Raises `CommandRefused` unless they survive a JSON round trip."""
    for name, value in (("who", who), ("why", why), ("request", request)):
        if not value.strip() or len(value) > MAX_TEXT_LENGTH or not value.isprintable():
            raise CommandRefused(f"must be 1 to {MAX_TEXT_LENGTH} printable characters", field=name)
    try:
        text = json.dumps(values, allow_nan=False, sort_keys=True, separators=(",", ":"))
    except (TypeError, ValueError, RecursionError) as error:
        raise CommandRefused(f"is not valid JSON: {error}", field="values") from None
    if len(text) > DOCUMENT_LIMIT:
        raise CommandRefused(
            f"the settings document has {len(text)} bytes, but the limit is {DOCUMENT_LIMIT}", field="values"
        )
    if values != json.loads(text):
        raise CommandRefused(
            "the settings are not valid JSON: use only strings, numbers, booleans, None, lists (not tuples) "
            "and dictionaries with string keys",
            field="values",
        )
    return text
