"""The startup settings, grouped by subject, with their defaults and limits. `loader.py` reads their values."""

import re
from contextlib import suppress
from datetime import UTC, tzinfo
from pathlib import Path
from typing import Annotated, Literal
from zoneinfo import ZoneInfo

from pydantic import AfterValidator, BaseModel, BeforeValidator, ConfigDict, Field, PrivateAttr, SecretStr, TypeAdapter

from orderwright.application.pipeline.settings.durations import IN_DAYS, IN_SECONDS
from orderwright.application.pipeline.settings.shipping_settings import (
    FACTORY,
    URL,
    Centimeters,
    Country,
    Grams,
    Identifier,
    Products,
    SenderSettings,
    WarehouseService,
    WarehouseSettings,
    token_setting,
)
from orderwright.application.pipeline.settings.shop_settings import ShopName, ShopSettings, validate_prefixes
from orderwright.domain.countries import COUNTRIES
from orderwright.domain.errors import Misconfigured
from orderwright.domain.order.events import OptionalEmail
from orderwright.domain.process.core.jobs import Step
from orderwright.domain.process.steps.definitions import DEPENDENCY

PARCEL_OVERDUE_AFTER_S = 14 * 86_400.0
PROVIDER_NAME = r"[a-z0-9]{1,40}"
DEMO_LOCK_FILE = "demo.lock"
"""The file that marks a `data_dir` whose contents `orderwright demo` may delete."""
DEV_LOCK_FILE = "dev.lock"
"""The file in `data_dir` that `orderwright dev` locks while it runs, and leaves behind."""

Seconds = Annotated[float, Field(ge=1e-6, le=10_000_000), IN_SECONDS]
"""A duration. Less than a microsecond would round to zero."""
CallSeconds = Annotated[float, Field(ge=0.001, le=10_000_000), IN_SECONDS]
"""A call timeout. No service responds in less than a millisecond."""
LivenessSeconds = Annotated[float, Field(ge=0.05, le=10_000_000), IN_SECONDS]
"""A liveness timeout. Below the minimum, even healthy processes would be presumed dead."""
Count = Annotated[int, Field(ge=1, le=100_000)]
Fraction = Annotated[float, Field(gt=0, le=1)]
Attempts = Annotated[int, Field(ge=1, le=100)]
LegalLink = Literal["imprint", "privacy", "terms", "returns", "contact"]
_LinkUrl = Annotated[str, Field(pattern=r"^(https?://|mailto:)[^\s<>\"]+$")]
_MAIL = r"smtps?(\+insecure)?://\S+"
_PAYMENT_URL = r"https?://[\w.:\[\]-]+([/?#]([^\s{}]|\{(order|amount|currency)\})*)?"


def _validate_retry_target(name: str) -> str:
    targets = sorted({*DEPENDENCY.values(), *Step})
    if name not in targets:
        raise ValueError(f"unknown service or step; use one of {', '.join(targets)}")
    return name


def _validate_time_zone(name: str) -> str:
    with suppress(KeyError, ValueError, OSError):
        if name == "UTC" or ZoneInfo(name).key != "localtime":  # `localtime` differs between hosts
            return name
    raise ValueError(f"unknown time zone {name[:40]!a}; use an IANA name such as Europe/Berlin (requires tzdata)")


def parse_metrics_address(address: str) -> tuple[str, range]:
    """Return the host and the ports of `[HOST:]PORT[-PORT]`. Raises `ValueError`."""
    match = re.fullmatch(r"(?:([\w.-]+|\[[0-9a-fA-F:.]+\]):)?(\d{1,5})(?:-(\d{1,5}))?", address, re.ASCII)
    if match and (ports := range(int(match[2]), int(match[3] or match[2]) + 1)) and ports[-1] <= 65_535:
        return match[1] or "127.0.0.1", ports
    raise ValueError(f"{address[:60]!a} is invalid; use a host and a port or port range, such as 127.0.0.1:9461-9480")


def _validate_metrics_address(address: object) -> str:
    if address != "":
        parse_metrics_address(str(address))
    return str(address)


def _parse_flag_or_countries(value: object) -> bool | tuple[str, ...]:
    """Parse a boolean or country codes. The text `NO` is a boolean, so Norway alone is `NO,`."""
    with suppress(ValueError):
        return TypeAdapter(bool).validate_python(value)
    codes = value.replace(",", " ").split() if isinstance(value, str) else value
    if isinstance(codes, list | tuple):
        if unknown := [str(code) for code in codes if str(code) not in COUNTRIES]:
            raise ValueError(f"{unknown[0][:20]!a} is not true, false or an uppercase country code, such as DE")
        return tuple(codes)
    raise ValueError("must be true, false or a list of country codes")


def _validate_warehouse_ids(warehouses: tuple[WarehouseSettings, ...]) -> tuple[WarehouseSettings, ...]:
    """Refuse a repeated ID if the entries could disagree."""
    ids = [token_setting(warehouse.id) for warehouse in warehouses]
    for warehouse in warehouses:
        if (warehouse.service or not warehouse.track_stock) and ids.count(token_setting(warehouse.id)) > 1:
            raise ValueError(f"warehouse {warehouse.id} is listed twice, or has a nearly identical ID; keep one")
    return warehouses


class RetrySettings(BaseModel):
    """Overrides of the default retry policy for one external service or step."""

    model_config = ConfigDict(frozen=True, extra="forbid", defer_build=True)

    attempts: Attempts | None = None
    backoff_s: Seconds | None = None
    backoff_cap_s: Seconds | None = None
    give_up_after_s: Seconds | None = None


RETRIES = {
    # The empty set marks these values as defaults, because an `attempts` that the operator sets is a strict limit.
    "payment": RetrySettings.model_construct(set(), attempts=20, backoff_cap_s=300.0),
    "mail": RetrySettings(give_up_after_s=6 * 3_600.0),
}


class Settings(BaseModel):
    """Immutable startup settings. Secrets are masked in all output."""

    model_config = ConfigDict(frozen=True, extra="forbid", hide_input_in_errors=True)

    # --- database ---

    database_url: SecretStr | None = Field(
        None,
        description="URL of PostgreSQL 14 or newer; if unset, an embedded server runs in data_dir (requires the "
        "`embedded` extra)",
    )
    database_connections: Count | None = Field(
        None, description="maximum connections that one process opens to the database; if unset, each role has its own"
    )
    accept_data_loss: bool = Field(
        False,  # noqa: FBT003 - the default value
        description="allow a PostgreSQL server that can lose commits in a crash (fsync, synchronous_commit or "
        "full_page_writes off)",
    )
    durable_storage: bool = Field(
        False,  # noqa: FBT003 - the default value
        description="set if the database's storage keeps commits without fsync and full_page_writes, as on Neon",
    )
    direct_url: SecretStr | None = Field(
        None,
        description="database URL that bypasses the connection pooler; used for migrations, liveness locks, "
        "rebuilds and queues",
    )
    outbox_url: SecretStr | None = Field(
        None,
        description="URL of your application's PostgreSQL database; Orderwright reads orders from its outbox table",
    )
    replica_url: SecretStr | None = Field(
        None, description="one or more streaming replicas, used for lists and read model queries"
    )
    replica_lag_s: Seconds = Field(10.0, description="maximum replication lag at which a replica is still used")
    replica_wait_s: Seconds = Field(5.0, description="how long to wait for a replica to reach --min-position")

    # --- message broker ---

    broker_url: SecretStr = Field(
        SecretStr("pgmq://"),
        description="message broker: pgmq:// (the same database), amqp:// or amqps:// (separate nodes with `;`), "
        "or memory:// (single process)",
    )
    private_hosts: tuple[str, ...] = Field(
        (), description="database, broker and etcd hosts that need no TLS although their addresses are public"
    )
    broker_ca: Path | None = Field(None, description="CA certificates for amqps://; defaults to the system trust store")
    broker_cert: Path | None = Field(None, description="client certificate for amqps://")
    broker_key: Path | None = Field(None, description="private key of broker_cert")
    message_keys_file: Path | None = Field(
        None,
        description="file of message signing keys, one ID and secret per line; messages are signed with the "
        "first key and verified with any key",
    )
    visibility_timeout_s: Annotated[int, Field(ge=1, le=3600), IN_SECONDS] = Field(
        30, description="time before an unacknowledged message is redelivered (pgmq:// only)"
    )

    # --- coordination ---

    coordination_url: str | None = Field(
        None,
        description="store for leases and live settings: etcd://host:port,host:port or etcds://...; defaults to "
        "PostgreSQL",
    )
    etcd_prefix: Annotated[str, Field(pattern=r"^[A-Za-z0-9][A-Za-z0-9_.-]{0,63}$")] = Field(
        "orderwright", description="prefix of all etcd keys; use a different one for each database"
    )
    etcd_ca: Path | None = Field(None, description="CA certificates (PEM) for verifying etcd servers")
    etcd_cert: Path | None = Field(None, description="client certificate (PEM) for etcd")
    etcd_key: Path | None = Field(None, description="private key (PEM) of etcd_cert")
    etcd_user: str | None = Field(None, description="user name for etcd authentication")
    etcd_password: SecretStr | None = Field(None, description="password of etcd_user")

    # --- encryption and erasure ---

    master_key: SecretStr | None = Field(
        None,
        description="key that wraps the encryption keys for personal data, at least 32 characters; required, except "
        "with the embedded database or `orderwright dev`",
    )
    previous_master_key: SecretStr | None = Field(
        None, description="the old master key during rotation, until `orderwright customers rewrap` has finished"
    )
    keys_url: SecretStr | None = Field(
        None, description="database URL with a separate login for customer encryption keys; defaults to database_url"
    )
    erasure_log_file: Path | None = Field(
        None,
        description="log of erased customers; keep it with the master key; defaults to a file in data_dir; with "
        "database_url, the path must be absolute",
    )

    # --- all external services ---

    gateway_url: str | None = Field(
        None, description="default base URL of external services; see `orderwright simulator`"
    )
    allow_simulated: tuple[Literal["payment", "carrier", "warehouse"], ...] = Field(
        (),
        description="services that may be simulated or in test mode on a live database, or together with a live "
        "service, a shop or a mail server outside loopback: payment, carrier, warehouse",
    )
    service_token: SecretStr | None = Field(
        None, description="bearer token sent to services that implement the Orderwright HTTP protocol"
    )
    gateway_key_window_s: Seconds = Field(
        86_400.0,
        description="how long external services retain idempotency keys; requests are not resent after 90% of this"
        " time",
    )
    call_deadline_s: CallSeconds = Field(5.0, description="total timeout of one call to an external service")
    call_threads: Annotated[int, Field(ge=0, le=1000)] = Field(
        16,
        description="maximum concurrent calls from one worker to each external service; if unset, the worker adjusts "
        "the limit automatically, starting at the default; 0 makes one call at a time in the worker's own thread",
    )

    # --- payments ---

    payment_service: Annotated[str, Field(pattern=rf"^(stripe|none|{URL}|{FACTORY})?$")] = Field(
        "",
        description="payment provider: stripe, none (the shop takes every payment), https://... or "
        "package.module:factory; defaults to gateway_url",
    )
    repaid_by: Literal["staff", "storefront"] = Field(
        "staff", description="who repays money that is owed outside the gateway; each new order records the value"
    )
    one_capture: bool = Field(
        False,  # noqa: FBT003 - the default value
        description="set if the gateway allows only one capture per authorization; each parcel is then authorized "
        "separately",
    )
    sync_payments: bool = Field(
        False,  # noqa: FBT003 - the default value
        description="set if a custom payment service can report a payment's state; always on for Stripe",
    )
    unpaid_remainder: Literal["ask", "cancel"] = Field(
        "ask",
        description="how to handle unshipped items when the payment method cannot be authorized again: ask (the "
        "customer for another method) or cancel",
    )
    payment_poll_interval_s: Annotated[float, Field(ge=1, le=900), IN_SECONDS] = Field(
        60.0,
        description="how often workers poll the payment provider's events; at least 600 after an hour without an event",
    )
    payment_url: Annotated[str, Field(pattern=rf"^({_PAYMENT_URL})?$")] = Field(
        "",
        description="the shop's page on which a customer pays after a declined payment, such as "
        "https://shop.example/pay/{order}; it may also contain {amount} and {currency}",
    )
    payment_update_timeout_s: Seconds = Field(
        3 * 86_400.0, description="how long a customer has to update a declined payment method or to make a transfer"
    )

    # --- Stripe ---

    providers: dict[Annotated[str, Field(pattern=f"^{PROVIDER_NAME}$")], dict[str, SecretStr]] = Field(
        {}, description="options and secrets of custom providers, as a table for each provider's name"
    )
    stripe_secret_key: SecretStr | None = Field(None, description="Stripe API key (sk_... or rk_...)")
    stripe_webhook_secret: SecretStr | None = Field(
        None,
        description="Stripe webhook signing secrets (whsec_...), separated by spaces",
    )
    stripe_multicapture: bool = Field(
        default=False,
        description="request multicapture for saved cards, which needs Stripe's interchange-plus pricing",
    )
    stripe_url: str = Field("https://api.stripe.com", description="base URL of the Stripe API")

    # --- fraud check ---

    risk_service: Annotated[str, Field(pattern=rf"^(none|rules|{URL}|{FACTORY})?$")] = Field(
        "",
        description="fraud check: none, rules (the risk_* settings), https://... or package.module:factory; "
        "defaults to gateway_url",
    )
    risk_above: Annotated[int, Field(ge=0)] | None = Field(
        None, description="with risk_service=rules, hold orders above this total (in minor units) for review"
    )
    risk_countries: tuple[Country, ...] = Field(
        (), description="with risk_service=rules, hold orders to these countries for review"
    )
    risk_other_country: bool = Field(
        False,  # noqa: FBT003 - the default value
        description="with risk_service=rules, hold orders whose billing and shipping countries differ",
    )

    # --- warehouses and stock ---

    warehouses: Annotated[tuple[WarehouseSettings, ...], AfterValidator(_validate_warehouse_ids)] = Field(
        (WarehouseSettings(id="MAIN"),),
        min_length=1,
        description="warehouses to ship from, in order of preference, each with id and optionally countries, service, "
        "service_token, buys_labels, reports_times, track_stock and skus",
    )
    warehouse_service: WarehouseService = Field(
        "",
        description="warehouse integration: manual (`orderwright parcels`), https://... or package.module:factory;"
        " if unset, parcels are handed directly to the carrier; a warehouse can name its own `service`",
    )
    pick_within_s: Seconds = Field(2 * 86_400.0, description="how long a warehouse may take to ship a parcel")
    backorder_wait_s: Seconds = Field(30 * 86_400.0, description="how long a backorder waits for stock")
    backorder_recheck_s: Seconds = Field(
        3_600.0, description="interval at which allocation is retried for backorders even if no stock arrives"
    )
    consolidation_window_s: Annotated[float, Field(ge=0, le=86_400), IN_SECONDS] = Field(
        0.0, description="how long a backordered order waits for more goods after a single SKU is received for it"
    )

    # --- labels and tracking ---

    carrier_service: Annotated[str, Field(pattern=rf"^(easypost|manual|{URL}|{FACTORY})?$")] = Field(
        "",
        description="label provider: easypost, manual, https://... or package.module:factory; defaults to gateway_url",
    )
    ship_from: dict[Identifier, SenderSettings] = Field(
        {}, description="address for labels, packing slips, returns and pickups, by warehouse ID"
    )
    products: Products = Field(
        {},
        description="by SKU: a name that overrides the latest one from orders, weight_g, hs_code, origin_country, "
        "manufacturer_product_id and made_by_shop for labels, and barcode for packing and customs; the SKU * gives "
        "the defaults for labels",
    )
    packaging_weight_g: Grams = Field(0, description="weight of the packaging in grams, added to each parcel's weight")
    parcel_size_cm: tuple[Centimeters, Centimeters, Centimeters] | None = Field(
        None, description="default length, width and height of a parcel"
    )
    label_retention_days: Annotated[int, Field(ge=1, le=3650), IN_DAYS] = Field(
        90, description="how long label files are kept"
    )
    tracking_url: str = Field(
        "",
        description="tracking URL template for all parcels, e.g. https://carrier.example/?id={tracking}; defaults "
        "to the carrier's page",
    )
    tracking_urls: dict[str, str] = Field(
        {},
        description="tracking URL templates by carrier, separated by spaces, e.g. acme=https://acme.example/{tracking}",
    )
    assume_delivered_after_s: Seconds = Field(
        14 * 86_400.0,
        description="time after which an untracked parcel without cash to collect is assumed delivered",
    )
    parcel_overdue_after_s: Seconds = Field(
        PARCEL_OVERDUE_AFTER_S, description="how long a parcel may be in transit before it needs attention"
    )

    # --- EasyPost ---

    easypost_api_key: SecretStr | None = Field(None, description="EasyPost API key (EZTK... or EZAK...)")
    easypost_webhook_secret: SecretStr | None = Field(None, description="EasyPost webhook signing secret")
    easypost_url: str = Field("https://api.easypost.com", description="base URL of the EasyPost API")
    easypost_standard_rates: tuple[str, ...] = Field(
        (),
        description="shipping rates allowed for standard orders, each as Carrier or Carrier:Service; defaults to all",
    )
    easypost_express_rates: tuple[str, ...] = Field(
        (), description="shipping rates allowed for express orders; defaults to all that arrive within two days"
    )
    easypost_max_price: Annotated[int, Field(ge=1, le=10**12)] | None = Field(
        None,
        description="highest price of a label, in minor units of the rate's currency; the default depends on the "
        "currency and the value of the goods",
    )
    easypost_rate_wait_s: Annotated[float, Field(ge=0, le=86_400), IN_SECONDS] = Field(
        3600.0, description="how long a label without an acceptable rate waits for a carrier that may still quote"
    )
    easypost_label_size: Annotated[str, Field(pattern=r"^([0-9.]{1,5}[xX][0-9.]{1,5})?$")] = Field(
        "4x6", description="size of outbound labels in inches; empty for the carrier's default"
    )
    easypost_label_format: Literal["PNG", "PDF", "ZPL"] = Field("PNG", description="file format of labels")
    easypost_duties_paid: Annotated[bool | tuple[Country, ...], BeforeValidator(_parse_flag_or_countries)] = Field(
        default=False,
        description="buy outbound labels with customs data as duty-paid (DDP), so that you pay the import duties; "
        "true for all destinations, or a list of country codes",
    )
    easypost_timeout_s: CallSeconds = Field(30.0, description="timeout of one request to EasyPost")
    easypost_poll_s: Seconds = Field(
        300.0,
        description="interval between EasyPost tracking requests for a parcel; the interval is 12 times as long "
        "after the carrier's first scan. Unless you set it, the interval grows while nothing changes",
    )

    # --- returns ---

    return_window_days: Annotated[int, Field(ge=0, le=36_500), IN_DAYS] = Field(
        30, description="days after delivery in which goods can be returned"
    )
    auto_approve_returns: bool = Field(
        default=False, description="approve routine return requests from the customer's page without staff"
    )
    refund_shipping_on_full_return: bool = Field(
        default=False, description="in the dashboard, preselect the refund of shipping when all goods are returned"
    )

    # --- email ---

    mail_service: Annotated[str, Field(pattern=rf"^(none|{_MAIL}|{URL}|{FACTORY})?$")] = Field(
        "",
        description="email provider: smtps://user@host, none, https://... or package.module:factory; defaults to "
        "gateway_url",
    )
    mail_password: SecretStr | None = Field(None, description="SMTP password of the user in mail_service")
    mail_timeout_s: CallSeconds = Field(60.0, description="total timeout for sending one email over SMTP")
    mail_connections: Count = Field(2, description="maximum concurrent SMTP connections per worker")
    mail_from: str = Field("", description="sender of emails, e.g. Tea & Co. <orders@shop.example>")
    mail_language: Annotated[str, Field(pattern=r"^[a-z]{2,3}([_-][A-Za-z0-9]+)*$")] = Field(
        "en", description="language of emails, the customer's page and packing slips if the order has none"
    )
    mail_templates: Path | None = Field(None, description="directory of custom email templates")
    optional_emails: tuple[OptionalEmail, ...] = Field(
        (),
        description="optional customer emails to send in addition to the standard ones: placed, delayed, "
        "return_requested, and amount_changed (also after the email about an edit or a cancellation)",
    )
    amount_emails: bool = Field(
        default=True, description="email the customer when a refund or a partial payment changes the amount to pay"
    )

    # --- the customer's page ---

    customer_url: Annotated[str, Field(pattern=r"^(https?://[\w.:\[\]-]+(/[\w.~/-]*)?)?$")] = Field(
        "", description="public URL of `orderwright web --serve customer`; if set, emails link to the order's page"
    )
    customer_link_keys: SecretStr | None = Field(
        None,
        description="keys for links to the customer's page, separated by spaces, each at least 32 characters; links "
        "are signed with the first key and verified with any key",
    )
    customer_link_days: Annotated[int, Field(ge=1, le=3650), IN_DAYS] = Field(
        90, description="days after an order, its returns and its refunds end until its link expires"
    )
    customer_cancellation: bool = Field(
        False,  # noqa: FBT003 - the default value
        description="let customers cancel an order on its page until a parcel is packed or shipped",
    )
    customer_return_labels: bool = Field(
        True,  # noqa: FBT003 - the default value
        description="buy a prepaid label when a return from the customer's page is approved",
    )
    customer_shop_name: str = Field("", description="shop name that customers see; defaults to the name in mail_from")
    customer_logo: Path | None = Field(None, description="logo that customers see: a PNG, JPEG, WebP or SVG file")
    customer_color: Annotated[str, Field(pattern=r"^#[0-9a-fA-F]{6}$")] = Field(
        "#1f4e79", description="accent color of the customer's page and of emails"
    )
    customer_footer: Annotated[str, Field(max_length=2000)] = Field(
        "", description="plain text below every email, page and packing slip, such as the company's details"
    )
    customer_legal_links: dict[LegalLink, _LinkUrl] = Field(
        {}, description="URLs for the footer: imprint, privacy, terms, returns and contact; each may contain {language}"
    )
    customer_translations: Path | None = Field(
        None, description="directory of gettext catalogs, such as it.po, that add a language or replace single texts"
    )
    customer_templates: Path | None = Field(
        None, description="directory of custom files for the customer's page and the packing slip"
    )
    customer_rate_limit: int = Field(
        120, ge=1, description="requests per minute to the customer's page, for each client address and web process"
    )

    # --- the shop and its platforms ---

    time_zone: Annotated[str, AfterValidator(_validate_time_zone)] = Field(
        "UTC", description="the shop's time zone, e.g. Europe/Berlin; applies to dates and times without a UTC offset"
    )
    shops: Annotated[dict[ShopName, ShopSettings], AfterValidator(validate_prefixes)] = Field(
        {}, description="connected WooCommerce and Shopify shops by name, each with platform, url and credentials"
    )

    # --- the shop's own code ---

    hold_rule: Annotated[str, Field(pattern=f"^({FACTORY})?$")] = Field(
        "", description="function that can put an order on hold, as module:function"
    )
    warehouse_rule: Annotated[str, Field(pattern=f"^({FACTORY})?$")] = Field(
        "", description="function that ranks the warehouses for an order, as module:function"
    )
    custom_steps: tuple[Annotated[str, Field(pattern=f"^{FACTORY}$")], ...] = Field(
        (), description="your own steps, each a CustomStep as module:name"
    )
    projections: tuple[Annotated[str, Field(pattern=f"^{FACTORY}$")], ...] = Field(
        (), description="custom projections, each as module:Class"
    )

    # --- outgoing webhooks ---

    webhook_allowed_networks: str = Field(
        "", description="private addresses or networks that outgoing webhooks may be sent to, separated by spaces"
    )
    webhook_attempts: int = Field(155, ge=1, description="failed attempts before an outgoing webhook is dead-lettered")

    # --- dashboard and HTTP API ---

    api_url: Annotated[str, Field(pattern=r"^(https?://[^\s@]+)?$")] = Field(
        "", description="URL of the HTTP API; if set, Client.connect() uses it instead of the database"
    )
    api_token: SecretStr | None = Field(None, description="token that Client.connect() sends to the HTTP API")
    api_rate_limit: int = Field(
        200, ge=1, description="API reads per second, and as many POST requests, for each token and web process"
    )
    show_personal_data: bool = Field(
        default=False,
        description="show names, addresses and notes in the dashboard without a click, to the roles that may see them",
    )
    web_user_header: Annotated[str, Field(pattern=r"^([A-Za-z][A-Za-z0-9-]{0,63})?$")] = Field(
        "", description="header in which an authenticating proxy passes the dashboard user, e.g. X-Remote-User"
    )
    web_proxy: Annotated[str, Field(pattern=r"^[0-9a-fA-F.:/]+$")] = Field(
        "127.0.0.1", description="proxy address or network that is trusted to set web_user_header and X-Forwarded-For"
    )

    # --- processes ---

    data_dir: Path = Field(
        Path(".orderwright"), description="directory for the embedded database and other local state"
    )
    runtime_dir: Path | None = Field(
        None,
        description="per-process directory for the heartbeat that `orderwright health` reads; if unset, no "
        "heartbeat is written",
    )
    batch: Count = Field(200, description="maximum number of orders that a worker saves in one database write")
    in_flight: Count = Field(1000, description="maximum number of jobs that a worker has in progress at once")
    lease_s: LivenessSeconds = Field(
        10.0, description="time before an unresponsive worker's jobs are given to other workers"
    )
    sweep_s: Seconds = Field(
        2.0, description="interval at which a worker polls the database for due jobs that the broker did not announce"
    )
    grace_s: Seconds = Field(25.0, description="graceful shutdown timeout")
    stuck_s: LivenessSeconds = Field(120.0, description="a worker exits after making no progress for this long")

    # --- retries ---

    attempts: Attempts = Field(8, description="maximum attempts before a job becomes a dead letter")
    backoff_s: Seconds = Field(0.5, description="base retry delay; doubles with each attempt, with full jitter")
    backoff_cap_s: Seconds = Field(60.0, description="maximum retry delay")
    give_up_after_s: Seconds = Field(86_400.0, description="stop retrying a job this long after its first failure")
    retries: dict[Annotated[str, AfterValidator(_validate_retry_target)], RetrySettings] = Field(
        RETRIES,
        description="retry overrides by service or step, e.g. payment:attempts=20,backoff_cap_s=300;mail:attempts=5",
    )
    retry_share: Annotated[float, Field(ge=0, le=1)] = Field(
        0.1,
        description="retry budget: fraction of calls to a service that may be retries; further retries are delayed"
        " without using up attempts",
    )

    # --- circuit breakers ---

    breaker_failure_rate: Fraction = Field(0.5, description="failure rate that opens the circuit breaker")
    breaker_minimum_calls: Count = Field(
        20, description="minimum calls in the window before the circuit breaker can open"
    )
    breaker_window_s: Seconds = Field(
        30.0, description="length of the circuit breaker's sliding window (at most the last 100 calls)"
    )
    breaker_slow_call_s: Seconds = Field(
        4.0, description="duration at which a call counts as slow, if this or breaker_slow_rate is set"
    )
    breaker_slow_rate: Fraction = Field(0.8, description="fraction of slow calls that opens the circuit breaker")
    breaker_open_s: Seconds = Field(
        2.0, description="initial delay before an open circuit breaker allows trial calls; grows with each failure"
    )
    breaker_open_cap_s: Seconds = Field(
        15.0, description="maximum delay before an open circuit breaker allows trial calls"
    )
    breaker_probes: Annotated[int, Field(ge=1, le=100)] = Field(
        3, description="concurrent trial calls that a half-open circuit breaker allows across all workers"
    )
    breaker_release_factor: Annotated[float, Field(ge=0.1, le=100)] = Field(
        1.25, description="rate at which waiting jobs start after a service outage, as a multiple of the normal rate"
    )
    breaker_release_floor: Annotated[float, Field(ge=0.1, le=100_000)] = Field(
        2.0, description="minimum number of waiting jobs to start per second after a service outage"
    )

    # --- logs, metrics, traces and alerts ---

    log_format: Literal["auto", "pretty", "json"] = Field(
        "auto", description="log format; auto selects pretty on a terminal and json otherwise"
    )
    log_level: Literal["debug", "info", "warning", "error"] = "info"
    # Not `metrics_port`: Kubernetes sets ORDERWRIGHT_METRICS_PORT if a Service is named orderwright-metrics.
    metrics_address: Annotated[str, BeforeValidator(_validate_metrics_address)] = Field(
        "",
        description="where each process serves Prometheus metrics, e.g. 127.0.0.1:9461-9480; it uses the first free "
        "port of a range",
    )
    otlp_endpoint: Annotated[str, Field(pattern=r"^(https?://[^\s@]+)?$")] = Field(
        "", description="base URL of the OTLP/HTTP collector that receives traces (requires the `otel` extra)"
    )
    alert_mail: str = Field("", description="recipient of the alert emails from `orderwright alerts`")
    alert_hour: Annotated[int, Field(ge=0, le=23)] = Field(
        7, description="hour (UTC) at which the daily summary is sent to alert_mail"
    )

    _file: Path | None = PrivateAttr(None)

    def record_file(self, path: Path) -> None:
        """Remember the settings file that the loader has read."""
        self._file = path

    # --- derived values ---

    @property
    def file(self) -> Path | None:
        """The absolute path of the settings file, or None if the loader found none."""
        return self._file

    @property
    def zone(self) -> tzinfo:
        """The time zone named by `time_zone`. UTC needs no time zone database."""
        return UTC if self.time_zone == "UTC" else ZoneInfo(self.time_zone)

    @property
    def warehouse_services(self) -> set[str]:
        """The values of `warehouse_service` that apply to at least one warehouse."""
        return {warehouse.service or self.warehouse_service for warehouse in self.warehouses}

    def of_warehouse(self, warehouse_id: str) -> "Settings":
        """Return a copy in which the warehouse's own service and token are the defaults. Raises `Misconfigured`."""
        for warehouse in self.warehouses:
            if warehouse.id == warehouse_id:
                own = {"warehouse_service": warehouse.service, "service_token": warehouse.service_token}
                return self.model_copy(update={"warehouses": (warehouse,), **(own if warehouse.service else {})})
        known = ", ".join(warehouse.id for warehouse in self.warehouses)
        raise Misconfigured(f"{warehouse_id[:40]!a} is not in the `warehouses` setting; use one of {known}")
