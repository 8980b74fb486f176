"""Integration with systemd: the readiness notification, and the email about a failed unit."""

import os
import socket
import uuid
from contextlib import suppress
from pathlib import Path


def notify_ready() -> None:
    """Tell systemd that the start has succeeded, if it runs this process in a unit with `Type=notify`."""
    if not (address := os.environ.get("NOTIFY_SOCKET")):
        return
    if address.startswith("@"):  # an abstract socket
        address = f"\0{address[1:]}"
    # A process can also inherit the variable without access to the socket.
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as notifications, suppress(OSError):
        notifications.sendto(b"READY=1", address)


def email_unit_failure(unit: str, *, journal: str, config: Path | None) -> None:
    """Email `alert_mail`. This needs neither the database nor the other settings, which may be why the unit failed."""
    from orderwright.application.pipeline.settings.loader import load_only
    from orderwright.application.support.diagnostics.log_fields import printable
    from orderwright.entrypoints.bootstrap import Runtime

    settings = load_only({"alert_mail", "mail_service", "mail_password", "mail_from"}, file=config)
    # A list of addresses keeps `run` from starting, so its first address receives that report.
    settings = settings.model_copy(update={"alert_mail": settings.alert_mail.partition(",")[0].strip()})
    summary = printable(f"{unit} failed on {socket.gethostname()}")
    lines = [
        f"The systemd unit {summary}.",
        'See "Incidents on a single server" in docs/operations/runbook.md. The unit\'s journal ends with these lines:',
        "",
        *map(printable, journal.splitlines()),
    ]
    with Runtime(settings) as runtime:
        runtime.alerts.mailer().send(f"Orderwright alert: {summary}", "\n".join(lines), key=f"unit:{uuid.uuid4()}")
