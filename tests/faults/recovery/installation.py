"""Real processes, PostgreSQL and fake providers with a history from before and after a backup.

`record_history` runs once for each set of providers and takes every kind of backup at the same moment. Each test then
restores one of them and gets its own copy of what the providers remember.
"""

import json
import shlex
import shutil
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager
from copy import deepcopy
from dataclasses import dataclass, field
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from random import Random
from threading import Thread
from typing import Any

import pytest
from psycopg.conninfo import make_conninfo

from orderwright.infrastructure.embedded.binaries import find_binaries
from orderwright.infrastructure.embedded.os_account import choose_account
from orderwright.infrastructure.postgres.database import Database
from orderwright.infrastructure.postgres.web_users import WebUsers
from tests.kit.checker.evidence import Evidence
from tests.kit.checker.sources import read_ledger
from tests.kit.checker.verdict import Verdict
from tests.kit.deployment.deployment import BEHAVIOUR, Deployment, DeploymentConfig
from tests.kit.deployment.fake_providers import FakeProviders, fake_providers
from tests.kit.deployment.load import Order
from tests.kit.faults.postgres import Cluster
from tests.kit.orders import BOSTON, order_document
from tests.kit.postgres.backups import GUIDE, execute, run_script
from tests.kit.postgres.pg_upgrade import PASSWORD, pg_upgrade
from tests.kit.program import ProcessResult
from tests.kit.servers.easypost import FakeEasyPost
from tests.kit.servers.webhook_receiver import WebhookReceiver
from tests.kit.waiting import await_that

ROLES = ("worker", "relay", "projector", "webhook-sender")
LOGIN = b"the session token of an administrator"
WAIT_S = 90
ORDERS = {
    # Before the backup. Nobody has a POT or a VASE in stock.
    "REFUNDED": "TEA",
    "RETURNED-EARLY": "TEA",
    "RETURNED-LATE-GUEST": "TEA",
    "ERASED-EARLY": "TEA",
    "ERASED-LATE": "TEA",
    "CANCELLED-EARLY": "POT",
    "CANCELLED-LATE": "POT",
    "WAITING": "POT",
    "RESTOCKED": "VASE",
    # Accepted before the backup, and processed after it.
    "OPEN": "TEA",
    "OPEN-GUEST": "TEA",
    # Accepted after the backup.
    "LOST": "TEA",
    "LOST-GUEST": "TEA",
    "LOST-CANCELLED": "POT",
    # Accepted after the restore.
    "NEW": "TEA",
}
OPEN, LOST = ("OPEN", "OPEN-GUEST"), ("LOST", "LOST-GUEST", "LOST-CANCELLED")
EARLY = tuple(name for name in ORDERS if name not in {*OPEN, *LOST, "NEW"})
_NO_SHARES = {name: 0.0 for name, value in BEHAVIOUR.items() if not isinstance(value, bool)}
_SIMULATOR = {**_NO_SHARES, "latency": {}, "faults": {}, "inquiry_ttl_s": 10**7}
_SETTINGS = {
    "backorder_recheck_s": "1",
    "call_deadline_s": "20",
    "easypost_poll_s": "0.5",
    "webhook_allowed_networks": "127.0.0.1",
}
_HEAD = "SELECT max(position) FROM events"
_IS_IDLE = """
    SELECT NOT EXISTS (
            SELECT FROM step_runs WHERE state <> 'dead' AND step <> 'allocate' AND due_at < now() + interval '1 minute')
        AND (SELECT max(position) FROM events) <= (SELECT coalesce(min(position), 0) FROM checkpoints)"""


class OperatedDeployment(Deployment):
    """A deployment, with the commands of its operator. Every order costs EUR 15.00."""

    orders: dict[str, Order]

    def call(self, command: str, code: int = 0, **environment: str) -> ProcessResult:
        result = self.command_line.call(*shlex.split(command), **environment)
        assert result.code == code, f"{command}: {result.out}{result.err}"
        return result

    def do(self, *commands: str) -> None:
        """Run independent commands at the same time."""
        with ThreadPoolExecutor(len(commands)) as pool:
            list(pool.map(self.call, commands))

    def create_writer(self) -> dict[str, str]:
        """Create the role that workers have in production, and return the environment that selects it."""
        execute(self.dsn, "CREATE ROLE ow_writer LOGIN PASSWORD 'writer'")
        self.call("migrate grants --writer ow_writer")
        return {"DATABASE_URL": make_conninfo(self.dsn, user="ow_writer", password="writer")}

    def submit(self, *order_ids: str) -> None:
        orders = [self.orders[order_id] for order_id in order_ids]
        (self.folder / "orders.jsonl").write_text("".join(json.dumps(order) + "\n" for order in orders))
        self.call("submit orders.jsonl")
        self.history.record(orders, "acknowledged")

    def start_services(self, **environment: str) -> None:
        for role in self.roles or [self.add(name) for name in ROLES]:
            role.restart(**environment)

    def stop_services(self) -> None:
        with ThreadPoolExecutor(len(ROLES)) as pool:
            assert not any(pool.map(lambda role: role.stop(), self.roles))

    def query(self, statement: str) -> list[tuple[Any, ...]]:
        rows = self.observer.query(statement)
        assert rows is not None, "the database is unavailable"
        return rows

    def stages(self) -> dict[str, str]:
        return dict(self.query("SELECT order_id, stage FROM order_summary_v1"))

    def dead_letters(self) -> list[tuple[str, str]]:
        """Return the order and step of each dead job."""
        return self.query("SELECT order_id, step FROM step_runs WHERE state = 'dead' ORDER BY 1, 2")

    def settle(self, **stages: tuple[str, ...]) -> None:
        """Wait until the orders are in these stages, only backorders have work left, and the read models are current."""
        expected = {order_id: stage for stage, order_ids in stages.items() for order_id in order_ids}
        self.wait(lambda: expected.items() <= self.stages().items() and self.query(_IS_IDLE) == [(True,)])

    def run_checker(self) -> tuple[Evidence, Verdict]:
        """Repeat the check if the log grows meanwhile, because a poll of Stripe's events can start jobs at any time."""
        for _ in range(10):
            head = self.query(_HEAD)
            self.settle()
            result = super().run_checker()
            if self.query(_HEAD) == head:
                return result
        raise AssertionError("the workers added events during each of 10 checks")

    def wait(self, condition: Callable[[], object]) -> None:
        jobs = "SELECT order_id, step, state, last_error FROM step_runs"

        def holds() -> object:
            self._deliver_parcels()
            return condition()

        await_that(holds, lambda: f"{self.stages()} {self.query(jobs)}", within_s=WAIT_S, interval_s=0.1)

    def _deliver_parcels(self) -> None:
        """Let EasyPost's carrier deliver the returns, and the parcels that have left the warehouse."""
        if easypost := self.plan.easypost:
            shipped = {row["fulfillment_id"] for row in read_ledger(self.ledger)["picks"] if row["shipped_at"]}
            for shipment in easypost.bought():
                has_left = shipment["is_return"] or shipment["reference"].partition(":")[0] in shipped
                if has_left and shipment["status"] != "delivered":
                    easypost.scan(shipment, "delivered")

    @contextmanager
    def users(self) -> Iterator[WebUsers]:
        with closing(Database(self.dsn, application="the test", size=1)) as database:
            yield WebUsers(database)

    def is_signed_in(self) -> bool:
        with self.users() as users:
            return users.session(LOGIN, record_activity=False) is not None

    def erased_orders(self) -> set[str]:
        """Return the orders whose personal data the checker cannot decrypt."""
        evidence = self.evidence()
        return {event.subject for event in evidence.of_type("OrderPlaced") if not evidence.keys.person(event.data)}


def effects(evidence: Evidence) -> list[tuple[str, str]]:
    """Return the table and idempotency key of every call that moved money or goods, as the providers recorded it."""
    tables = ("authorizations", "captures", "voids", "refunds", "labels", "scans", "picks")
    return sorted((table, row["key"]) for table in tables for row in evidence.ledger_rows(table))


@contextmanager
def refusing(url: str, text: str, status: int) -> Iterator[str]:
    """Yield the URL of a proxy that forwards GET requests to `url`, but responds with `status` if they contain `text`."""

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            with closing(HTTPConnection(url.removeprefix("http://"), timeout=WAIT_S)) as upstream:
                upstream.request("GET", self.path)
                response = upstream.getresponse()
                code, body = (status, b"{}") if text in self.path else (response.status, response.read())
            self.send_response_only(code)
            for header in (
                ("content-type", "application/json"),
                ("content-length", str(len(body))),
                ("connection", "close"),
            ):
                self.send_header(*header)
            self.end_headers()
            self.wfile.write(body)

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        server.socket.listen(128)
        Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()


@dataclass
class Original:
    """The installation that was backed up. `services` and `easypost` replace the simulator's payments and carrier."""

    folder: Path
    receiver: WebhookReceiver
    schema: str = "public"
    services: FakeProviders | None = None
    easypost: FakeEasyPost | None = None
    orders: dict[str, Order] = field(default_factory=dict)
    backup_time: str = ""
    _memory: list[Any] = field(default_factory=list)

    def url(self, cluster: Cluster) -> str:
        return make_conninfo(cluster.dsn, options=f"-csearch_path={self.schema}", connect_timeout=30)

    @contextmanager
    def shop(
        self, folder: Path, cluster: Cluster, settings: dict[str, str], **behavior: float
    ) -> Iterator[OperatedDeployment]:
        """Start the simulator and run `migrate up`, but start no service."""
        values = {**_SETTINGS, **(self.easypost.settings("EAST", "WEST") if self.easypost else {}), **settings}
        plan = DeploymentConfig(
            dsn=self.url(cluster),
            roles=(),
            settings={f"ORDERWRIGHT_{name.upper()}": value for name, value in values.items()},
            behaviour=_SIMULATOR | behavior,
            warehouse=self.easypost is not None,
            services=self.services,
            easypost=self.easypost,
        )
        with closing(OperatedDeployment(folder, cluster, Random(1), plan)) as shop:
            shop.orders = self.orders
            shop.start()
            yield shop

    def webhooks(self) -> list[dict[str, Any]]:
        """Return the received webhooks without repeats. The history's signatures may be too old to verify."""
        return list({headers["webhook-id"]: json.loads(body) for body, headers in [*self.receiver.accepted]}.values())

    def save_providers(self) -> None:
        self._memory = deepcopy(self._provider_state())

    @contextmanager
    def restored(self, method: str, folder: Path) -> Iterator[OperatedDeployment]:
        """Restore a backup. The providers remember the whole history, but their idempotency keys have expired."""
        for state, saved in zip(self._provider_state(), deepcopy(self._memory), strict=True):
            state.clear()
            (state.update if isinstance(state, dict) else state.extend)(saved)
        if self.services:
            self.services.stripe.behave(ahead_s=25 * 3600.0)
        (folder / "data").mkdir()
        for path in (
            *self.folder.glob("ledger.db*"),
            self.folder / "history.jsonl",
            self.folder / "data/forgotten.jsonl",
        ):
            shutil.copy(path, folder / path.relative_to(self.folder))
        settings = {} if self.services else {"gateway_key_window_s": "10"}
        with (
            closing(METHODS[method](self, folder / "postgres")) as cluster,
            self.shop(folder, cluster, settings, key_ttl_s=0.0) as shop,
        ):
            yield shop
        shutil.rmtree(folder / "postgres")

    def _provider_state(self) -> list[Any]:
        state: list[Any] = [self.receiver.accepted]
        if self.services and self.easypost:
            stripe, keys = self.services.stripe.handler._store, self.services.stripe.handler._idempotency._entries
            state += [stripe.objects, stripe.by_type, keys, self.services.mail.messages, self.easypost.shipments]
        return state


@contextmanager
def record_history(folder: Path, providers: str) -> Iterator[Original]:
    """Run the history on `simulator`, or on `stripe` with EasyPost and with a schema other than `public`."""
    if choose_account(folder / "data").owner is not None:
        pytest.skip("needs user namespaces, or an ordinary user")
    with ExitStack() as stack:
        original = Original(folder, stack.enter_context(closing(WebhookReceiver().listen())))
        if providers == "stripe":
            original.schema, original.services = "orderwright", stack.enter_context(fake_providers())
            original.easypost = stack.enter_context(closing(FakeEasyPost()))
        original.orders = {order_id: _order(order_id, sku, original.services) for order_id, sku in ORDERS.items()}
        (archive := folder / "archive").mkdir()
        archiving = {"archive_mode": "on", "archive_command": f"cp %p {archive}/%f"}
        with closing(_start(folder / "postgres", **archiving)) as cluster:
            execute(cluster.dsn, f"CREATE SCHEMA IF NOT EXISTS {original.schema}")
            with original.shop(folder, cluster, {}) as shop:
                _take_base_backup(cluster, folder / "earlier")
                _before_the_backup(shop, original.receiver)
                _back_up(original, cluster)
                _after_the_backup(shop, original.receiver)
            [(segment,)] = execute(cluster.dsn, "SELECT pg_walfile_name(pg_switch_wal())")
            await_that((archive / segment).exists, within_s=WAIT_S)
        original.save_providers()
        yield original
    for name in ("postgres", "archive", "earlier", "base"):
        shutil.rmtree(folder / name)


def _order(order_id: str, sku: str, services: FakeProviders | None) -> Order:
    order = order_document(
        order_id,
        {"sku": sku, "quantity": 1, "amount": 1000, "name": sku.title()},
        shipping=500,
        customer_id=f"customer-{order_id.lower()}",
        email=f"{order_id.lower()}@customers.example",
        ship_to=BOSTON,
        token="tok_1",
    )
    if services:
        services.check_out([order])
    return {name: value for name, value in order.items() if not (name == "customer_id" and "GUEST" in order_id)}


def _before_the_backup(shop: OperatedDeployment, receiver: WebhookReceiver) -> None:
    receiver.secret = shop.call(f"webhooks add {receiver.url} --event 'order.*' --json").json()["secret"]
    shop.do(
        "stock receive EAST TEA 100 --delivery TEA",
        "users add former-admin --role administer --no-password",
        "tokens create storefront --scope submit",
    )
    with shop.users() as users:
        users.create_session(LOGIN, "former-admin")
    shop.submit(*EARLY)
    shop.start_services()
    shop.settle(closed=EARLY[:5], backordered=EARLY[5:])
    with _erasing(shop, "ERASED-EARLY"):
        shop.do("payments refund REFUNDED --amount 2.00", "orders cancel CANCELLED-EARLY")
        take_back(shop, "RETURNED-EARLY")
        shop.settle(cancelled=("CANCELLED-EARLY",))
    shop.stop_services()
    shop.submit(*OPEN)


def _after_the_backup(shop: OperatedDeployment, receiver: WebhookReceiver) -> None:
    shop.start_services()
    with _erasing(shop, "ERASED-LATE"):
        shop.submit(*LOST)
        shop.do(
            "payments refund REFUNDED --amount 5.00",
            "orders hold CANCELLED-LATE",
            "stock receive EAST VASE 1 --delivery VASE",
            "users remove former-admin",
        )
        take_back(shop, "RETURNED-LATE-GUEST")
        shop.settle(closed=(*OPEN, *LOST[:2], "RESTOCKED"), backordered=("LOST-CANCELLED",))
        shop.do("orders cancel CANCELLED-LATE", "orders cancel LOST-CANCELLED")
        shop.settle(cancelled=("CANCELLED-LATE", "LOST-CANCELLED"))
        shop.wait(lambda: all("order.closed" in receiver.types(name) for name in ("CANCELLED-LATE", "LOST-CANCELLED")))
    shop.stop_services()


def take_back(shop: OperatedDeployment, order_id: str, options: str = "") -> None:
    """Return the order's goods with a prepaid label, and refund them."""
    shop.call(f"returns create {order_id} --all --label")
    shop.wait(
        lambda: shop.query(
            f"SELECT 1 FROM events WHERE stream = 'returns-{order_id}' AND type = 'ReturnLabelPurchased'"
        )
    )
    shop.call(f"returns receive {order_id} 1 --restock --refund {options}")


@contextmanager
def _erasing(shop: OperatedDeployment, order_id: str) -> Iterator[None]:
    """Erase the order's customer while the block runs, because the command waits for the key caches."""
    with ThreadPoolExecutor(1) as pool:
        erasure = pool.submit(shop.call, f"customers erase customer-{order_id.lower()} --reason request --yes")
        yield
        erasure.result()


def _back_up(original: Original, cluster: Cluster) -> None:
    dump = GUIDE.shell_blocks_under("Dump")[0].strip()
    run_script(f"{dump}\n{dump} --format=plain --file=orderwright.sql", original.folder, DATABASE_URL=cluster.dsn)
    _take_base_backup(cluster, original.folder / "base")
    [(original.backup_time,)] = execute(cluster.dsn, "SELECT clock_timestamp()::text")


def _take_base_backup(cluster: Cluster, target: Path) -> None:
    script = GUIDE.shell_blocks_under("Base backup")[0].replace("--checkpoint", "--no-sync --checkpoint")
    run_script(script, target.parent, PRIMARY=cluster.dsn, BACKUP=str(target / "data"))


def _start(folder: Path, **settings: str) -> Cluster:
    """Start a server, and wait for the end of any recovery."""
    folder.mkdir(exist_ok=True)
    (folder / "password").write_text(PASSWORD)
    cluster = Cluster(folder, settings)
    await_that(lambda: execute(cluster.dsn, "SELECT pg_is_in_recovery()") == [(False,)], within_s=WAIT_S)
    return cluster


def _plain_dump(original: Original, folder: Path) -> Cluster:
    """Restore into the original server, which starts no new timeline."""
    cluster = _start(shutil.copytree(original.folder / "postgres", folder))
    for statement in ("DROP DATABASE orderwright", "CREATE DATABASE orderwright"):
        execute(make_conninfo(cluster.dsn, dbname="postgres"), statement)
    run_script(GUIDE.shell_blocks_under("Restore a dump")[1], original.folder, DATABASE_URL=cluster.dsn)
    return cluster


def _custom_dump(original: Original, folder: Path) -> Cluster:
    cluster = _start(folder)
    run_script(GUIDE.shell_blocks_under("Restore a dump")[0], original.folder, DATABASE_URL=cluster.dsn)
    return cluster


def _base_backup(original: Original, folder: Path) -> Cluster:
    shutil.copytree(original.folder / "base", folder)
    run_script(GUIDE.shell_blocks_under("Base backup")[1], original.folder, BACKUP=str(folder / "data"))
    return _start(folder)


def _point_in_time(original: Original, folder: Path) -> Cluster:
    """Restore a base backup from before the first order, and replay the archive up to the time of the other backups."""
    shutil.copytree(original.folder / "earlier", folder)
    paths = {"BACKUP": str(folder / "data"), "ARCHIVE": str(original.folder / "archive")}
    script = GUIDE.shell_blocks_under("Point-in-time recovery")[0]
    run_script(script, original.folder, TARGET=original.backup_time, **paths)
    return _start(folder)


def _upgrade(original: Original, folder: Path) -> Cluster:
    """Upgrade the original server, which loses nothing."""
    pg_upgrade(shutil.copytree(original.folder / "postgres", folder.with_name("old")), find_binaries(), folder)
    shutil.rmtree(folder.with_name("old"))
    return _start(folder)


METHODS = {
    "plain-dump": _plain_dump,
    "custom-dump": _custom_dump,
    "base-backup": _base_backup,
    "point-in-time": _point_in_time,
    "pg_upgrade": _upgrade,
}
