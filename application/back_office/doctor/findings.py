"""The result type of the `doctor` health checks."""

from dataclasses import dataclass
from typing import Literal, Self

State = Literal["ok", "warn", "fail"]

# The alert state stores these names, so they cannot change. A new check uses its title as its name.
_TITLES = {
    "append-only": "append-only events",
    "breakers": "circuit breakers",
    "dead messages": "unreadable messages",
    "discarded letters": "discarded dead letters",
    "etcd epochs": "etcd fencing tokens",
    "held money": "open authorizations",
    "hints": "incoming webhooks",
    "oldest run": "oldest job",
    "order rows": "order read model",
    "orphans": "orphaned jobs",
    "parcels under way": "parcels in transit",
    "planning": "stock allocation",
    "promises": "guarantees",
    "provider events": "payment provider events",
    "schema repairs": "schema",
    "sent anyway": "shipped after cancellation",
    "sent, not paid": "shipped, not paid",
    "shortfalls": "payment shortfalls",
    "stopped": "running processes",
    "work": "jobs",
}

_GUARANTEE_TITLES = {
    "P3": "no lost jobs",
    "P4": "valid events",
    "P5": "no lost orders",
    "P11": "consistent stock",
    "P12": "no funds left on hold",
    "P15": "no gaps in event streams",
    "P16": "readers get every event",
    "P19": "correct read models",
    "P26": "no stuck orders",
    "P41": "immutable events",
}


def guarantee_title(guarantee_id: str) -> str:
    """Return the display name of a reliability guarantee. JSON output uses the ID instead."""
    return _GUARANTEE_TITLES.get(guarantee_id, guarantee_id)


def check_title(check: str) -> str:
    """Return the display name of a check. JSON output and the stored alert state use the stable name instead."""
    return _TITLES.get(check, check)


@dataclass(frozen=True, slots=True, kw_only=True)
class Finding:
    """The result of one check. `fix` is the remedy; `promise` is the ID of the guarantee that it checks."""

    check: str
    state: State
    why: str
    fix: str = ""
    promise: str = ""

    @classmethod
    def ok(cls, check: str, why: str, *, promise: str = "") -> Self:
        return cls(check=check, state="ok", why=why, promise=promise)

    @classmethod
    def warn(cls, check: str, why: str, *, fix: str, promise: str = "") -> Self:
        return cls(check=check, state="warn", why=why, fix=fix, promise=promise)

    @classmethod
    def fail(cls, check: str, why: str, *, fix: str, promise: str = "") -> Self:
        return cls(check=check, state="fail", why=why, fix=fix, promise=promise)
