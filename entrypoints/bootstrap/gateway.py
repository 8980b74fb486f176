"""Access to the external services (payment, carrier, mail, risk, warehouse): adapters, health and statements."""

from collections.abc import Iterator, Sequence
from contextlib import ExitStack
from pathlib import Path
from typing import TYPE_CHECKING

from orderwright.application.settings.model import Settings
from orderwright.domain.errors import Misconfigured

if TYPE_CHECKING:
    from orderwright.application.ports.diagnosis import Checked
    from orderwright.domain.reconciliation.exported_payments import ExportedPayment
    from orderwright.domain.reconciliation.ledgers import Movement
    from orderwright.infrastructure.gateways.router import GatewayRouter


class Gateway:
    """Lazy factory for external service adapters, which close with `exit_stack`."""

    def __init__(self, settings: Settings, exit_stack: ExitStack) -> None:
        self._settings = settings
        self._exit_stack = exit_stack

    @property
    def books_url(self) -> str | None:
        """The base URL for the payment service's statement, or None if it has no HTTP statement."""
        service = self._settings.payment_service
        return (service if "://" in service else None) if service else self._settings.gateway_url

    def world(self) -> "GatewayRouter":
        """Build a router for all configured services. Raises `Misconfigured`."""
        from orderwright.entrypoints.bootstrap.services import world

        return world(self._settings, self._exit_stack)

    def alone(self, name: str) -> "GatewayRouter":
        """Build a router for one service only. Raises `Misconfigured`."""
        from orderwright.entrypoints.bootstrap.services import alone

        return alone(name, self._settings, self._exit_stack)

    def stranger(self, name: str) -> "GatewayRouter | None":
        """Build a router for one service with an invalid token, or return None if it uses no token."""
        from orderwright.entrypoints.bootstrap.services import stranger

        return stranger(name, self._settings, self._exit_stack)

    def mode(self, name: str) -> str:
        """Return the service's mode: "test", "live" or "" if unreported. Raises if the service is unusable."""
        from orderwright.entrypoints.bootstrap.service_health import mode

        return mode(name, self._settings)

    def checked(self) -> "Iterator[Checked]":
        """Check the health of each individually configured service."""
        from orderwright.entrypoints.bootstrap.service_health import checked

        return checked(self._settings)

    @property
    def stands_for(self) -> Sequence[str]:
        """The names of the services that use `gateway_url`."""
        from orderwright.entrypoints.bootstrap.service_health import served_by_gateway

        return served_by_gateway(self._settings)

    def trouble(self) -> str | None:
        """Return the error from the health check of `gateway_url`, or None if it is healthy."""
        from orderwright.entrypoints.bootstrap.services import proof
        from orderwright.infrastructure.gateways.health import trouble

        return trouble(self._settings.gateway_url or "", headers=proof(self._settings))

    @staticmethod
    def export(file: Path) -> "Iterator[ExportedPayment] | None":
        """Read a payments export from the provider's dashboard. Returns None if the file is a statement instead."""
        from orderwright.infrastructure.gateways.payments_export import is_table, payments_of

        return payments_of(file) if is_table(file) else None

    def books(self, file: Path | None) -> Iterator[Sequence["Movement"]]:
        """Return the pages of the payment gateway's statement, from `file` or over HTTP."""
        from orderwright.entrypoints.bootstrap.services import proof
        from orderwright.infrastructure.gateways.statement import pages_of_file, pages_over_http

        if file is not None:
            return pages_of_file(file)
        if not self.books_url:
            service = self._settings.payment_service
            if service:
                raise Misconfigured(f"payment_service {service} provides no statement: pass a file with --statement")
            raise Misconfigured("gateway_url is not set: set it, or pass a statement file with --statement")
        return pages_over_http(self.books_url, deadline_s=self._settings.call_deadline_s, headers=proof(self._settings))
