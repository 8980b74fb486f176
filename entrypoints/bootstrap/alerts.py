"""The staff of the shop: the way to write to them, what they were told, and what there is to tell."""

from contextlib import ExitStack
from datetime import datetime
from typing import TYPE_CHECKING

from orderwright.application.settings.model import Settings
from orderwright.domain.errors import Misconfigured
from orderwright.entrypoints.bootstrap.storage import Storage

if TYPE_CHECKING:
    from pathlib import Path

    from orderwright.application.ports.alerts import DailyStats
    from orderwright.infrastructure.gateways.mail.alerts import StaffMail
    from orderwright.infrastructure.postgres.alert_state import PostgresAlertState


class Alerts:
    """What it opens goes on `opened`."""

    def __init__(self, settings: Settings, storage: Storage, opened: ExitStack) -> None:
        self._settings = settings
        self._storage = storage
        self._opened = opened

    def mail(self) -> "StaffMail":
        """Letters to `alert_mail`, by the mail server that also writes to customers. Raises `Misconfigured`."""
        settings = self._settings
        if not settings.alert_mail:
            raise Misconfigured(
                "nobody is to be told: set alert_mail to an address of your staff (docs/how-to/troubleshooting.md)"
            )
        if not settings.mail_service.startswith("smtp"):
            raise Misconfigured(
                "alert_mail needs a mail server: set mail_service to smtps://user@host (docs/how-to/email.md)"
            )
        from orderwright.infrastructure.gateways.mail.alerts import staff_mail

        password = settings.mail_password
        mail = staff_mail(
            settings.mail_service,
            password=password.get_secret_value() if password else "",
            sender=settings.mail_from,
            to=settings.alert_mail,
            deadline_s=settings.call_deadline_s,
        )
        self._opened.callback(mail.close)
        return mail

    def notes(self) -> "PostgresAlertState":
        """What they were told."""
        from orderwright.infrastructure.postgres.alert_state import PostgresAlertState

        return PostgresAlertState(self._storage.dsn())

    def day(self, since: datetime, until: datetime) -> "DailyStats":
        """The shop in numbers."""
        from orderwright.infrastructure.postgres.daily_stats import day

        return day(self._storage.dsn(), since, until)

    def server_folder(self) -> "Path | None":
        """Where PostgreSQL keeps its data, if that is on this machine."""
        from orderwright.infrastructure.postgres.data_directory import server_folder

        return server_folder(self._storage.dsn())
