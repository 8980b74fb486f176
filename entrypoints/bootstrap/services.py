"""Which adapter serves which port: one setting for each service, by the names that breakers have."""

from collections.abc import Callable
from contextlib import ExitStack
from dataclasses import replace
from importlib import import_module
from typing import TYPE_CHECKING, Any

from pydantic import SecretStr

from orderwright.application.settings.model import Settings
from orderwright.domain import outside
from orderwright.domain.errors import Misconfigured
from orderwright.domain.values import Money
from orderwright.infrastructure.gateways import builtin, http
from orderwright.infrastructure.gateways.connection_pool import ConnectionPool
from orderwright.infrastructure.gateways.router import GatewayRouter

if TYPE_CHECKING:
    from orderwright.infrastructure.gateways.mail.notifier import SmtpNotifier
    from orderwright.infrastructure.gateways.stripe import StripeGateway

MOST_CALLS = 1000  # connections are opened when they are needed; how many calls there are at once is decided elsewhere


def world(settings: Settings, opened: ExitStack) -> GatewayRouter:
    """Every service that the settings name. Raises `Misconfigured`."""
    chosen = Services(settings, opened)
    ports = GatewayRouter(
        payments=chosen.payments(),
        carrier=chosen.carrier(),
        mail=chosen.notifier(),
        risk=chosen.risk(),
        warehouse=None if settings.warehouse_service in {"", "manual"} else chosen.warehouse(),
    )
    return replace(ports, by_channel=frozenset(chosen.by_channel))


def alone(name: str, settings: Settings, opened: ExitStack) -> GatewayRouter:
    """One service in the place of all, for whoever asks nothing of the others. Raises `Misconfigured` if there is nobody to ask."""
    choice = str(getattr(settings, f"{name}_service"))
    if choice in {"manual", "none", "rules"}:
        raise Misconfigured(f"{name}_service is {choice}: there is no service to ask")
    if name == "warehouse" and not choice:
        raise Misconfigured("warehouse_service is not set: the carrier is asked to take the parcels")
    chosen = Services(settings, opened)
    ports: dict[str, Callable[[], Any]] = {
        "payment": chosen.payments,
        "carrier": chosen.carrier,
        "mail": chosen.notifier,
        "risk": chosen.risk,
        "warehouse": chosen.warehouse,
    }
    port = ports[name]()
    return GatewayRouter(payments=port, carrier=port, mail=port, risk=port, warehouse=port)


def stranger(name: str, settings: Settings, opened: ExitStack) -> GatewayRouter | None:
    """The same service, asked with a wrong token; None if it does not know us by one."""
    choice = str(getattr(settings, f"{name}_service")) or settings.gateway_url or ""
    if settings.service_token is None or not choice.startswith("http"):
        return None
    return alone(name, settings.model_copy(update={"service_token": SecretStr("somebody-else")}), opened)


def stripe_of(settings: Settings, opened: ExitStack) -> "StripeGateway":
    """For whoever asks Stripe alone. Raises `Misconfigured`."""
    return Services(settings, opened).stripe()


def limits_of_payments(settings: Settings) -> Callable[[Money, str], object]:
    """What insists on an amount and a token that the payment service can take; of most services nothing is known."""
    if settings.payment_service != "stripe":
        return lambda _amount, _token: None
    from orderwright.infrastructure.gateways.stripe.limits import insist_on_payable

    return insist_on_payable


class Services:
    """Each as its setting chooses it. What is opened goes on `opened`; `by_channel` are those of them that need a `ConnectionPool` alone."""

    def __init__(self, settings: Settings, opened: ExitStack) -> None:
        self._settings = settings
        self._opened = opened
        self.by_channel: set[str] = set()

    def payments(self) -> outside.PaymentGateway:
        """Who takes the money."""
        gateway: outside.PaymentGateway = self._of("payment_service", http.HttpPaymentGateway, {"stripe": self.stripe})
        return gateway

    def carrier(self) -> outside.Carrier:
        """Who sells labels."""
        carrier: outside.Carrier = self._of(
            "carrier_service", http.HttpCarrier, {"manual": builtin.ManualWarehouseWithLabels}
        )
        return carrier

    def risk(self) -> outside.RiskAssessor:
        """Who judges orders."""
        others: dict[str, Callable[[], Any]] = {"none": builtin.RiskRules, "rules": self.rules}
        assessor: outside.RiskAssessor = self._of("risk_service", http.HttpRiskAssessor, others)
        return assessor

    def warehouse(self) -> outside.Warehouse:
        """Who sends parcels, where that is a service."""
        warehouse: outside.Warehouse = self._of("warehouse_service", http.HttpWarehouse, {})
        return warehouse

    def _of(self, name: str, over_http: Callable[[ConnectionPool], Any], others: dict[str, Callable[[], Any]]) -> Any:  # noqa: ANN401 - a port
        """The adapter that the setting of this name chooses."""
        value = str(getattr(self._settings, name))
        if value in others:
            return others[value]()
        if "://" in value or not value:
            return over_http(self._channel(name, value or self._settings.gateway_url))
        return made_by(name, value)

    def stripe(self) -> "StripeGateway":
        """With the shop's secret key."""
        from orderwright.infrastructure.gateways.stripe import stripe_gateway

        key = self._settings.stripe_secret_key
        if key is None:
            raise Misconfigured("payment_service is stripe, and stripe_secret_key is missing")
        gateway = stripe_gateway(
            key.get_secret_value(),
            base_url=self._settings.stripe_url,
            threads=MOST_CALLS,
            deadline_s=self._settings.call_deadline_s,
        )
        self._opened.callback(gateway.close)
        self.by_channel.add("payment")
        return gateway

    def notifier(self) -> outside.Notifier:
        """By SMTP, or as the others are chosen."""
        if self._settings.mail_service.startswith("smtp"):
            return self.mail()
        notifier: outside.Notifier = self._of("mail_service", http.HttpNotifier, {"none": builtin.NoMail})
        return notifier

    def mail(self) -> "SmtpNotifier":
        """The shop's mail server."""
        settings = self._settings
        from orderwright.infrastructure.gateways.mail.notifier import smtp_notifier

        password = settings.mail_password
        smtp = smtp_notifier(
            settings.mail_service,
            password=password.get_secret_value() if password else "",
            sender=settings.mail_from,
            templates=settings.mail_templates,
            language=settings.mail_language,
            tracking_url=settings.tracking_url,
            tracking_urls=settings.tracking_urls,
            threads=MOST_CALLS,
            deadline_s=settings.call_deadline_s,
        )
        self._opened.callback(smtp.close)
        return smtp

    def rules(self) -> builtin.RiskRules:
        """What a person looks at."""
        settings = self._settings
        return builtin.RiskRules(
            above=settings.risk_above, countries=settings.risk_countries, other_country=settings.risk_other_country
        )

    def _channel(self, name: str, url: str | None) -> ConnectionPool:
        if not url:
            raise Misconfigured(
                f"gateway_url is not set, nor is {name}: the pipeline needs a payment gateway, carrier, mail and risk service"
            )
        channel = ConnectionPool(
            url, threads=MOST_CALLS, deadline_s=self._settings.call_deadline_s, headers=proof(self._settings)
        )
        self._opened.callback(channel.close)
        self.by_channel.add(name.removesuffix("_service"))
        return channel


def proof(settings: Settings) -> dict[str, str] | None:
    """The header by which services that speak our protocol know us."""
    token = settings.service_token
    return {"authorization": f"Bearer {token.get_secret_value()}"} if token else None


def made_by(name: str, path: str) -> Any:  # noqa: ANN401 - a port
    """`package.module:factory`: the shop's own adapter, in Python."""
    module, _, factory = path.partition(":")
    try:
        return getattr(import_module(module), factory)()
    except Exception as error:  # somebody else's program may fail in any way
        raise Misconfigured(f"{name}: {path} cannot be loaded: {type(error).__name__}: {error}") from error
