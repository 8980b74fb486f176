"""The outside world: a payment gateway, a carrier, mail and a risk service behind one URL."""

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
    """What it opens goes on `opened`."""

    def __init__(self, settings: Settings, opened: ExitStack) -> None:
        self._settings = settings
        self._opened = opened

    @property
    def books_url(self) -> str | None:
        """Where the payment service shows its books over HTTP; None if it does not."""
        service = self._settings.payment_service
        return (service if "://" in service else None) if service else self._settings.gateway_url

    def world(self) -> "GatewayRouter":
        """Every service that the settings name. Raises `Misconfigured`."""
        from orderwright.entrypoints.bootstrap.services import world

        return world(self._settings, self._opened)

    def alone(self, name: str) -> "GatewayRouter":
        """One service, for whoever asks nothing of the others. Raises `Misconfigured`."""
        from orderwright.entrypoints.bootstrap.services import alone

        return alone(name, self._settings, self._opened)

    def stranger(self, name: str) -> "GatewayRouter | None":
        """The same service, asked with a wrong token; None if it does not know us by one."""
        from orderwright.entrypoints.bootstrap.services import stranger

        return stranger(name, self._settings, self._opened)

    def mode(self, name: str) -> str:
        """Whether what that service does is real: `test`, `live`, or nothing if it does not say. Raises what keeps it from being used."""
        from orderwright.entrypoints.bootstrap.service_health import mode

        return mode(name, self._settings)

    def checked(self) -> "Iterator[Checked]":
        """The services that have settings of their own, each asked whether it can be used."""
        from orderwright.entrypoints.bootstrap.service_health import checked

        return checked(self._settings)

    @property
    def stands_for(self) -> Sequence[str]:
        """The services that are behind `gateway_url`."""
        from orderwright.entrypoints.bootstrap.service_health import served_by_gateway

        return served_by_gateway(self._settings)

    def trouble(self) -> str | None:
        """Why the outside world does not answer; None if it does."""
        from orderwright.entrypoints.bootstrap.services import proof
        from orderwright.infrastructure.gateways.health import trouble

        return trouble(self._settings.gateway_url or "", headers=proof(self._settings))

    @staticmethod
    def export(file: Path) -> "Iterator[ExportedPayment] | None":
        """The payments in a table that the gateway's dashboard exported; None for a file of movements."""
        from orderwright.infrastructure.gateways.payments_export import is_table, payments_of

        return payments_of(file) if is_table(file) else None

    def books(self, file: Path | None) -> Iterator[Sequence["Movement"]]:
        """The payment gateway's movements of money, as it shows them itself or as a file has them."""
        from orderwright.entrypoints.bootstrap.services import proof
        from orderwright.infrastructure.gateways.statement import pages_of_file, pages_over_http

        if file is not None:
            return pages_of_file(file)
        if not self.books_url:
            service = self._settings.payment_service
            if service:
                raise Misconfigured(f"payment_service is {service}, which shows no books: name them with --statement")
            raise Misconfigured("gateway_url is not set: name the gateway, or its books as a file with --statement")
        return pages_over_http(self.books_url, deadline_s=self._settings.call_deadline_s, headers=proof(self._settings))
