"""Build the clients for the payment, carrier, email, risk and warehouse services.

This module also provides a health check for each service, and reads the payment gateway's transactions for
reconciliation.
"""

from collections.abc import Iterator, Sequence
from contextlib import ExitStack
from pathlib import Path
from typing import TYPE_CHECKING

from orderwright.application.ports.payment_bindings import PaymentBindings
from orderwright.application.settings.startup_settings import Settings
from orderwright.domain.errors import Misconfigured

if TYPE_CHECKING:
    from orderwright.application.ports.health_queries import ServiceHealth
    from orderwright.application.ports.shipping_labels import CarrierShipments
    from orderwright.application.reconcile.provider_payments import PaymentListing
    from orderwright.domain.reconciliation.exported_payments import ExportedPayment
    from orderwright.domain.reconciliation.ledgers import LedgerEntry
    from orderwright.infrastructure.gateways.router import GatewayRouter


class Gateway:
    """Lazy factory for external service adapters, which close with `exit_stack`."""

    def __init__(self, settings: Settings, exit_stack: ExitStack) -> None:
        self._settings = settings
        self._exit_stack = exit_stack

    @property
    def statement_url(self) -> str | None:
        """The base URL for the payment service's statement, or None if it has no HTTP statement."""
        service = self._settings.payment_service
        return (service if "://" in service else None) if service else self._settings.gateway_url

    def router(self, bindings: PaymentBindings, shipments: "CarrierShipments") -> "GatewayRouter":
        """Build a router for all configured services. Raises `Misconfigured`."""
        from orderwright.infrastructure.gateways.adapter_selection import build_router

        return build_router(self._settings, self._exit_stack, bindings, shipments)

    def single_service(self, name: str) -> "GatewayRouter":
        """Build a router for one service only. Raises `Misconfigured`."""
        from orderwright.infrastructure.gateways.adapter_selection import single_service_router

        return single_service_router(name, self._settings, self._exit_stack)

    def with_invalid_token(self, name: str) -> "GatewayRouter | None":
        """Build a router for one service with an invalid token, or return None if it uses no token."""
        from orderwright.infrastructure.gateways.adapter_selection import invalid_token_router

        return invalid_token_router(name, self._settings, self._exit_stack)

    def mode(self, name: str) -> str:
        """Return the service's mode: "test", "live" or "" if unreported. Raises if the service is unusable."""
        from orderwright.entrypoints.bootstrap.external_service_health import mode

        return mode(name, self._settings)

    def check_services(self) -> "Iterator[ServiceHealth]":
        """Check the health of each individually configured service."""
        from orderwright.entrypoints.bootstrap.external_service_health import check_services

        return check_services(self._settings)

    @property
    def gateway_services(self) -> Sequence[str]:
        """The names of the services that use `gateway_url`."""
        from orderwright.entrypoints.bootstrap.external_service_health import served_by_gateway

        return served_by_gateway(self._settings)

    def gateway_error(self) -> str | None:
        """Return the error from the health check of `gateway_url`, or None if it is healthy."""
        from orderwright.infrastructure.gateways.adapter_selection import auth_headers
        from orderwright.infrastructure.gateways.health import health_error

        return health_error(self._settings.gateway_url or "", headers=auth_headers(self._settings))

    def payment_listing(self, bindings: PaymentBindings) -> "PaymentListing":
        """Return read access to the Stripe account's payments. Raises `Misconfigured`."""
        from orderwright.infrastructure.gateways.adapter_selection import stripe_of

        return stripe_of(self._settings, self._exit_stack, bindings).listing

    @staticmethod
    def export(file: Path) -> "Iterator[ExportedPayment] | None":
        """Read a payments export from the provider's dashboard. Returns None if the file is a statement instead."""
        from orderwright.infrastructure.gateways.stripe.payments_export import is_csv, read_payments

        return read_payments(file) if is_csv(file) else None

    def statement(self, file: Path | None) -> Iterator[Sequence["LedgerEntry"]]:
        """Return the pages of the payment gateway's statement, from `file` or over HTTP."""
        from orderwright.infrastructure.gateways.adapter_selection import auth_headers
        from orderwright.infrastructure.gateways.payment_ledger import fetch_ledger_pages, read_ledger_pages

        if file is not None:
            return read_ledger_pages(file)
        if not self.statement_url:
            service = self._settings.payment_service
            if service:
                raise Misconfigured(
                    f"the payment service `{service}` provides no statement (list of transactions): pass a "
                    "file with --statement"
                )
            raise Misconfigured(
                "cannot fetch the payment gateway's transactions, because the setting gateway_url is not set: "
                "set it, or pass a statement file with --statement"
            )
        return fetch_ledger_pages(
            self.statement_url, deadline_s=self._settings.call_deadline_s, headers=auth_headers(self._settings)
        )
