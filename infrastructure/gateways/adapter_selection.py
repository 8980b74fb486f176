"""Build the adapter for each external service, as selected by settings such as `payment_service`."""

from collections.abc import Callable
from contextlib import ExitStack
from functools import partial
from typing import Any

from pydantic import SecretStr

from orderwright.application.back_office.shipping.label_defaults import LabelDefaults, ShopWeights
from orderwright.application.pipeline.ports.payment_bindings import PaymentBindings
from orderwright.application.pipeline.ports.providers import Service
from orderwright.application.pipeline.ports.shipping_labels import CarrierShipments
from orderwright.application.pipeline.settings.startup_settings import Settings
from orderwright.application.support.files.secret_files import reload_secret
from orderwright.domain import outside
from orderwright.domain.errors import Misconfigured
from orderwright.infrastructure.gateways import http, offline_adapters, providers
from orderwright.infrastructure.gateways.checkout_payments import CheckoutPayments
from orderwright.infrastructure.gateways.connection_pool import ConnectionPool
from orderwright.infrastructure.gateways.provider import (
    MAX_CONNECTIONS,
    AdapterContext,
    CurrentRates,
    ProductNames,
    ProviderDescription,
)
from orderwright.infrastructure.gateways.router import GatewayRouter, handover_method
from orderwright.infrastructure.gateways.tracking_links import TrackingLinks

HTTP_MAX_CONCURRENCY = 256
SYNC_REQUIRED = (
    "the payment service declares checkout tokens or a listing, so set `sync_payments = true` for all processes"
)


def build_router(  # noqa: PLR0913 - the settings, and each store that an adapter may use
    settings: Settings,
    exit_stack: ExitStack,
    bindings: PaymentBindings | None = None,
    shipments: CarrierShipments | None = None,
    product_names: ProductNames | None = None,
    shop_weights: ShopWeights | None = None,
    *,
    rates: CurrentRates = dict,
    is_live: bool = False,
) -> GatewayRouter:
    """Build a router for all services. `is_live` means that a custom one reports live mode. Raises `Misconfigured`."""
    services = Services(
        AdapterContext(settings, exit_stack, bindings, shipments, product_names, rates), is_live=is_live
    )
    payments = services.payments()
    return GatewayRouter(
        payments=payments,
        checkouts=services.checkouts(payments),
        carrier=services.carrier(),
        mail=services.notifier(),
        risk=services.risk(),
        label_defaults=LabelDefaults(settings, shop_weights),
        warehouse=None if settings.warehouse_service in {"", "manual"} else services.warehouse(),
        own_warehouses={
            item.id: services.own_warehouse(item.id) for item in settings.warehouses if item.has_external_service
        },
        # The calls above fill these two.
        cooperative_services=frozenset(services.cooperative_services),
        max_concurrency=services.max_concurrency,
    )


def single_service_router(name: str, settings: Settings, exit_stack: ExitStack) -> GatewayRouter:
    """Build a router that sends every call to one service. Raises `Misconfigured` if that is not external."""
    choice = str(getattr(settings, f"{name}_service"))
    if choice in {"manual", "none", "rules"}:
        raise Misconfigured(
            f"this command needs an external service, but the `{name}_service` setting is `{choice}`, which "
            "uses no external service"
        )
    if name == "warehouse" and not choice:
        raise Misconfigured(
            "this command needs an external warehouse service, but `warehouse_service` is not set; set it to the "
            "service's URL"
        )
    # A simulated service that is called alone cannot act on another one.
    services = Services(AdapterContext(settings.model_copy(update={"allow_simulated": (name,)}), exit_stack))
    ports: dict[str, Callable[[], Any]] = {
        "payment": services.payments,
        "carrier": lambda: services.carrier(ships_parcels=False),
        "mail": services.notifier,
        "risk": services.risk,
        "warehouse": services.warehouse,
    }
    port = ports[name]()
    return GatewayRouter(
        checkouts=_checkout_payments(port, AdapterContext(settings, exit_stack)) if name == "payment" else None,
        payments=port,
        carrier=port,
        mail=port,
        risk=port,
        warehouse=port,
        label_defaults=LabelDefaults(settings),
    )


def invalid_token_router(name: str, settings: Settings, exit_stack: ExitStack) -> GatewayRouter | None:
    """Build a router for one service with an invalid token, or return None if it uses no token."""
    choice = str(getattr(settings, f"{name}_service")) or settings.gateway_url or ""
    if settings.service_token is None or not (choice.startswith("http") and "://" in choice):
        return None
    return single_service_router(
        name, settings.model_copy(update={"service_token": SecretStr("somebody-else")}), exit_stack
    )


class Services:
    """Adapter factory.

    Adapters close with the context's `exit_stack`. For `cooperative_services` and `max_concurrency`, see `GatewayRouter`.
    """

    def __init__(self, context: AdapterContext, *, is_live: bool = False) -> None:
        self._is_live = is_live or any(providers.live_connections(context.settings))
        self._context = context
        self._settings = context.settings
        self._exit_stack = context.exit_stack
        self.cooperative_services: set[str] = set()
        self.max_concurrency: dict[str, int] = {}

    def payments(self) -> outside.PaymentGateway:
        """Build the payment gateway adapter."""
        gateway: outside.PaymentGateway = self._adapter("payment", http.HttpPaymentGateway, {})
        return gateway

    def checkouts(self, gateway: outside.PaymentGateway) -> CheckoutPayments | None:
        """Build the handling of the checkout payments of a gateway whose tokens are encrypted."""
        if provider := providers.load("payment", self._settings):
            require_payment_sync(provider, gateway, self._settings)
        return _checkout_payments(gateway, self._context) if providers.reads_encrypted_tokens(self._settings) else None

    def carrier(self, *, ships_parcels: bool = True) -> outside.Carrier:
        """Build the carrier adapter. With `ships_parcels`, the carrier or a warehouse must be able to ship them."""
        carrier: outside.Carrier = self._adapter(
            "carrier", http.HttpCarrier, {"manual": offline_adapters.ManualLabelCarrier}
        )
        if ships_parcels and (provider := providers.load("carrier", self._settings)):
            require_parcel_sender(provider, carrier, self._settings)
        return carrier

    def notifier(self) -> outside.Notifier:
        """Build the customer notification adapter."""
        links = TrackingLinks(self._settings.tracking_url, self._settings.tracking_urls)
        over_http = partial(http.HttpNotifier, links=links)
        notifier: outside.Notifier = self._adapter("mail", over_http, {"none": offline_adapters.NoMail})
        return notifier

    def risk(self) -> outside.RiskAssessor:
        """Build the risk assessment adapter."""
        settings = self._settings
        rules = offline_adapters.RiskRules(
            above=settings.risk_above, countries=settings.risk_countries, other_country=settings.risk_other_country
        )
        factories: dict[str, Callable[[], Any]] = {"none": offline_adapters.RiskRules, "rules": lambda: rules}
        assessor: outside.RiskAssessor = self._adapter("risk", http.HttpRiskAssessor, factories)
        return assessor

    def warehouse(self) -> outside.Warehouse:
        """Build the adapter for an external warehouse service."""
        warehouse: outside.Warehouse = self._adapter("warehouse", http.HttpWarehouse, {})
        return warehouse

    def own_warehouse(self, warehouse_id: str) -> outside.Warehouse:
        """Build the adapter for the service that a warehouse names, with its own connections and token."""
        own = Services(
            AdapterContext(self._settings.of_warehouse(warehouse_id), self._exit_stack), is_live=self._is_live
        )
        name = f"warehouse:{warehouse_id}"
        try:
            adapter = own.warehouse()
        except Misconfigured as error:
            raise Misconfigured(f"the service of warehouse {warehouse_id}: {error}") from error
        if own.cooperative_services:
            self.cooperative_services.add(name)
        if own.max_concurrency:
            self.max_concurrency[name] = own.max_concurrency["warehouse"]
        return adapter

    def _adapter(
        self, service: Service, http_adapter: Callable[[ConnectionPool], Any], factories: dict[str, Callable[[], Any]]
    ) -> Any:  # noqa: ANN401 - a port
        """Build the adapter that the setting `SERVICE_service` selects."""
        provider = providers.load(service, self._settings)
        if provider is None:
            value = str(getattr(self._settings, f"{service}_service"))
            if value in factories:
                return factories[value]()
            return http_adapter(self._connection_pool(service, value or self._settings.gateway_url))
        if provider.max_concurrency is not None:
            self.cooperative_services.add(service)
            self.max_concurrency[service] = provider.max_concurrency
        adapter = provider.open(self._context)
        ceiling = getattr(adapter, "adaptive_concurrency", None)
        if type(ceiling) is int and ceiling > 0:
            self.max_concurrency[service] = min(ceiling, MAX_CONNECTIONS)
        return adapter

    def _connection_pool(self, service: str, url: str | None) -> ConnectionPool:
        if not url:
            raise Misconfigured(
                f"neither `gateway_url` nor `{service}_service` is set: set one of them to the service's URL"
            )
        headers = {}
        if self._is_live and providers.must_be_real(service, self._settings):
            headers["orderwright-live"] = "true"  # a simulator that started after this process refuses such requests
        pool = ConnectionPool(
            url,
            threads=MAX_CONNECTIONS,
            deadline_s=self._settings.call_deadline_s,
            headers=lambda: (auth_headers(self._settings) or {}) | headers,
        )
        self._exit_stack.callback(pool.close)
        self.cooperative_services.add(service)
        self.max_concurrency[service] = HTTP_MAX_CONCURRENCY
        return pool


def auth_headers(settings: Settings) -> dict[str, str] | None:
    """Return the Authorization header for services that implement the Orderwright HTTP protocol."""
    token = settings.service_token
    return {"authorization": f"Bearer {reload_secret(token.get_secret_value())}"} if token else None


def require_payment_sync(provider: ProviderDescription, gateway: object, settings: Settings) -> None:
    """Raise `Misconfigured` if the workers would not read the payments that the provider declares."""
    if not (provider.checkout_prefixes or provider.listing):
        return
    if not hasattr(gateway, "read_payment"):
        raise Misconfigured(
            f"{provider.name} declares checkout tokens or a listing, so its adapter needs `read_payment`: implement "
            "`PaymentReader` (docs/how-to/custom-integrations.md)"
        )
    if not (settings.sync_payments or provider.payments.reports_state):
        raise Misconfigured(SYNC_REQUIRED)


def require_parcel_sender(provider: ProviderDescription, adapter: object, settings: Settings) -> None:
    """Raise `Misconfigured` if the workers would hand parcels over to a carrier that only sells labels."""
    if provider.service == "carrier" and "" in settings.warehouse_services and handover_method(adapter) is None:
        raise Misconfigured(
            f"`warehouse_service` is required with {settings.carrier_service}, which only sells labels (it has no "
            '`hand_over`). Set it to "manual" if your staff ship the parcels, or to the URL of your warehouse\'s service'
        )


def _checkout_payments(gateway: object, context: AdapterContext) -> CheckoutPayments | None:
    bindings = context.bindings
    if isinstance(gateway, http.HttpPaymentGateway):
        return CheckoutPayments(prefixes=gateway.checkout_prefixes, read_token=gateway.read_token, bindings=bindings)
    provider = providers.load("payment", context.settings)
    if provider is None or not hasattr(gateway, "read_payment"):
        return None
    prefixes = provider.checkout_prefixes
    return CheckoutPayments(prefixes=lambda: prefixes, read_token=gateway.read_payment, bindings=bindings)
