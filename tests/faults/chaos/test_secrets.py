"""Secrets never appear in logs, errors, events or command output.

A deployment runs with every secret set, against services that first work, then echo the credentials in their errors,
and then are unreachable. All output is searched for the secrets, in plain text and in common encodings.
"""

import json
from base64 import b64encode
from collections.abc import Iterator, Mapping
from pathlib import Path
from random import Random
from urllib.parse import quote

import psycopg
import pytest
from psycopg import sql
from psycopg.conninfo import conninfo_to_dict

from orderwright.application.pipeline.settings.startup_settings import Settings
from tests.faults.chaos.groups import NO_FAULTS, SHORT_TIMEOUTS
from tests.kit.checker.decryption import MASTER_KEY
from tests.kit.deployment.deployment import ROLES, Deployment, DeploymentConfig, start_deployment
from tests.kit.deployment.fake_providers import FakeProviders, fake_providers
from tests.kit.deployment.load import make_orders
from tests.kit.servers.closed_port import CLOSED_ADDRESS
from tests.kit.servers.echo import echo_servers
from tests.kit.servers.smtp import USER
from tests.kit.waiting import await_that

pytestmark = [pytest.mark.process, pytest.mark.timeout(600)]

UNREACHABLE = CLOSED_ADDRESS
COMMANDS = (
    *("config show --origin", "config show --json", "doctor", "orders show S-1-00000"),
    *("dlq list", "dlq show 1", "dlq show 2 --json", "reconcile"),
)
SECRETS: Mapping[str, str] = {
    "master_key": MASTER_KEY,
    "previous_master_key": "canary-of-the-former-key, 32 characters and more",
    "service_token": "canary-of-the-gateway",
    "etcd_password": "canary-of-etcd",
    "api_token": "canary-of-the-api",
    "customer_link_keys": "canary-of-the-customer-links-32-characters",
    "easypost_api_key": "EZTKcanaryOfEasyPost",
    "easypost_webhook_secret": "canary-of-easypost-webhooks",
    "outbox_url": f"postgresql://somebody:canary-of-outbox@{UNREACHABLE}/shop",
    "direct_url": f"postgresql://somebody:canary-of-direct@{UNREACHABLE}/shop",
    "replica_url": f"postgresql://somebody:canary-of-replica@{UNREACHABLE}/shop",
    "keys_url": f"postgresql://somebody:canary-of-keys@{UNREACHABLE}/shop",
    "broker_url": f"amqp://somebody:canary-of-broker@{UNREACHABLE}",
    "database_url": f"postgresql://somebody:canary-of-database@{UNREACHABLE}/shop",
}
BASE_SECRETS = ("master_key", "previous_master_key", "service_token")
PROVIDER_SECRET = "canary-of-a-custom-provider"
SERVICE_SECRETS = ("stripe_secret_key", "stripe_webhook_secret", "mail_password")


def environment(**settings: str) -> dict[str, str]:
    return {f"ORDERWRIGHT_{name.upper()}": value for name, value in settings.items()}


def encodings(text: str) -> Iterator[bytes]:
    """Yield the encodings of a secret, including all three base64 alignments."""
    plain = text.encode()
    yield from (plain, quote(text).encode(), plain.hex().encode(), ascii(text)[1:-1].encode())
    for before in range(3):
        yield b64encode(b"\0" * before + plain)[4 if before else 0 : -4]


def collect_output(shop: Deployment) -> Iterator[tuple[str, bytes]]:
    """Yield (source, content) for logs, command output, process command lines and database tables."""
    yield from ((file.name, file.read_bytes()) for file in shop.folder.glob("*.log"))
    for file in Path("/proc").glob("[0-9]*/cmdline"):
        try:
            yield str(file), file.read_bytes()
        except OSError:
            continue
    with psycopg.connect(shop.dsn) as connection:
        tables = "SELECT schemaname, tablename FROM pg_tables WHERE schemaname !~ '^(pg_|information_schema)'"
        for name in connection.execute(tables).fetchall():
            query = sql.SQL("SELECT t::text FROM {} t").format(sql.Identifier(*name))
            yield ".".join(name), "\n".join(row for (row,) in connection.execute(query)).encode()


def test_every_kind_of_secret_is_set() -> None:
    secret = {name for name, field in Settings.model_fields.items() if "SecretStr" in str(field.annotation)}
    assert secret == {*SECRETS, *SERVICE_SECRETS, "providers"}


def test_secrets_do_not_leak_into_logs_output_or_tables(tmp_path: Path) -> None:
    with fake_providers() as services, echo_servers() as (echo_url, echo_smtp_port):
        settings = {
            **SHORT_TIMEOUTS,
            **environment(provider_custom_api_key=PROVIDER_SECRET),
            **environment(**{name: SECRETS[name] for name in BASE_SECRETS}, attempts="3", retries="mail:attempts=3"),
        }
        plan = DeploymentConfig(settings=settings, behaviour=NO_FAULTS, roles=[*ROLES, "web"], services=services)
        with start_deployment(tmp_path, Random(1), plan) as shop:
            shop.stock_up(orders=50, rare=50)
            overrides = (
                environment(stripe_url=echo_url, retries="payment:attempts=3"),  # no earlier payment to ask about
                {},
                environment(risk_service=echo_url),
                environment(mail_service=f"smtp://{quote(USER)}@127.0.0.1:{echo_smtp_port}"),
            )
            for number, override in enumerate(overrides):
                _process_order(shop, services, number, override)
            unreachable = environment(
                stripe_url=f"http://{UNREACHABLE}", mail_service=f"smtp://{quote(USER)}@{UNREACHABLE}"
            )
            wrong_key = environment(
                master_key=SECRETS["previous_master_key"], previous_master_key=SECRETS["master_key"]
            )
            _run_commands(shop, {}, *COMMANDS)
            _run_commands(shop, wrong_key, "orders show S-1-00000", "doctor")
            for fault in (
                *filter(None, overrides),
                unreachable,
                environment(
                    carrier_service="easypost",
                    warehouse_service="manual",
                    easypost_url=echo_url,
                    **{name: SECRETS[name] for name in ("easypost_api_key", "easypost_webhook_secret", "outbox_url")},
                ),
                environment(**{name: SECRETS[name] for name in SECRETS if name not in BASE_SECRETS}),
            ):
                _run_commands(shop, fault, "doctor")
            _run_commands(shop, {"DATABASE_URL": SECRETS["database_url"]}, "doctor", "migrate up", "orders list")
            secrets = [*SECRETS.values(), PROVIDER_SECRET, *_credentials(shop, services)]
            outputs = list(collect_output(shop))
    leaks = {
        (source, secret)
        for source, content in outputs
        for secret in secrets
        for form in encodings(secret)
        if form in content
    }
    assert leaks == set()


def _credentials(shop: Deployment, services: FakeProviders) -> Iterator[str]:
    """Yield the test servers' credentials and the passwords in connection URLs."""
    yield from (services.settings()[f"ORDERWRIGHT_{name.upper()}"] for name in SERVICE_SECRETS)
    yield str(conninfo_to_dict(shop.dsn)["password"])
    yield from (url.partition("somebody:")[2].partition("@")[0] for url in SECRETS.values() if "somebody:" in url)


def _process_order(shop: Deployment, services: FakeProviders, number: int, override: Mapping[str, str]) -> None:
    """Submit one order. Wait for a dead letter if `override` selects a failing service, or else for it to close."""
    [order] = orders = make_orders(1, prefix=f"S-{number}", rng=Random(number))
    services.check_out(orders)
    for worker in shop.workers():
        worker.restart(**override)
    file = shop.folder / f"{number}.jsonl"
    file.write_text(json.dumps(order), encoding="utf-8")
    assert shop.command_line.run("submit", str(file)) == 0
    outcome_query = (
        f"SELECT 1 FROM dead_letters WHERE order_id = '{order['order_id']}'"
        if override
        else f"SELECT 1 FROM events WHERE type = 'OrderClosed' AND stream = 'order-{order['order_id']}'"
    )
    await_that(lambda: shop.observer.query(outcome_query), f"{order['order_id']} with {override}", within_s=90)


def _run_commands(shop: Deployment, settings: Mapping[str, str], *commands: str) -> None:
    """Run the commands to get their output into the log. Exit codes are ignored."""
    running = [shop.command_line.start(*command.split(), **settings) for command in commands]
    for process in running:
        process.wait(90)
