"""One frozen model of everything that a process is told at its start; nothing else reads the environment.

Precedence: flags > environment > `orderwright.toml` > defaults. `load` also tells the origin of every value, for
`orderwright config show --origin`. An unknown key is an error that names the nearest known one. A secret may lie in a file instead:
`ORDERWRIGHT_<NAME>_FILE`, or `<name>_file` in `orderwright.toml`.
"""

import os
import tomllib
from collections.abc import Mapping
from difflib import get_close_matches
from pathlib import Path
from typing import Annotated, Any, Literal, get_args

from pydantic import AfterValidator, BaseModel, ConfigDict, Field, SecretStr, ValidationError

from orderwright.application.support.secret_files import FileText
from orderwright.application.support.text_files import UnreadableTextError, read_text
from orderwright.domain.errors import Misconfigured
from orderwright.domain.order.events import MoreLetters
from orderwright.domain.process.runs import Step
from orderwright.domain.process.steps.definitions import DEPENDENCY

PREFIX = "ORDERWRIGHT_"
FILE = "orderwright.toml"
_ALIASES = {"DATABASE_URL": "database_url", "DATABASE_URL_FILE": "database_url_file"}

Seconds = Annotated[float, Field(ge=1e-6, le=10_000_000)]
"""Less than a microsecond would be counted as nothing."""
CallSeconds = Annotated[float, Field(ge=0.001, le=10_000_000)]
"""No answer of a service comes sooner."""
LifeSeconds = Annotated[float, Field(ge=0.05, le=10_000_000)]
"""A process that has to show sooner that it is alive is taken for dead, however well it works."""
Count = Annotated[int, Field(ge=1, le=100_000)]
Share = Annotated[float, Field(gt=0, le=1)]
Attempts = Annotated[int, Field(ge=1, le=100)]
Country = Annotated[str, Field(pattern=r"^[A-Z]{2}$")]
_URL = r"https?(\+insecure)?://\S+"
_MAIL = r"smtps?(\+insecure)?://\S+"
_FACTORY = r"[A-Za-z_][\w.]*:[A-Za-z_]\w*"
Identifier = Annotated[str, Field(pattern=r"^[A-Za-z0-9][A-Za-z0-9_.]{0,31}$")]


def _retried(name: str) -> str:
    known = sorted({*DEPENDENCY.values(), *Step})
    if name not in known:
        raise ValueError(f"there is nothing of that name to retry; there are {', '.join(known)}")
    return name


class WarehouseSettings(BaseModel):
    """A place that sends parcels; it is first choice for its countries."""

    model_config = ConfigDict(frozen=True, extra="forbid")

    id: Identifier
    countries: tuple[Country, ...] = ()


class RetrySettings(BaseModel):
    """How a dependency or a step is retried, where that differs from the common rule."""

    model_config = ConfigDict(frozen=True, extra="forbid")

    attempts: Attempts | None = None
    backoff_s: Seconds | None = None
    backoff_cap_s: Seconds | None = None
    give_up_after_s: Seconds | None = None


RETRIES = {
    "payment": RetrySettings(attempts=20, backoff_cap_s=300.0),
    "mail": RetrySettings(give_up_after_s=6 * 3_600.0),
}


class Settings(BaseModel):
    """Process settings. Secrets are masked wherever they are shown."""

    model_config = ConfigDict(frozen=True, extra="forbid", hide_input_in_errors=True)

    database_url: SecretStr | None = Field(
        None, description="PostgreSQL 14 or newer; none: an own server in data_dir (extra `embedded`)"
    )
    accept_data_loss: bool = Field(
        False,  # noqa: FBT003 - a default
        description="write orders also to a server that may forget them in a crash (fsync, synchronous_commit or full_page_writes off)",
    )
    direct_url: SecretStr | None = Field(
        None, description="the same database past a connection pooler; for migrations, beacons, rebuilds and queues"
    )
    replica_url: SecretStr | None = Field(
        None, description="a streaming replica, or several: lists and read models are read there while it keeps up"
    )
    replica_lag_s: Seconds = Field(10.0, description="a replica that is further behind is not asked")
    replica_wait_s: Seconds = Field(5.0, description="how long to wait there for what is to be seen (--at-least)")
    broker_url: SecretStr = Field(
        SecretStr("pgmq://"),
        description="pgmq:// (the same database), amqp://, amqps:// (several nodes with `;`), memory:// (one process)",
    )
    broker_ca: Path | None = Field(
        None, description="amqps://: who signs the brokers' certificates; none: the system's"
    )
    broker_cert: Path | None = Field(None, description="amqps://: our own certificate, where brokers ask for it")
    broker_key: Path | None = Field(None, description="amqps://: the key of that certificate")
    message_keys_file: Path | None = Field(
        None, description="keys that sign messages: id and secret a line, the first signs, all are taken"
    )
    coordination_url: str | None = Field(
        None,
        description="where leases and live settings are: etcd://host:port,host:port or etcds://...; none: Postgres",
    )
    etcd_prefix: Annotated[str, Field(pattern=r"^[A-Za-z0-9][A-Za-z0-9_.-]{0,63}$")] = Field(
        "orderwright", description="first part of all keys in etcd; one for each database"
    )
    etcd_ca: Path | None = Field(None, description="certificates (PEM) that etcd's servers are verified by")
    etcd_cert: Path | None = Field(None, description="our certificate (PEM) for etcd")
    etcd_key: Path | None = Field(None, description="the key (PEM) of that certificate")
    etcd_user: str | None = Field(None, description="etcd's user, where it asks for one")
    etcd_password: SecretStr | None = Field(None, description="the password of that user")
    master_key: SecretStr | None = Field(
        None,
        description="wraps the keys that seal personal data: 32 characters or more; none: a key that everybody knows",
    )
    former_master_key: SecretStr | None = Field(
        None, description="the one before, until `orderwright customers rewrap` has wrapped all keys anew"
    )
    keys_url: SecretStr | None = Field(
        None, description="the same database with a login of its own for the keys of people; none: database_url"
    )
    forgotten_file: Path | None = Field(
        None, description="the list of customers who were forgotten, to be kept with the master key; none: in data_dir"
    )
    gateway_url: str | None = Field(None, description="the outside world's base URL; see `orderwright simulator`")
    payment_service: Annotated[str, Field(pattern=rf"^(stripe|{_URL}|{_FACTORY})?$")] = Field(
        "", description="who takes the money: stripe, https://... or package.module:factory; none: gateway_url"
    )
    stripe_secret_key: SecretStr | None = Field(None, description="payment_service=stripe: sk_... or rk_...")
    stripe_webhook_secret: SecretStr | None = Field(
        None,
        description="payment_service=stripe: signs its events, whsec_...; several with blanks between (docs/how-to/webhooks.md)",
    )
    stripe_url: str = Field("https://api.stripe.com", description="payment_service=stripe: where it is")
    carrier_service: Annotated[str, Field(pattern=rf"^(manual|{_URL}|{_FACTORY})?$")] = Field(
        "", description="who sells labels: manual (people), https://... or package.module:factory; none: gateway_url"
    )
    mail_service: Annotated[str, Field(pattern=rf"^(none|{_MAIL}|{_URL}|{_FACTORY})?$")] = Field(
        "",
        description="who writes to customers: smtps://user@host, none, https://... or package.module:factory; none set: gateway_url",
    )
    mail_password: SecretStr | None = Field(None, description="of the user in mail_service")
    mail_from: str = Field("", description="name and address of the shop: Tea & Co. <orders@shop.example>")
    mail_language: Annotated[str, Field(pattern=r"^[a-z]{2,3}([_-][A-Za-z0-9]+)*$")] = Field(
        "en", description="of letters to customers whose order names no language"
    )
    letters: tuple[MoreLetters, ...] = Field(
        (), description="to customers, beside those that go out anyway: placed, delayed"
    )
    mail_templates: Path | None = Field(None, description="a folder with letters of your own (docs/how-to/email.md)")
    alert_mail: str = Field(
        "", description="who of the staff is told by mail what a person must decide or mend (`orderwright watch`)"
    )
    alert_hour: Annotated[int, Field(ge=0, le=23)] = Field(
        7, description="when the daily letter to alert_mail goes out: an hour of UTC"
    )
    tracking_url: str = Field(
        "",
        description="the page for all parcels, such as https://carrier.example/?id={tracking}; none: the carrier's own",
    )
    tracking_urls: dict[str, str] = Field(
        {}, description="pages of carriers by their names: acme=https://acme.example/{tracking}, with blanks between"
    )
    risk_service: Annotated[str, Field(pattern=rf"^(none|rules|{_URL}|{_FACTORY})?$")] = Field(
        "",
        description="who judges orders: none, rules (risk_...), https://... or package.module:factory; none set: gateway_url",
    )
    risk_above: Annotated[int, Field(ge=0)] | None = Field(
        None, description="risk_service=rules: a person looks at orders above this, in minor units"
    )
    risk_countries: tuple[Country, ...] = Field((), description="risk_service=rules: and at orders to these countries")
    risk_other_country: bool = Field(
        False,  # noqa: FBT003 - a default
        description="risk_service=rules: and at those that are billed to another country than they go to",
    )
    service_token: SecretStr | None = Field(
        None, description="sent to services that speak our protocol, as `Authorization: Bearer ...`"
    )
    warehouse_service: Annotated[str, Field(pattern=rf"^(manual|{_URL}|{_FACTORY})?$")] = Field(
        "",
        description="who sends parcels: https://... (a service, docs/how-to/warehouse.md), manual (people, `orderwright parcels`); none: the carrier is asked to take them",
    )
    data_dir: Path = Field(Path(".orderwright"), description="the embedded server and other files of this installation")
    runtime_dir: Path | None = Field(
        None,
        description="a folder of this process alone, for the heartbeat that `orderwright health` reads; none: no heartbeat",
    )
    visibility_timeout_s: Annotated[int, Field(ge=1, le=3600)] = Field(
        30, description="pgmq:// only: when a message that nobody acknowledged is given out again"
    )
    log_format: Literal["auto", "pretty", "json"] = Field("auto", description="auto: pretty on a terminal, else JSON")
    log_level: Literal["debug", "info", "warning", "error"] = "info"

    call_deadline_s: CallSeconds = Field(5.0, description="one call to the outside, from first to last byte")
    call_threads: Annotated[int, Field(ge=0, le=1000)] = Field(
        16, description="calls at once to each dependency; 0: one after the other, by the worker itself"
    )
    batch: Count = Field(200, description="orders in one append")
    in_flight: Count = Field(1000, description="runs that a worker holds at once")
    lease_s: LifeSeconds = Field(10.0, description="how long a silent worker keeps its runs")
    sweep_s: Seconds = Field(2.0, description="how often a worker looks for due work that nobody announced")
    grace_s: Seconds = Field(25.0, description="how long a stopping process may finish what it began")
    stuck_s: LifeSeconds = Field(120.0, description="a worker that gets no further for so long ends its process")

    attempts: Attempts = Field(8, description="tries of a run before it is a dead letter")
    backoff_s: Seconds = Field(0.5, description="ceiling of the first wait; it doubles, with full jitter")
    backoff_cap_s: Seconds = Field(60.0, description="ceiling of every wait")
    give_up_after_s: Seconds = Field(86_400.0, description="after that since its first failure a run is tried no more")
    retries: dict[Annotated[str, AfterValidator(_retried)], RetrySettings] = Field(
        RETRIES,
        description="other rules for a dependency or a step, e.g. payment:attempts=20,backoff_cap_s=300;mail:attempts=5",
    )
    retry_share: Annotated[float, Field(ge=0, le=1)] = Field(
        0.1, description="of the calls to a dependency so many may be retries; the rest waits longer, at no cost"
    )

    breaker_failure_rate: Share = Field(
        0.5, description="part of the last calls that fails before nobody calls any more"
    )
    breaker_minimum_calls: Count = Field(20, description="calls in the window before that part means anything")
    breaker_window_s: Seconds = Field(30.0, description="how old a call may be that counts (the last 100 at most)")
    breaker_slow_call_s: Seconds = Field(4.0, description="a call that takes so long is slow")
    breaker_slow_rate: Share = Field(
        0.8, description="part of the last calls that is slow before nobody calls any more"
    )
    breaker_open_s: Seconds = Field(2.0, description="the first wait before probes; it grows with every failure")
    breaker_open_cap_s: Seconds = Field(15.0, description="ceiling of that wait")
    breaker_probes: Annotated[int, Field(ge=1, le=100)] = Field(
        3, description="probes at a time, of all workers together"
    )
    breaker_release_factor: Annotated[float, Field(ge=0.1, le=100)] = Field(
        1.25, description="how fast waiting runs are released afterwards, in terms of the rate that was normal"
    )
    breaker_release_floor: Annotated[float, Field(ge=0.1, le=100_000)] = Field(
        2.0, description="runs a second that are released at least"
    )

    gateway_key_window_s: Seconds = Field(
        86_400.0,
        description="how long the gateways remember idempotency keys; past 90 % of it nothing is asked for again",
    )
    one_capture: bool = Field(
        False,  # noqa: FBT003 - a default
        description="the payment gateway frees the rest of an authorization with its first capture, so each parcel needs another",
    )
    unpaid_rest: Literal["ask", "cancel"] = Field(
        "ask",
        description="what could not be sent within the only authorization of a means of payment that cannot be charged again: "
        "the customer is asked for another one, or it is cancelled",
    )
    payment_answer_s: Seconds = Field(3 * 86_400.0, description="how long a customer may answer a declined payment")
    backorder_wait_s: Seconds = Field(30 * 86_400.0, description="how long a backorder waits for stock")
    unheard_of_s: Seconds = Field(
        14 * 86_400.0,
        description="a parcel that went by another carrier than yours is taken for delivered after that",
    )
    pick_within_s: Seconds = Field(2 * 86_400.0, description="how long a warehouse may take to send a parcel")
    parcel_silence_s: Seconds = Field(
        14 * 86_400.0, description="how long a parcel may be under way before `doctor` lists it"
    )
    backorder_recheck_s: Seconds = Field(
        3_600.0, description="how often a waiting order is planned anew without new stock"
    )
    web_user_header: Annotated[str, Field(pattern=r"^([A-Za-z][A-Za-z0-9-]{0,63})?$")] = Field(
        "", description="pages: the header in which a proxy names who is signed in, such as X-Remote-User"
    )
    web_proxy: Annotated[str, Field(pattern=r"^[0-9a-fA-F.:/]+$")] = Field(
        "127.0.0.1", description="pages: the address or network from which that header is taken"
    )
    warehouses: tuple[WarehouseSettings, ...] = Field(
        (WarehouseSettings(id="MAIN"),), min_length=1, description="where goods are sent from, most preferred first"
    )


LOOKS_LIKE = 0.85
_LISTS = ("risk_countries", "letters")


def load(
    flags: Mapping[str, Any] | None = None,
    *,
    environment: Mapping[str, str] | None = None,
    file: Path | None = None,
) -> tuple[Settings, dict[str, str]]:
    """The settings and where each value is from. Raises `Misconfigured` with every problem, field by field."""
    environment = os.environ if environment is None else environment
    values: dict[str, Any] = {}
    origins = dict.fromkeys(Settings.model_fields, "default")
    path = file or Path(environment.get(f"{PREFIX}CONFIG", FILE))
    for origin, found in (
        (str(path), _from_file(path, must_exist=file is not None)),
        ("environment", _from_environment(environment)),
        ("flag", {name: value for name, value in (flags or {}).items() if value is not None}),
    ):
        secrets = _from_secret_files(found, origin)
        _refuse_unknown(found, origin)
        if isinstance(places := found.get("warehouses"), str):
            found["warehouses"] = _warehouses(origin, places)
        for name in _LISTS:
            if isinstance(items := found.get(name), str):
                found[name] = tuple(filter(None, items.replace(" ", "").split(",")))
        if isinstance(rules := found.get("retries"), str):
            found["retries"] = _retries(rules)
        if isinstance(pages := found.get("tracking_urls"), str):
            found["tracking_urls"] = dict(page.partition("=")[::2] for page in pages.split())
        values |= found | secrets
        origins |= dict.fromkeys(found, origin) | {name: str(text.path) for name, text in secrets.items()}
    try:
        return Settings.model_validate({name: _hidden(value) for name, value in values.items()}), origins
    except ValidationError as error:
        problems = "; ".join(_problem(one, origins) for one in error.errors(include_input=False, include_url=False))
        raise Misconfigured(f"settings: {problems}") from None


def _from_file(path: Path, *, must_exist: bool) -> dict[str, Any]:
    try:
        return tomllib.loads(read_text(path))
    except FileNotFoundError:
        if must_exist:
            raise Misconfigured(f"settings file {path}: there is no such file") from None
        return {}
    # `ValueError`, because a number of thousands of digits is no `TOMLDecodeError`.
    except (OSError, UnreadableTextError, ValueError) as error:
        raise Misconfigured(f"settings file {path}: {error}") from None


def _from_environment(environment: Mapping[str, str]) -> dict[str, Any]:
    found: dict[str, Any] = {field: environment[name] for name, field in _ALIASES.items() if environment.get(name)}
    for name, text in environment.items():
        field = name.removeprefix(PREFIX).lower()
        if name.startswith(PREFIX) and (field in Settings.model_fields or field in _secret_files()):
            if "\n" in text or "\0" in text:
                raise Misconfigured(f"environment {name}: has a line break or NUL in it")
            found[field] = text
    return found


def misspelt(environment: Mapping[str, str] | None = None) -> dict[str, str]:
    """Variables that nobody reads and that look like one of ours, each with that one.

    Others may begin like ours as well: Kubernetes sets some for every service.
    """
    fields = {*Settings.model_fields, *_secret_files()}
    unread = [name.removeprefix(PREFIX).lower() for name in environment or os.environ if name.startswith(PREFIX)]
    near = {field: get_close_matches(field, fields, n=1, cutoff=LOOKS_LIKE) for field in unread if field not in fields}
    return {f"{PREFIX}{field.upper()}": f"{PREFIX}{found[0].upper()}" for field, found in near.items() if found}


def _secret_files() -> dict[str, str]:
    """What names the file of a secret, and which one: whatever is a `SecretStr` may come from a file."""
    fields = Settings.model_fields.items()
    secret = [name for name, field in fields if SecretStr in {field.annotation, *get_args(field.annotation)}]
    return {f"{name}_file": name for name in secret if f"{name}_file" not in Settings.model_fields}


def _from_secret_files(found: dict[str, Any], origin: str) -> dict[str, FileText]:
    """Take the names of files out and give what they say."""
    secrets = {}
    for name, field in _secret_files().items():
        if path := found.pop(name, None):
            if field in found:
                raise Misconfigured(f"{origin}: {field} and {name} are both set: which one?")
            secrets[field] = FileText.read(Path(str(path)))
    return secrets


def _hidden(value: object) -> object:
    """What is from a file goes through the validation as it is: it knows its file."""
    return SecretStr(value) if isinstance(value, FileText) else value


def _warehouses(origin: str, text: str) -> list[dict[str, Any]]:
    """`BERLIN:DE,AT;LEEDS:GB`: ids with the countries that they are first choice for."""
    places = []
    for part in filter(None, text.split(";")):
        place, _, countries = part.partition(":")
        places.append({"id": place.strip(), "countries": tuple(filter(None, countries.split(",")))})
    if not places:
        raise Misconfigured(f"warehouses ({origin}): names no warehouse; write ID:COUNTRY,COUNTRY;ID")
    return places


def _retries(text: str) -> dict[str, dict[str, str]]:
    """`payment:attempts=20,backoff_cap_s=300;mail:attempts=5`."""
    rules = {}
    for part in filter(None, text.split(";")):
        name, _, values = part.partition(":")
        pairs = (pair.partition("=") for pair in filter(None, values.split(",")))
        rules[name.strip()] = {field.strip(): value.strip() for field, _, value in pairs}
    return rules


def _refuse_unknown(found: Mapping[str, Any], origin: str) -> None:
    for name in found:
        if name not in Settings.model_fields:
            near = get_close_matches(name, Settings.model_fields, n=1)
            hint = f"; did you mean {near[0]}?" if near else ""
            raise Misconfigured(f"{origin}: unknown setting {name!r}{hint}")


def _problem(error: Mapping[str, Any], origins: Mapping[str, str]) -> str:
    place = ".".join(str(part) for part in error["loc"])
    origin = origins.get(str(error["loc"][0]), "?") if error["loc"] else "?"
    return f"{place} ({origin}): {error['msg']}"
