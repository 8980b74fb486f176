"""Replace the processes of the previous release one by one while orders arrive, and roll back in the same way.

The installation has a hosted database with separate roles, RabbitMQ, two API processes behind Caddy and a custom
projection. The short form only upgrades. The full form upgrades, rolls back and upgrades again.
Run pytest with `-rP` to see the numbers of orders and refunds.
"""

import shutil
from collections import Counter
from contextlib import ExitStack
from functools import partial
from itertools import count

import psycopg
import pytest

from tests.kit.program import Program
from tests.kit.servers.postgres import memory_directory
from tests.kit.servers.selection import new_rabbitmq
from tests.kit.waiting import await_that
from tests.system.upgrade import unreadable
from tests.system.upgrade.installation import Installation
from tests.system.upgrade.load_balancer import LoadBalancer
from tests.system.upgrade.record_surface import run_script
from tests.system.upgrade.releases import PREVIOUS_RELEASE, checkout_release
from tests.system.upgrade.traffic import (
    IN_STOCK,
    PRICE,
    REFUND,
    TIMEOUT_S,
    Api,
    Traffic,
    database_client,
    kombu_producer,
)

pytestmark = [
    pytest.mark.process,
    pytest.mark.rabbitmq,
    pytest.mark.timeout(600),
    pytest.mark.skipif(not shutil.which("caddy"), reason="Caddy is not installed (Debian: apt install caddy)"),
]

INITIAL_STOCK = 100_000
SINGLE_PROCESSES = ("relay", "projector", "intake", "dlq-consumer")
IGNORED_CHECKS = {"migrations", "fsync", "synchronous_commit", "full_page_writes"}
"""Migrations can be pending before an upgrade, and the test server turns the three settings off."""


@pytest.fixture
def empty_database(hosted_postgres):
    with hosted_postgres.empty_database() as dsn:
        yield dsn


@pytest.fixture
def broker_url(tmp_path_factory):
    """A dedicated node, because the messages of other tests would become dead letters."""
    with memory_directory(tmp_path_factory.mktemp("rabbitmq")) as directory, ExitStack() as stack:
        node, cleanup = new_rabbitmq(directory)
        stack.callback(cleanup)
        yield node.start()


@pytest.fixture
def releases(empty_database, login, broker_url, simulator, tmp_path):
    """The previous release and this checkout, with the same settings and custom projection."""
    environment = {
        "DATABASE_URL": login,
        "ORDERWRIGHT_BROKER_URL": broker_url,
        "ORDERWRIGHT_GATEWAY_URL": simulator.url,
        "ORDERWRIGHT_PROJECTIONS": "daily_revenue:DailyRevenue",
    }
    old = checkout_release(PREVIOUS_RELEASE, tmp_path / "old", environment)
    new = Program(tmp_path / "new", environment)
    new.folder.mkdir()
    for program in (old, new):
        shutil.copy(old.source / "examples/daily_revenue.py", program.folder)
    return Installation(old, empty_database), Installation(new, empty_database)


class Fleet:
    """The installation's processes by name. Each one can run either release."""

    def __init__(self, stack, proxy, database, worker_count):
        self.proxy = proxy
        self.database = database
        self.workers = [f"worker-{number}" for number in range(worker_count)]
        self.apis = {f"api-{port}": port for port in proxy.upstreams}
        self.commands = {
            **dict.fromkeys(self.workers, ("worker",)),
            **{name: (name,) for name in SINGLE_PROCESSES},
            **{name: ("web", "--serve=api", f"--port={port}") for name, port in self.apis.items()},
        }
        self._stack = stack
        self._processes = {}
        self._numbers = count()

    def start(self, release, *names):
        """Start the processes, and wait until their readiness probes pass."""
        directories = {name: release.program.folder / f"runtime-{next(self._numbers)}" for name in names}
        for name, directory in directories.items():
            directory.mkdir()
            running = release.program.running(*self.commands[name], ORDERWRIGHT_RUNTIME_DIR=str(directory))
            self._processes[name] = self._stack.enter_context(running)
        for name, directory in directories.items():
            is_ready = partial(self._is_ready, release, name, directory)
            await_that(is_ready, self._processes[name].log.read_text, within_s=TIMEOUT_S, interval_s=0.1)

    def stop(self, name):
        self._assert_running(name)
        result = self._processes.pop(name).stop()
        assert result.code == 0, (name, result)

    def await_work_by(self, *groups):
        """Wait until a worker of each group has stored a new event. An event's actor ends with the process ID."""
        (start,) = self.database.execute("SELECT max(position) FROM events").fetchone()
        query = "SELECT 1 FROM events WHERE position > %s AND meta->>'actor' LIKE ANY(%s) LIMIT 1"
        actors = [[f"worker@%:{self._processes[name].process.pid}" for name in group] for group in groups]
        await_that(
            lambda: all(self.database.execute(query, [start, group]).fetchone() for group in actors), within_s=TIMEOUT_S
        )

    def pause_refunds(self, release):
        """Pause the step, and wait until every worker has logged the new setting."""
        logs = [self._processes[name].log for name in self.workers]
        offsets = {log: log.stat().st_size for log in logs}
        release.run("settings set paused=refund --reason test")
        await_that(lambda: all(b'"changed": ["paused"]' in log.read_bytes()[offsets[log] :] for log in logs))

    def has_event(self, stream, event):
        return self.database.execute("SELECT 1 FROM events WHERE stream = %s AND type = %s", [stream, event]).fetchone()

    def _is_ready(self, release, name, directory):
        self._assert_running(name)
        return release.program.call("health", "ready", "--runtime-dir", directory).code == 0

    def _assert_running(self, name):
        assert self._processes[name].process.poll() is None, self._processes[name].log.read_text()


def replace(fleet, traffic, target, *names):
    """Replace the processes one by one. While each is down, an order arrives on every channel."""
    for name in names:
        with ExitStack() as stack:
            if name in fleet.apis:
                stack.enter_context(fleet.proxy.without(fleet.apis[name]))
                traffic.api.await_current_request()
            fleet.stop(name)
            traffic.submit_on_each_channel()
            fleet.start(target, name)


def place_backorders(release, traffic, sku):
    """Return orders whose first parcel has shipped, and whose second one waits for the SKU."""
    orders = traffic.submit_on_each_channel(sku)
    release.await_event("Captured", *orders)
    return orders


def supply_backorders(release, orders, sku):
    assert release.orders_with("OrderClosed").isdisjoint(orders)
    release.run(f"stock receive MAIN {sku} {len(orders)} --delivery D-{sku}")
    release.await_event("OrderClosed", *orders)


def check_doctor(release):
    failures = [finding for finding in release.query("doctor") if finding["state"] == "fail"]
    assert {finding["check"] for finding in failures} <= IGNORED_CHECKS, str(failures)


def check_readable(previous):
    """Decode every event and job with the previous release, whose processes may have met only some of them."""
    assert run_script(unreadable.__file__, previous.program.source, previous.dsn) == []


def switch(fleet, traffic, source, target, sku):
    """Follow the manual with the target release, which must finish the source's refund and its backorders of the SKU."""
    backorders = place_backorders(source, traffic, sku)
    to_refund = traffic.submit("HTTP")
    check_doctor(target)
    target.run("migrate up --no-refill")
    target.run("migrate grants --existing")

    first_half, second_half = fleet.workers[::2], fleet.workers[1::2]
    first_api, second_api = fleet.apis
    replace(fleet, traffic, target, first_api, *first_half)
    fleet.await_work_by(first_half, second_half)
    replace(fleet, traffic, target, *SINGLE_PROCESSES)

    # The source's API approves a refund, which stays unpaid until only the target's workers are left.
    source.await_event("OrderClosed", to_refund)
    fleet.pause_refunds(source)
    with fleet.proxy.without(fleet.apis[first_api]):
        traffic.refund(to_refund)
    replace(fleet, traffic, target, *second_half, second_api)
    target.run("migrate up")
    target.run("replay --changed")

    assert to_refund not in target.orders_with("Refunded")
    target.run("settings unset paused --reason test")
    supply_backorders(target, backorders, sku)
    target.await_event("Refunded", to_refund)


def check_everything_happened_once(traffic, simulator, database):
    parcels = sorted(order for order, skus in traffic.orders.items() for _ in skus)  # each SKU ships separately
    for event in ("OrderPlaced", "OrderClosed"):
        streams = database.execute("SELECT stream FROM events WHERE type = %s", [event])
        assert sorted(stream.removeprefix("order-") for (stream,) in streams) == sorted(traffic.orders)

    captures = simulator.rows("SELECT order_id, amount FROM captures")
    assert sorted(captures) == [(order, PRICE) for order in parcels]
    refunds = simulator.rows("SELECT order_id, amount FROM refunds")
    assert sorted(refunds) == sorted((order, REFUND) for order in traffic.refunded)
    labels = simulator.rows("SELECT fulfillment_id, units FROM labels")
    assert sorted((parcel.partition("+")[0], size) for parcel, size in labels) == [(order, 1) for order in parcels]
    assert simulator.rows("SELECT count(*) FROM scans") == [(len(parcels),)]
    emails = simulator.rows("SELECT order_id, template FROM mails WHERE template IN ('parcel_shipped', 'refunded')")
    expected = [(order, "parcel_shipped") for order in parcels] + [(order, "refunded") for order in traffic.refunded]
    assert sorted(emails) == sorted(expected)

    revenue = database.execute("SELECT sum(captured), sum(refunded) FROM daily_revenue").fetchone()
    assert revenue == (PRICE * len(parcels), REFUND * len(traffic.refunded))
    assert database.execute("SELECT order_id, step, reason FROM dead_letters").fetchall() == []


@pytest.mark.parametrize(
    ("worker_count", "switch_count"),
    [pytest.param(2, 1, id="short"), pytest.param(4, 3, id="full", marks=pytest.mark.night)],
)
def test_no_submission_fails_during_a_rolling_upgrade_or_rollback(
    worker_count, switch_count, *, releases, broker_url, simulator, tmp_path
):
    old, new = releases
    old.migrate()
    old.run("replay --changed")
    old.run("broker setup --wait 60")
    old.run(f"stock receive MAIN {IN_STOCK} {INITIAL_STOCK} --delivery D-1")
    token = old.run("tokens create shop --scope submit --scope payments").out.strip()

    with ExitStack() as stack:
        database = stack.enter_context(psycopg.connect(old.dsn, autocommit=True))
        proxy = stack.enter_context(LoadBalancer(tmp_path).running())
        fleet = Fleet(stack, proxy, database, worker_count)
        fleet.start(old, *fleet.commands)
        traffic = Traffic(Api(proxy.port, token), fleet.has_event)
        traffic.add_channel("HTTP", traffic.api.submit)
        traffic.add_channel("KOMBU", stack.enter_context(kombu_producer(broker_url)))
        traffic.add_channel("CLIENT", stack.enter_context(database_client(old.program)))

        with traffic.running():
            long_backorders = place_backorders(old, traffic, "POT")
            current, other = old, new
            for number in range(switch_count):
                switch(fleet, traffic, current, other, f"LID-{number}")
                check_readable(old)
                current, other = other, current
                if number == 0:
                    traffic.add_channel("LATE", stack.enter_context(database_client(old.program)))
                traffic.submit_on_each_channel()
            supply_backorders(current, long_backorders, "POT")

        current.await_event("OrderClosed", *traffic.orders)
        current.await_event("Refunded", *traffic.refunded)
        current.await_workers()
        assert current.attention() == set()
        for name in fleet.commands:
            fleet.stop(name)
        check_readable(old)
        check_everything_happened_once(traffic, simulator, database)

    on_hand = {row["sku"]: row["on_hand"] for row in current.query("stock show") if row["on_hand"]}
    assert on_hand == {IN_STOCK: INITIAL_STOCK - len(traffic.orders)}
    for release in releases:
        assert release.run("reconcile --json").json() == []
        release.run("replay --verify")
    channels = Counter(order.partition("-")[0] for order in traffic.orders)
    backorders = sum(len(skus) > 1 for skus in traffic.orders.values())
    print(f"{channels.total()} orders {dict(channels)}, {len(traffic.refunded)} refunds, {backorders} backorders")  # noqa: T201
