"""`orderwright init`: write the settings file and the keys of a new installation."""

import grp
import os
import secrets
import shlex
import sys
from collections.abc import Iterator
from contextlib import ExitStack
from datetime import UTC, datetime
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

import typer

from orderwright.domain.errors import CommandRefused, Misconfigured
from orderwright.entrypoints.cli.app import app
from orderwright.entrypoints.cli.command_decorator import GATEWAY_OPTIONS, Cli, command, setting
from orderwright.entrypoints.cli.exit_codes import Usage

if TYPE_CHECKING:
    from orderwright.application.pipeline.settings.startup_settings import Settings

Values = dict[str, Any]

KEYS = ("master_key", "customer_link_keys")
SERVER_COMMANDS = """sudo tail /etc/orderwright/master_key /etc/orderwright/customer_link_keys
sudo systemctl enable --now orderwright pg_receivewal@{cluster} pg_basebackup@{cluster}.timer \\
    orderwright-reconcile.timer orderwright-trial-restore@{cluster}.timer
sudo systemctl start pg_basebackup@{cluster}
sudo -u orderwright orderwright users add NAME --role administer
sudo -u orderwright orderwright doctor"""
OWN_SERVICE = "your own, as a URL or package.module:name"
DESCRIPTIONS = {
    "payment_service": f"payment provider: stripe, none (your shop takes every payment), or {OWN_SERVICE}",
    "carrier_service": f"label provider: easypost, manual, or {OWN_SERVICE}",
    "warehouse_service": f"who ships the parcels: manual (your staff), or {OWN_SERVICE}",
    "risk_service": f"fraud check besides the payment provider's: none, rules, or {OWN_SERVICE}",
    "mail_service": "mail server, without the password: smtps://USER@HOST, smtp://USER@HOST:587, or none",
    "mail_from": "sender of emails, such as Shop <orders@shop.example>",
    "alert_mail": "email address that receives alerts",
    "customer_url": "public URL of the customer's page, such as https://orders.shop.example",
    "time_zone": "the shop's time zone, such as America/New_York",
    "ship_from": "address for labels, packing slips, returns and pickups by warehouse, as JSON",
    "parcel_size_cm": "length, width and height of your usual box in centimeters, such as 30x20x10",
    "easypost_express_rates": "EasyPost's services for express orders, such as USPS:Express,UPSDAP:2ndDayAir",
}
OPTIONS = {
    name: setting(f"--{name.replace('_', '-')}", str, description, f"ORDERWRIGHT_{name.upper()}")
    for name, description in DESCRIPTIONS.items()
}
QUESTIONS = {
    "database_url": "",
    "payment_service": "stripe",
    "warehouse_service": "manual",
    "carrier_service": "easypost",
    "risk_service": "none",
    "mail_service": None,
    "alert_mail": "",
    "customer_url": "",
    "time_zone": "UTC",
}
"""The settings to ask for, with their default answers. An answer leads to questions for the settings that it requires."""
_MORNING = range(5, 10)
_DATABASE_QUESTION = "PostgreSQL URL; empty for an embedded development database"
_ADDRESS_QUESTIONS = {
    "name": None,
    "street": None,
    "city": None,
    "region": "",
    "postal_code": "",
    "country": None,
    "phone": "",
}


@command(
    app,
    "init",
    settings={**OPTIONS, **GATEWAY_OPTIONS},
    example="init --payment-service stripe --time-zone America/New_York",
)
def init(
    cli: Cli,
    group: Annotated[str | None, typer.Option(help="system group that may also read the files")] = None,
) -> None:
    """Write a new settings file, a master key and a key for the links to the customer's page.

    The file is `orderwright.toml`, or the one named by --config. Each secret gets its own file in the same directory,
    which only you can read. The command never overwrites a file, and does not connect to any service.

    In a terminal, it asks for the settings that you have not given. Otherwise, pass secrets in the environment, as in
    ORDERWRIGHT_STRIPE_SECRET_KEY_FILE.
    """
    from orderwright.application.pipeline.settings.loader import FILE, named_file
    from orderwright.application.pipeline.settings.new_settings_file import write_settings
    from orderwright.entrypoints.bootstrap.privacy import ERASURE_LOG_FILE

    path = (named_file(cli.config) or Path(FILE)).absolute()
    for target in (path, *(path.parent / name for name in KEYS)):
        if os.path.lexists(target):
            raise CommandRefused(
                f"{target} exists, so nothing was written; edit the settings, or use another directory"
            )
    try:
        group_id = grp.getgrnam(group).gr_gid if group else None
    except KeyError:
        raise Usage(f"--group {group!r}: there is no such group") from None

    values = {name: secrets.token_urlsafe(32) for name in KEYS} | _given_values(cli)
    values["show_personal_data"] = True
    values["auto_approve_returns"] = True
    values["optional_emails"] = ["delayed", "return_requested"]
    if sys.stdin.isatty():
        for name in QUESTIONS:
            values = _ask_until_valid(cli, values, name)
        values |= _ask_for_recommended(cli, values)
        values |= _ask_for_addresses(cli, values)
    if values.get("database_url") and "data_dir" not in values:
        values["erasure_log_file"] = str((_validate(values).data_dir / ERASURE_LOG_FILE).absolute())
    values = _check(values)
    for created in write_settings(path, values, group_id=group_id):
        cli.echo(f"created {created}")

    cli.echo(f"\nSave {' and '.join(KEYS)} in a password manager, because database backups do not contain them.")
    cli.echo("Without the first, customers' data cannot be decrypted. Without the second, their links stop working.")
    settings = _validate(values)
    cli.echo(f"\nThe following settings keep their defaults. To change one, append a line like these to {path}:")
    cli.echo(*(f"  {line}" for line in _open_settings(settings)))
    cli.echo("\n  ".join(["\nNext, run:", *_next_commands(cli, path, settings)]))


def server_commands(settings: "Settings", *, cluster: str) -> list[str]:
    """Return the commands of docs/operations/one-server.md, without the reconcile timer if it cannot list payments."""
    from orderwright.entrypoints.bootstrap.external_services import Gateway

    commands = SERVER_COMMANDS.format(cluster=cluster)
    with ExitStack() as exit_stack:
        gateway = Gateway(settings, exit_stack)
        provider = gateway.payment_provider()
        if (provider and provider.listing) or gateway.statement_url or not gateway.payment_features.has_gateway:
            return commands.splitlines()
    return [
        *commands.replace("orderwright-reconcile.timer ", "").splitlines(),
        "# The payment adapter has no `listing`, so these commands omit the nightly reconciliation.",
        "# Reconcile with a file instead: orderwright reconcile --statement FILE",
    ]


def _open_settings(settings: "Settings") -> Iterator[str]:
    """Yield TOML lines for the settings that many shops must change.

    `init` neither asks for them nor writes them. Scripts feed it a fixed list of answers, and append these settings to
    the file, where a repeated key is an error.
    """
    yield f"# Orders that state no language get their texts in `{settings.mail_language}`. For German:"
    yield 'mail_language = "de"'
    if settings.carrier_service == "manual":
        yield "# The export for the carrier's portal takes each parcel's size and weight from your usual box:"
        if not settings.parcel_size_cm:
            yield "parcel_size_cm = [30, 20, 10]"
        yield "packaging_weight_g = 150"
    today = datetime.now(UTC).replace(minute=0)
    sent = today.replace(hour=settings.alert_hour).astimezone(settings.zone)
    if settings.alert_mail and sent.hour not in _MORNING:
        morning = sent.replace(hour=settings.alert_hour, minute=0).astimezone(UTC)
        yield f"# The daily summary is sent at {sent:%H:%M} in {settings.time_zone}. For your morning, in UTC:"
        yield f"alert_hour = {morning.hour}"


def _next_commands(cli: Cli, path: Path, settings: "Settings") -> list[str]:
    """Return the commands of docs/operations/one-server.md if its script has set up this host, else general ones."""
    clusters = [f"{directory.parent.name}-main" for directory in Path("/etc/postgresql").glob("*/main")]
    has_unit = Path("/etc/systemd/system/orderwright.service").exists()
    if clusters and has_unit and path == Path("/etc/orderwright/orderwright.toml"):
        return server_commands(settings, cluster=max(clusters))
    config = f" --config {shlex.quote(str(path))}" if cli.config else ""
    steps = ("migrate up", "users add NAME --role administer", "doctor", "run")
    return [f"orderwright {step}{config}" for step in steps]


def _given_values(cli: Cli) -> Values:
    """Return the flags, and those environment variables that set a secret or correspond to a flag."""
    from orderwright.application.pipeline.settings.loader import is_secret, load

    settings, origins = load(cli.flags, file=Path(os.devnull))
    values = settings.model_dump(mode="json", include={*cli.flags, *OPTIONS, *GATEWAY_OPTIONS}, exclude_unset=True)
    for name, origin in origins.items():
        if origin != "default" and is_secret(name):
            values[name] = getattr(settings, name).get_secret_value()
    if settings.providers:
        values["providers"] = {
            name: {option: value.get_secret_value() for option, value in options.items()}
            for name, options in settings.providers.items()
        }
    if origins["data_dir"] != "default":
        values["data_dir"] = str(settings.data_dir.absolute())
    return values


def _ask_until_valid(cli: Cli, values: Values, name: str) -> Values:
    """Return the values with `name` and all settings that they require. A wrong answer repeats these questions."""
    from orderwright.entrypoints.bootstrap import missing_settings

    # Leave out what later questions settle. The placeholder stands in for their services, and nothing connects to it.
    later = list(QUESTIONS)[list(QUESTIONS).index(name) + 1 :]
    known = {key: value for key, value in values.items() if key not in later}
    known.setdefault("gateway_url", "http://127.0.0.1")
    while True:
        answers: Values = {}
        if name not in values:
            answers[name] = _ask(name, DESCRIPTIONS.get(name, _DATABASE_QUESTION), QUESTIONS[name])
        try:
            for missing in missing_settings(_validate(known | answers)):
                if missing.name.startswith("ship_from."):
                    warehouse = missing.name.removeprefix("ship_from.")
                    answers["ship_from"] = (values | answers).get("ship_from", {}) | _ask_for_sender(cli, warehouse)
                else:
                    answers[missing.name] = _ask(missing.name, missing.choices, None)
            _check(known | answers)
        except Misconfigured as error:
            if not any(answers.values()):
                raise
            cli.echo(str(error).replace(" (flag)", ""))
        else:
            return values | {key: answer for key, answer in answers.items() if answer}


def _ask_for_recommended(cli: Cli, values: Values) -> Values:
    """Return the answers for the optional settings that the chosen providers recommend."""
    from orderwright.entrypoints.bootstrap import recommended_settings

    answers: Values = {}
    for recommended in recommended_settings(_validate(values)):
        name = recommended.name
        while name not in values | answers and (answer := _ask(name, recommended.choices, "")):
            try:
                answers |= _validate(values | {name: answer}).model_dump(mode="json", include={name})
            except Misconfigured as error:
                cli.echo(str(error).replace(" (flag)", ""))
    return answers


def _ask_for_addresses(cli: Cli, values: Values) -> Values:
    """Return `ship_from` with an address for each warehouse. Customers need it even if no provider does."""
    senders = values.get("ship_from", {})
    for warehouse in _validate(values).warehouses:
        while warehouse.id not in senders:
            answered = senders | _ask_for_sender(cli, warehouse.id)
            try:
                _validate(values | {"ship_from": answered})
            except Misconfigured as error:
                cli.echo(str(error).replace(" (flag)", ""))
            else:
                senders = answered
    return {"ship_from": senders}


def _ask(name: str, description: str, default: str | None) -> str | None:
    """Return the answer, or None if it is empty. Without a default, the question is repeated until it has an answer."""
    from orderwright.application.pipeline.settings.loader import is_secret

    hint = "; optional" if default == "" else ""
    question = f"{name} ({description}{hint})"
    answer = typer.prompt(question, default=default, show_default=bool(default), hide_input=is_secret(name), err=True)
    return str(answer).strip() or None


def _ask_for_sender(cli: Cli, warehouse: str) -> Values:
    cli.echo(f"Enter the address of the warehouse {warehouse}, for labels, packing slips, returns and pickups.")
    examples = {"region": "state or province, such as CA", "country": "two letters, such as US"}
    address = {}
    for field, default in _ADDRESS_QUESTIONS.items():
        if answer := _ask(field, examples.get(field, "of the sender"), default):
            address[field] = answer
    return {warehouse: address}


def _validate(values: Values) -> "Settings":
    from orderwright.application.pipeline.settings.loader import load

    return load(values, environment={}, file=Path(os.devnull))[0]


def _check(values: Values) -> Values:
    """Add the providers' initial settings. Raise `Misconfigured` if a setting is missing or an adapter refuses one."""
    from orderwright.entrypoints.bootstrap.external_services import Gateway

    with ExitStack() as exit_stack:
        values = Gateway(_validate(values), exit_stack).initial_settings() | values
        Gateway(_validate(values), exit_stack).check_offline()
    return values
