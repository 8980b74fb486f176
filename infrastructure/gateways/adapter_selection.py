"""Build the adapter for each external service, as selected by settings such as `payment_service`."""

from collections.abc import Callable
from contextlib import ExitStack
from dataclasses import replace
from datetime import timedelta
from importlib import import_module
from typing import TYPE_CHECKING, Any

from pydantic import SecretStr

from orderwright.application.ports.payment_bindings import PaymentBindings
from orderwright.application.ports.shipping_labels import CarrierShipments
from orderwright.application.settings.startup_settings import Settings
from orderwright.domain import outside
from orderwright.domain.errors import Misconfigured
from orderwright.domain.values import Money
from orderwright.infrastructure.gateways import http, offline_adapters
from orderwright.infrastructure.gateways.connection_pool import ConnectionPool
from orderwright.infrastructure.gateways.label_defaults import LabelDefaults
from orderwright.infrastructure.gateways.router import GatewayRouter

if TYPE_CHECKING:
    from orderwright.infrastructure.gateways.easypost.carrier import EasyPostCarrier
    from orderwright.infrastructure.gateways.mail.notifier import SmtpNotifier
    from orderwright.infrastructure.gateways.stripe import StripeGateway

MAX_CONNECTIONS = 1000  # connections open on demand; the worker limits concurrency
HTTP_MAX_CONCURRENCY = 256
STRIPE_MAX_CONCURRENCY = 16  # the shop's checkout shares the account's rate limit, so workers must stay below it


def build_router(
    settings: Settings,
    exit_stack: ExitStack,
    bindings: PaymentBindings | None = None,
    shipments: CarrierShipments | None = None,
) -> GatewayRouter:
    """Build a router for all configured services. Raises `Misconfigured`."""
    services = Services(settings, exit_stack, bindings)
    ports = GatewayRouter(
        payments=services.payments(),
        carrier=services.carrier(shipments),
        mail=services.notifier(),
        risk=services.risk(),
        label_defaults=LabelDefaults(settings),
        warehouse=None if settings.warehouse_service in {"", "manual"} else services.warehouse(),
    )
    return replace(
        ports, cooperative_services=frozenset(services.cooperative_services), max_concurrency=services.max_concurrency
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
    services = Services(settings, exit_stack)
    ports: dict[str, Callable[[], Any]] = {
        "payment": services.payments,
        "carrier": services.carrier,
        "mail": services.notifier,
        "risk": services.risk,
        "warehouse": services.warehouse,
    }
    port = ports[name]()
    return GatewayRouter(
        payments=port, carrier=port, mail=port, risk=port, warehouse=port, label_defaults=LabelDefaults(settings)
    )


def invalid_token_router(name: str, settings: Settings, exit_stack: ExitStack) -> GatewayRouter | None:
    """Build a router for one service with an invalid token, or return None if it uses no token."""
    choice = str(getattr(settings, f"{name}_service")) or settings.gateway_url or ""
    if settings.service_token is None or not choice.startswith("http"):
        return None
    return single_service_router(
        name, settings.model_copy(update={"service_token": SecretStr("somebody-else")}), exit_stack
    )


def stripe_of(settings: Settings, exit_stack: ExitStack, bindings: PaymentBindings) -> "StripeGateway":
    """Build only the Stripe adapter. Raises `Misconfigured`."""
    return Services(settings, exit_stack, bindings).stripe()


def payment_validator(settings: Settings) -> Callable[[Money, str], object]:
    """Return a validator for an order's amount and payment token. Only Stripe has known limits."""
    if settings.payment_service != "stripe":
        return lambda _amount, _token: None
    from orderwright.infrastructure.gateways.stripe.amounts import validate_payable

    return validate_payable


class Services:
    """Adapter factory.

    Adapters close with `exit_stack`. For `cooperative_services` and `max_concurrency`, see `GatewayRouter`.
    """

    def __init__(self, settings: Settings, exit_stack: ExitStack, bindings: PaymentBindings | None = None) -> None:
        self._bindings = bindings
        self._settings = settings
        self._exit_stack = exit_stack
        self.cooperative_services: set[str] = set()
        self.max_concurrency: dict[str, int] = {}

    def payments(self) -> outside.PaymentGateway:
        """Build the payment gateway adapter."""
        gateway: outside.PaymentGateway = self._adapter(
            "payment_service", http.HttpPaymentGateway, {"stripe": self.stripe}
        )
        return gateway

    def carrier(self, shipments: CarrierShipments | None = None) -> outside.Carrier:
        """Build the carrier adapter."""
        carrier: outside.Carrier = self._adapter(
            "carrier_service",
            http.HttpCarrier,
            {"manual": offline_adapters.ManualLabelCarrier, "easypost": lambda: self.easypost(shipments)},
        )
        return carrier

    def risk(self) -> outside.RiskAssessor:
        """Build the risk assessment adapter."""
        factories: dict[str, Callable[[], Any]] = {"none": offline_adapters.RiskRules, "rules": self.rules}
        assessor: outside.RiskAssessor = self._adapter("risk_service", http.HttpRiskAssessor, factories)
        return assessor

    def warehouse(self) -> outside.Warehouse:
        """Build the adapter for an external warehouse service."""
        warehouse: outside.Warehouse = self._adapter("warehouse_service", http.HttpWarehouse, {})
        return warehouse

    def _adapter(
        self, name: str, http_adapter: Callable[[ConnectionPool], Any], factories: dict[str, Callable[[], Any]]
    ) -> Any:  # noqa: ANN401 - a port
        """Build the adapter selected by the setting `name`."""
        value = str(getattr(self._settings, name))
        if value in factories:
            return factories[value]()
        if "://" in value or not value:
            return http_adapter(self._connection_pool(name, value or self._settings.gateway_url))
        adapter = load_custom_adapter(name, value)
        ceiling = getattr(adapter, "adaptive_concurrency", None)
        if type(ceiling) is int and ceiling > 0:
            self.max_concurrency[name.removesuffix("_service")] = min(ceiling, MAX_CONNECTIONS)
        return adapter

    def stripe(self) -> "StripeGateway":
        """Build the Stripe adapter. Raises `Misconfigured` without a secret key."""
        from orderwright.infrastructure.gateways.stripe import stripe_gateway

        key = self._settings.stripe_secret_key
        if key is None:
            raise Misconfigured("`payment_service` is set to `stripe`, but the `stripe_secret_key` setting is missing")
        gateway = stripe_gateway(
            key.get_secret_value(),
            base_url=self._settings.stripe_url,
            bindings=self._bindings,
            threads=MAX_CONNECTIONS,
            deadline_s=self._settings.call_deadline_s,
        )
        self._exit_stack.callback(gateway.close)
        self.cooperative_services.add("payment")
        self.max_concurrency["payment"] = STRIPE_MAX_CONCURRENCY
        return gateway

    def easypost(self, shipments: CarrierShipments | None = None) -> "EasyPostCarrier":
        """Build the EasyPost adapter. Without `shipments`, it is suitable only for checks. Raises `Misconfigured`."""
        from orderwright.infrastructure.gateways.easypost.carrier import EasyPostCarrier
        from orderwright.infrastructure.gateways.easypost.client import Client
        from orderwright.infrastructure.gateways.easypost.label_history import ShipmentLinker
        from orderwright.infrastructure.gateways.in_memory_shipment_ids import MemoryShipments

        settings = self._settings
        if settings.easypost_api_key is None:
            raise Misconfigured("`carrier_service` is set to `easypost`, but the `easypost_api_key` setting is missing")
        if not settings.warehouse_service:
            raise Misconfigured(
                "`warehouse_service` is required with EasyPost, which only sells labels. Set `warehouse_service` to "
                '"manual" if your staff ships the parcels, or to the URL of your warehouse\'s service'
            )
        client = Client(
            settings.easypost_api_key.get_secret_value(),
            base_url=settings.easypost_url,
            connections=MAX_CONNECTIONS,
            timeout_s=settings.easypost_timeout_s,
        )
        self._exit_stack.callback(client.close)
        shipments = shipments or MemoryShipments()
        return EasyPostCarrier(
            client=client,
            shipments=shipments,
            linker=ShipmentLinker(client, shipments),
            allowed_rates={"standard": settings.easypost_standard_rates, "express": settings.easypost_express_rates},
            label_format=settings.easypost_label_format,
            poll_interval=timedelta(seconds=settings.easypost_poll_s),
        )

    def notifier(self) -> outside.Notifier:
        """Build the customer notification adapter."""
        if self._settings.mail_service.startswith("smtp"):
            return self.mail()
        notifier: outside.Notifier = self._adapter("mail_service", http.HttpNotifier, {"none": offline_adapters.NoMail})
        return notifier

    def mail(self) -> "SmtpNotifier":
        """Build the SMTP adapter."""
        settings = self._settings
        from orderwright.infrastructure.gateways.mail.notifier import smtp_notifier

        password = settings.mail_password
        smtp = smtp_notifier(
            settings.mail_service,
            password=password.get_secret_value() if password else "",
            sender=settings.mail_from,
            templates=settings.mail_templates,
            warehouses={warehouse: sender.address() for warehouse, sender in settings.ship_from.items()},
            language=settings.mail_language,
            tracking_url=settings.tracking_url,
            tracking_urls=settings.tracking_urls,
            threads=settings.mail_connections,
            deadline_s=settings.mail_timeout_s,
        )
        self._exit_stack.callback(smtp.close)
        return smtp

    def rules(self) -> offline_adapters.RiskRules:
        """Build the built-in rules that hold risky orders for manual review."""
        settings = self._settings
        return offline_adapters.RiskRules(
            above=settings.risk_above, countries=settings.risk_countries, other_country=settings.risk_other_country
        )

    def _connection_pool(self, name: str, url: str | None) -> ConnectionPool:
        if not url:
            raise Misconfigured(f"neither `gateway_url` nor `{name}` is set: set one of them to the service's URL")
        pool = ConnectionPool(
            url,
            threads=MAX_CONNECTIONS,
            deadline_s=self._settings.call_deadline_s,
            headers=auth_headers(self._settings),
        )
        self._exit_stack.callback(pool.close)
        self.cooperative_services.add(name.removesuffix("_service"))
        self.max_concurrency[name.removesuffix("_service")] = HTTP_MAX_CONCURRENCY
        return pool


def auth_headers(settings: Settings) -> dict[str, str] | None:
    """Return the Authorization header for services that implement the Orderwright HTTP protocol."""
    token = settings.service_token
    return {"authorization": f"Bearer {token.get_secret_value()}"} if token else None


def load_custom_adapter(name: str, path: str) -> Any:  # noqa: ANN401 - a port
    """Load a custom Python adapter from a `package.module:factory` path."""
    module, _, factory = path.partition(":")
    try:
        return getattr(import_module(module), factory)()
    except Exception as error:  # third-party code can raise anything
        raise Misconfigured(f"{name}: {path} cannot be loaded: {type(error).__name__}: {error}") from error
