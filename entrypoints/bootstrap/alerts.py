"""Build the three adapters for alerting: the email sender, the alert state store and the daily statistics reader."""

from contextlib import ExitStack
from datetime import datetime
from typing import TYPE_CHECKING

from orderwright.application.settings.startup_settings import Settings
from orderwright.domain.errors import Misconfigured
from orderwright.entrypoints.bootstrap.storage import Storage
from orderwright.infrastructure.gateways import providers
from orderwright.infrastructure.gateways.provider import AdapterContext

if TYPE_CHECKING:
    from pathlib import Path

    from orderwright.application.ports.alerts import AlertMailer, DailyStats
    from orderwright.infrastructure.postgres.alert_state import PostgresAlertState


class Alerts:
    """Factory for the alerting adapters, which close with `exit_stack`."""

    def __init__(self, settings: Settings, storage: Storage, exit_stack: ExitStack) -> None:
        self._settings = settings
        self._storage = storage
        self._exit_stack = exit_stack

    def mailer(self) -> "AlertMailer":
        """Create the sender for `alert_mail`, using the SMTP server for customer emails. Raises `Misconfigured`."""
        settings = self._settings
        if not settings.alert_mail:
            raise Misconfigured(
                "alerts have no recipient: set `alert_mail` to an email address (docs/operations/monitoring.md)"
            )
        provider = providers.selected("mail", settings)
        if provider is None or provider.alert_mailer is None:
            raise Misconfigured(
                "`alert_mail` needs a mail server: set `mail_service` to smtps://user@host (docs/how-to/email.md)"
            )
        return provider.alert_mailer(AdapterContext(settings, self._exit_stack))

    def state_store(self) -> "PostgresAlertState":
        """Return the store that records which alerts were sent."""
        from orderwright.infrastructure.postgres.alert_state import PostgresAlertState

        return PostgresAlertState(self._storage.dsn())

    def daily_stats(self, since: datetime, until: datetime) -> "DailyStats":
        """Return order and payment statistics for the period."""
        from orderwright.infrastructure.postgres.daily_stats import read_daily_stats

        return read_daily_stats(self._storage.dsn(), since, until)

    def database_directory(self) -> "Path | None":
        """Return PostgreSQL's data directory if it is on this host."""
        from orderwright.infrastructure.postgres.data_directory import find_data_directory

        return find_data_directory(self._storage.dsn())
