"""Interfaces for emailing alerts and the daily summary to operators."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Any, Protocol

from orderwright.application.pipeline.ports.open_amounts import OpenAmount


@dataclass(frozen=True, slots=True, kw_only=True)
class StageBacklog:
    """Open orders in one stage. `since` is the last activity of the order that has waited longest."""

    stage: str
    orders: int
    since: datetime


@dataclass(frozen=True, slots=True, kw_only=True)
class DailyStats:
    """Figures for the daily summary. Amounts are in minor units, keyed by currency."""

    accepted: int
    closed: int
    cancelled: int
    captured: Mapping[str, int]
    refunded: Mapping[str, int]
    waiting: Sequence[StageBacklog]
    unpaid: Sequence[OpenAmount] = ()


class AlertMailer(Protocol):
    def send(self, subject: str, text: str, *, key: str) -> None:
        """Send an email to the staff. The same key gives the same Message-ID."""


class AlertStateStore(Protocol):
    """One JSON document that records the alerts already sent."""

    def read(self) -> str | None: ...

    def write(self, notes: str, guard: Callable[[Any], None]) -> None:
        """Replace the document. `guard` checks the lease in the same transaction."""


class AlertChannel(Protocol):
    """The alert worker's adapters. Each connects on use, because the worker must start while the database is down."""

    def mailer(self) -> AlertMailer: ...
    def state_store(self) -> AlertStateStore: ...
    def daily_stats(self, since: datetime, until: datetime) -> DailyStats: ...
