"""No secret is told: not by a log, an error, an event or `config show`, whatever goes wrong, and whoever repeats what he was told.

A shop runs with every kind of secret set; its services take them, then they repeat them in their errors, then nobody is there. All that is left behind
is searched for the secrets, as they are and as they are written in headers, URLs and dumps.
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

from orderwright.application.settings.model import Settings
from tests.chaos.groups import FAST, QUIET
from tests.chaos.load import make_orders
from tests.chaos.services import Services, real_services
from tests.chaos.shop import ROLES, Plan, Shop, open_shop
from tests.checker.opening import MASTER_KEY
from tests.servers.closed_port import CLOSED_ADDRESS
from tests.servers.parrot import parrots
from tests.servers.postbox import USER
from tests.waiting import await_that

pytestmark = [pytest.mark.slow, pytest.mark.timeout(600)]

NOWHERE = CLOSED_ADDRESS
COMMANDS = (
    *("config show --origin", "config show --json", "doctor", "orders show S-0-00000"),
    *("dlq list", "dlq show 1", "dlq show 2 --json", "reconcile"),
)
SECRETS: Mapping[str, str] = {
    "master_key": MASTER_KEY,
    "previous_master_key": "canary-of-the-former-key, 32 characters and more",
    "service_token": "canary-of-the-gateway",
    "etcd_password": "canary-of-etcd",
    "direct_url": f"postgresql://somebody:canary-of-direct@{NOWHERE}/shop",
    "replica_url": f"postgresql://somebody:canary-of-replica@{NOWHERE}/shop",
    "keys_url": f"postgresql://somebody:canary-of-keys@{NOWHERE}/shop",
    "broker_url": f"amqp://somebody:canary-of-broker@{NOWHERE}",
    "database_url": f"postgresql://somebody:canary-of-database@{NOWHERE}/shop",
}
ALWAYS = ("master_key", "previous_master_key", "service_token")
OF_SERVICES = ("stripe_secret_key", "stripe_webhook_secret", "mail_password")


def environment(**settings: str) -> dict[str, str]:
    return {f"ORDERWRIGHT_{name.upper()}": value for name, value in settings.items()}


def forms(text: str) -> Iterator[bytes]:
    """How a secret may be written; in base64 it depends on what stands before it."""
    plain = text.encode()
    yield from (plain, quote(text).encode(), plain.hex().encode(), ascii(text)[1:-1].encode())
    for before in range(3):
        yield b64encode(b"\0" * before + plain)[4 if before else 0 : -4]


def left_behind(shop: Shop) -> Iterator[tuple[str, bytes]]:
    """Logs and what commands have printed, all tables, and what everybody on this machine sees of the processes that run."""
    yield from ((file.name, file.read_bytes()) for file in shop.folder.glob("*.log"))
    for file in Path("/proc").glob("[0-9]*/cmdline"):
        try:
            yield str(file), file.read_bytes()
        except OSError:
            continue
    with psycopg.connect(shop.dsn) as connection:
        mine = "SELECT schemaname, tablename FROM pg_tables WHERE schemaname !~ '^(pg_|information_schema)'"
        for name in connection.execute(mine).fetchall():
            query = sql.SQL("SELECT t::text FROM {} t").format(sql.Identifier(*name))
            yield ".".join(name), "\n".join(row for (row,) in connection.execute(query)).encode()


def test_every_kind_of_secret_is_set() -> None:
    secret = {name for name, field in Settings.model_fields.items() if "SecretStr" in str(field.annotation)}
    assert secret == {*SECRETS, *OF_SERVICES}


def test_no_secret_is_told_by_anything_that_an_order_or_a_fault_leaves_behind(tmp_path: Path) -> None:
    with real_services() as services, parrots() as (parrot, mail_parrot):
        settings = {
            **FAST,
            **environment(**{name: SECRETS[name] for name in ALWAYS}, attempts="3", retries="mail:attempts=3"),
        }
        plan = Plan(settings=settings, behaviour=QUIET, roles=[*ROLES, "web"], services=services)
        with open_shop(tmp_path, Random(1), plan) as shop:
            shop.stock_up(orders=50, rare=50)
            lies = (
                {},
                environment(risk_service=parrot),
                environment(stripe_url=parrot, retries="payment:attempts=3"),
                environment(mail_service=f"smtp://{quote(USER)}@127.0.0.1:{mail_parrot}"),
            )
            for number, lie in enumerate(lies):
                _carry(shop, services, number, lie)
            nobody = environment(stripe_url=f"http://{NOWHERE}", mail_service=f"smtp://{quote(USER)}@{NOWHERE}")
            wrong_key = environment(
                master_key=SECRETS["previous_master_key"], previous_master_key=SECRETS["master_key"]
            )
            _ask(shop, {}, *COMMANDS)
            _ask(shop, wrong_key, "orders show S-0-00000", "doctor")
            for fault in (
                *lies[1:],
                nobody,
                environment(**{name: SECRETS[name] for name in SECRETS if name not in ALWAYS}),
            ):
                _ask(shop, fault, "doctor")
            _ask(shop, {"DATABASE_URL": SECRETS["database_url"]}, "doctor", "migrate up", "orders list")
            words = [*SECRETS.values(), *_of(shop, services)]
            heard = list(left_behind(shop))
    told = {(who, word) for who, said in heard for word in words for form in forms(word) if form in said}
    assert told == set()


def _of(shop: Shop, services: Services) -> Iterator[str]:
    """The secrets that the servers were made with, and the passwords in addresses."""
    yield from (services.settings()[f"ORDERWRIGHT_{name.upper()}"] for name in OF_SERVICES)
    yield str(conninfo_to_dict(shop.dsn)["password"])
    yield from (url.partition("somebody:")[2].partition("@")[0] for url in SECRETS.values() if "somebody:" in url)


def _carry(shop: Shop, services: Services, number: int, lie: Mapping[str, str]) -> None:
    """An order whose workers are lied to becomes a dead letter; any other is closed."""
    [order] = orders = make_orders(1, prefix=f"S-{number}", chance=Random(number))
    services.check_out(orders)
    for worker in shop.workers():
        worker.restart(**lie)
    file = shop.folder / f"{number}.jsonl"
    file.write_text(json.dumps(order), encoding="utf-8")
    assert shop.command_line.run("submit", str(file)) == 0
    fate = (
        f"SELECT 1 FROM dead_letters WHERE order_id = '{order['order_id']}'"
        if lie
        else f"SELECT 1 FROM events WHERE type = 'OrderClosed' AND stream = 'order-{order['order_id']}'"
    )
    await_that(lambda: shop.observer.ask(fate), f"{order['order_id']} with {lie}", within_s=90)


def _ask(shop: Shop, settings: Mapping[str, str], *commands: str) -> None:
    """Whatever they answer, it is kept in a log."""
    running = [shop.command_line.begin(*command.split(), **settings) for command in commands]
    for one in running:
        one.wait(90)
