"""The audit log: what operators did to orders, stock, dead letters, circuit breakers and settings."""

import heapq
import sys
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import NamedTuple, Protocol

from orderwright.application.pipeline.breakers.operator_actions import BreakerControl
from orderwright.application.pipeline.projections.query_interface import Decision, ReadModels
from orderwright.application.pipeline.settings.editor import SettingsEditor, format_differences
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.streams import category_of, name_of, order_id_of

SETTINGS_LIMIT = 50
EMAIL_SEARCH = "orders by e-mail address"
"""The entry for a search by email address, which reveals who is a customer. It omits the address."""
NAME_SEARCH = "orders by name"


class AuditEntry(NamedTuple):
    """An operator action, with the type (`order`, `stock`, `letter`) and ID of its subject."""

    decision: Decision
    subject_type: str
    subject_id: str


class ConfigChange(NamedTuple):
    """An operator's change to a breaker or a live setting."""

    at: datetime
    who: str
    what: str
    why: str


class AuditRecord(NamedTuple):
    """A row of the export. `kind` is `command`, `breaker`, `settings` or `access`."""

    at: datetime
    who: str
    kind: str
    action: str
    subject_type: str = ""
    subject_id: str = ""
    reason: str = ""


class AuditTables(Protocol):
    """The entries of a period that includes both ends, newest first. Each row starts with the time and the actor."""

    def commands(self, since: datetime | None, until: datetime | None) -> Iterator[tuple[datetime, str, str, str]]:
        """Also yield the stream and the event type."""

    def breaker_transitions(
        self, since: datetime | None, until: datetime | None
    ) -> Iterator[tuple[datetime, str, str, str, str, str]]:
        """Also yield the service, the states before and after, and the reason. Automatic ones have no actor."""

    def accesses(self, since: datetime | None, until: datetime | None) -> Iterator[tuple[datetime, str, str]]:
        """Also yield the personal data that was read, or the change to a user, API token, webhook endpoint or bundle."""


@dataclass(frozen=True, slots=True, kw_only=True)
class AuditLogQuery:
    """Reads the audit log, newest entries first."""

    models: ReadModels
    breakers: BreakerControl
    settings: SettingsEditor
    tables: AuditTables
    await_projector: Callable[[], object]

    def actions(self, limit: int) -> list[AuditEntry]:
        return [AuditEntry(decision, *_subject(decision.stream)) for decision in self.models.decisions(limit)]

    def config_changes(self, limit: int) -> list[ConfigChange]:
        """Return the operator changes among the last `limit` breaker transitions, and the latest settings changes."""
        breakers = [
            ConfigChange(change.at, change.who, f"{change.dependency}: {change.before} to {change.after}", change.why)
            for change in self.breakers.history(None, limit)
            if change.who
        ]
        settings = [
            ConfigChange(change.at, change.who, format_differences(differences), change.why)
            for change, differences in self.settings.history(min(limit, SETTINGS_LIMIT))
        ]
        return sorted([*breakers, *settings], reverse=True)

    def export(self, since: datetime | None = None, until: datetime | None = None) -> Iterator[AuditRecord]:
        """Stream all entries of a period, including both ends.

        Commands come from a read model. Rather than omit the latest ones, this raises an error if it does not catch up.
        """
        self.await_projector()
        self.models.decisions(0)  # names the orders that the read model has set aside
        commands = (
            AuditRecord(at, who, "command", kind, *_subject(stream))
            for at, who, stream, kind in self.tables.commands(since, until)
        )
        breakers = (
            AuditRecord(at, who, "breaker", f"{before} to {after}", "service", service, why)
            for at, who, service, before, after, why in self.tables.breaker_transitions(since, until)
            if who
        )
        settings = (
            AuditRecord(new.at, new.who, "settings", format_differences(changed), "version", str(new.version), new.why)
            for new, changed in self.settings.history(sys.maxsize)
        )
        accesses = (AuditRecord(at, who, "access", what) for at, who, what in self.tables.accesses(since, until))
        return (
            record._replace(at=record.at.astimezone(UTC))
            for record in heapq.merge(commands, breakers, settings, accesses, key=lambda row: row.at, reverse=True)
            if (since or record.at) <= record.at <= (until or record.at)
        )


def _subject(stream: str) -> tuple[str, str]:
    if order_id := order_id_of(stream):
        return "order", decode_id(order_id)
    return category_of(stream), decode_id(name_of(stream))
