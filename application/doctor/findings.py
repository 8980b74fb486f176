"""The result type of the `doctor` health checks."""

from dataclasses import dataclass
from typing import Literal

State = Literal["ok", "warn", "fail"]

_TITLES = {
    "discarded letters": "discarded dead letters",
    "event rights": "event privileges",
    "held money": "open authorizations",
    "hints": "incoming webhooks",
    "oldest run": "oldest job",
    "orphans": "orphaned jobs",
    "parcels under way": "parcels in transit",
    "promises": "guarantees",
    "sent anyway": "shipped after cancellation",
    "sent, not paid": "shipped, not paid",
    "work": "jobs",
    "work list": "job queue",
}


def check_title(check: str) -> str:
    """Return the display name of a check. JSON output and the stored alert state use the stable name instead."""
    return _TITLES.get(check, check)


@dataclass(frozen=True, slots=True, kw_only=True)
class Finding:
    """The result of one check. `fix` is the remedy; `promise` is the ID of a guarantee in docs/reliability.md."""

    check: str
    state: State
    why: str
    fix: str = ""
    promise: str = ""
