"""The audit log: what operators did to orders, stock, dead letters, circuit breakers and settings."""

from dataclasses import dataclass
from datetime import datetime
from typing import NamedTuple

from orderwright.application.breakers.operator_actions import BreakerControl
from orderwright.application.projections.query_interface import Decision, ReadModels
from orderwright.application.settings.editor import SettingsEditor, format_differences
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.process.order_view import order_id_of

SETTINGS_LIMIT = 50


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


@dataclass(frozen=True, slots=True, kw_only=True)
class AuditLogQuery:
    """Reads the audit log, newest entries first."""

    models: ReadModels
    breakers: BreakerControl
    settings: SettingsEditor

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


def _subject(stream: str) -> tuple[str, str]:
    if order_id := order_id_of(stream):
        return "order", decode_id(order_id)
    kind, _, name = stream.partition("-")
    return kind, decode_id(name)
