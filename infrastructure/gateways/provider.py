"""The description of a provider: everything that shared code needs to know about a built-in external service.

Every process imports the descriptions, so a description imports its adapter only inside its functions.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import ExitStack
from datetime import datetime
from math import inf
from typing import TYPE_CHECKING, Any, Literal

from msgspec import Struct

from orderwright.application.ports.incoming_webhooks import WebhookEvent, WebhookSource
from orderwright.application.ports.payment_bindings import PaymentBindings
from orderwright.application.ports.shipping_labels import CarrierShipments
from orderwright.application.settings.startup_settings import Settings
from orderwright.domain.values import Money

if TYPE_CHECKING:
    from pathlib import Path

    from orderwright.application.conformance.payment import PaymentSandbox
    from orderwright.application.ports.alerts import AlertMailer
    from orderwright.application.reconcile.provider_payments import PaymentListing
    from orderwright.domain.reconciliation.exported_payments import ExportedPayment

MAX_CONNECTIONS = 1000  # connections open on demand; the worker limits concurrency

ProductNames = Callable[[Iterable[str]], Mapping[str, str]]
"""Looks up the names of decoded SKUs."""


class AdapterContext(Struct, frozen=True):
    """The inputs of an adapter, which closes with `exit_stack`. A health check passes no stores."""

    settings: Settings
    exit_stack: ExitStack
    bindings: PaymentBindings | None = None
    shipments: CarrierShipments | None = None
    product_names: ProductNames | None = None


class CallLimit(Struct, frozen=True, kw_only=True):
    """The maximum number of concurrent calls, and the longest duration of an operation with its status lookup."""

    threads: int
    timeout_s: float


class MissingSetting(Struct, frozen=True):
    """A required setting without a value, and its valid values. Without `stops_worker`, a worker still starts."""

    name: str
    choices: str
    stops_worker: bool = True


class PaymentFeatures(Struct, frozen=True, kw_only=True):
    """The limits and abilities of a payment provider. The defaults describe a custom payment service.

    - `has_gateway`: whether Orderwright can charge and refund at all.
    - `max_calls`: the most calls that one operation makes, including its status lookup.
    - `key_window_s`: how long the provider remembers an idempotency key.
    - `prepaid_token_prefixes`: the prefixes of tokens for payments already made at the shop's checkout.
    - `reports_state`: whether the adapter can report a payment's state, whatever `sync_payments` says.
    - `lists_events`: whether workers poll `WebhookReader.list_events` for events whose webhooks never arrived.
    - `amount_steps`: returns the smallest increment of each currency for which it exceeds one minor unit.
    - `validate`: raises `CommandRefused` if the provider cannot charge an amount to a payment token.
    - `listing`: builds read access to the account's payments, which works only if `has_credentials`.
    - `read_export`: reads a file from the provider's dashboard, or returns None if the file has another format.
    - `sandbox`: builds the provider's additions to `services check`.
    """

    has_gateway: bool = True
    max_calls: int = 2
    key_window_s: float = inf
    prepaid_token_prefixes: tuple[str, ...] = ()
    reports_state: bool = False
    lists_events: bool = False
    amount_steps: Callable[[], tuple[tuple[str, int], ...]] = tuple
    validate: Callable[[Money, str], object] = lambda _amount, _token: None
    listing: "Callable[[AdapterContext], PaymentListing] | None" = None
    has_credentials: Callable[[Settings], bool] = lambda _settings: True
    read_export: "Callable[[Path], Iterator[ExportedPayment] | None]" = lambda _file: None
    sandbox: "Callable[[AdapterContext], PaymentSandbox | None]" = lambda _context: None


class WebhookReader(Struct, frozen=True):
    """Finds the encoded ID of a stored webhook's order ("" if it has none), and lists the events since a time."""

    find_order: Callable[[WebhookEvent], str]
    list_events: Callable[[datetime], Iterable[tuple[datetime, WebhookEvent]]] | None = None


class ProviderWebhooks(Struct, frozen=True, kw_only=True):
    """The webhooks that a provider sends to /webhooks/NAME. The `service` of each event must be the provider's name.

    - `secret_setting`: the name of the setting that holds the signing secret and enables the endpoint.
    - `source`: builds the signature check and the parser from that secret. It may raise `Misconfigured`.
    - `reader`: is built even if the provider is not selected, because the inbox may still hold its webhooks.
    """

    secret_setting: str
    source: Callable[[str], WebhookSource]
    reader: Callable[[AdapterContext], WebhookReader]


class Provider(Struct, frozen=True, kw_only=True):
    """A built-in provider, which the setting `SERVICE_service` selects by `name`.

    - `is_url_scheme`: whether the setting holds a URL that starts with `name`.
    - `build`: builds the adapter, or raises `Misconfigured`.
    - `missing`: yields the settings that the provider requires and that have no value.
    - `is_live`: whether the settings hold a key that spends real money. It makes no request.
    - `is_simulated`: whether the settings point at a local fake of the provider. It makes no request.
    - `mode`: returns "test", "live" or "" if the provider has no modes. It raises if the provider is unusable.
    - `check`: runs after `mode` in a health check, and returns or raises any further problem.
    - `warning`: runs after `check`, and returns missing permissions that leave the provider usable.
    - `max_concurrency`: the ceiling for adaptive concurrency. Set it only if the adapter uses `ConnectionPool`.
    - `call_limit`: replaces the worker's general limits, for a provider that replies slowly.
    - `keeps_label_keys`: whether a label purchase can be repeated safely at any age, because its key never expires.
    - `alert_mailer`: builds the sender of alerts to staff, for an email provider that can send them.
    """

    name: str
    service: Literal["payment", "carrier", "mail", "risk", "warehouse"]
    is_url_scheme: bool = False
    build: Callable[[AdapterContext], Any]
    missing: Callable[[Settings], Iterable[MissingSetting]] = lambda _settings: ()
    is_live: Callable[[Settings], bool] = lambda _settings: False
    is_simulated: Callable[[Settings], bool] = lambda _settings: False
    mode: Callable[[AdapterContext], str] = lambda _context: ""
    check: Callable[[AdapterContext], str | None] = lambda _context: None
    warning: Callable[[AdapterContext], str] = lambda _context: ""
    max_concurrency: int | None = None
    call_limit: Callable[[Settings], CallLimit] | None = None
    keeps_label_keys: bool = False
    payments: PaymentFeatures = PaymentFeatures()
    webhooks: ProviderWebhooks | None = None
    alert_mailer: "Callable[[AdapterContext], AlertMailer] | None" = None

    def is_selected(self, settings: Settings) -> bool:
        """Return whether the setting of this provider's service names it."""
        choice = str(getattr(settings, f"{self.service}_service"))
        return (choice.startswith(self.name) and "://" in choice) if self.is_url_scheme else choice == self.name
