"""Let workers of two releases share one backlog through a migration, kills and a rollback.

Slow services keep jobs waiting until the rollback is complete. Run pytest with `-rP` to see each release's share.
"""

import signal
from contextlib import ExitStack

import pytest

from tests.kit.postgres.backups import execute
from tests.kit.program import order_line
from tests.kit.waiting import await_that
from tests.system.upgrade.installation import Installation
from tests.system.upgrade.releases import ROLLING_ROUTES
from tests.system.upgrade.traffic import IN_STOCK, PRICE, TIMEOUT_S

pytestmark = [pytest.mark.process, pytest.mark.night, pytest.mark.timeout(600)]

ORDERS = [f"A-{number}" for number in range(450)]
SLOW_CALLS = {operation: {"fixed_ms": 400} for operation in ("authorize", "capture")}
EVENTS_PER_PHASE = 150
"""How many events each worker must store before the test continues. An order has about 16."""
WAITING_JOBS = "SELECT 1 FROM step_runs WHERE state = 'ready' AND due_at <= now() LIMIT 1"


@pytest.fixture(params=ROLLING_ROUTES)
def route(request):
    return ROLLING_ROUTES[request.param]


@pytest.fixture(params=["pgmq", pytest.param("rabbitmq", marks=pytest.mark.rabbitmq)])
def releases(request, route, *, empty_database, login, simulator, tmp_path):
    """The old and the new release, with the same settings."""
    environment = {
        "DATABASE_URL": login,
        "ORDERWRIGHT_GATEWAY_URL": simulator.url,
        "ORDERWRIGHT_LEASE_S": "6",
        "ORDERWRIGHT_CALL_THREADS": "2",
    }
    if request.param == "rabbitmq":
        environment["ORDERWRIGHT_BROKER_URL"] = request.getfixturevalue("make_rabbitmq")().start()
    old_release, new_release = route
    old = old_release(tmp_path / "old", environment)
    new = new_release(tmp_path / "new", environment)
    return Installation(old, empty_database), Installation(new, empty_database)


class Worker:
    """A worker process. Its name in `holders` and in an event's actor ends with the process ID."""

    def __init__(self, stack, release):
        self._running = stack.enter_context(release.program.running("worker"))
        self._dsn = release.dsn
        self._name = f"worker@%:{self._running.process.pid}"

    def count_events(self):
        return execute(self._dsn, f"SELECT count(*) FROM events WHERE meta->>'actor' LIKE '{self._name}'")[0][0]

    def await_events(self, total):
        await_that(
            lambda: self.count_events() >= total, self._running.log.read_text, within_s=TIMEOUT_S, interval_s=0.2
        )

    def kill_while_busy(self):
        await_that(self._claimed_jobs, self._running.log.read_text, within_s=TIMEOUT_S)
        assert self._running.stop(signal.SIGKILL).code == -signal.SIGKILL

    def stop(self):
        assert self._running.stop().code == 0

    def _claimed_jobs(self):
        holders = f"SELECT id FROM holders WHERE name LIKE '{self._name}'"
        return execute(self._dsn, f"SELECT 1 FROM step_runs WHERE state = 'running' AND holder IN ({holders})")


def submit(release, order_ids):
    orders = [order_line(0, order_id=order_id, email="customer@example.com") for order_id in order_ids]
    (release.program.folder / "orders.jsonl").write_bytes(b"\n".join(orders))
    release.run("submit orders.jsonl")


def await_work_by(*workers):
    totals = [worker.count_events() + EVENTS_PER_PHASE for worker in workers]
    for worker, total in zip(workers, totals, strict=True):
        worker.await_events(total)


def check_each_side_effect_happened_once(simulator):
    for table in ("authorizations", "captures"):
        assert sorted(simulator.rows(f"SELECT order_id, amount FROM {table}")) == sorted((o, PRICE) for o in ORDERS)
    parcels = sorted((f"{order_id}+1",) for order_id in ORDERS)
    assert sorted(simulator.rows("SELECT fulfillment_id FROM labels")) == parcels
    assert sorted(simulator.rows("SELECT fulfillment_id FROM scans JOIN labels USING (tracking)")) == parcels
    emails = simulator.rows("SELECT order_id FROM mails WHERE template = 'parcel_shipped'")
    assert sorted(order_id for (order_id,) in emails) == sorted(ORDERS)
    assert simulator.rows("SELECT 1 FROM voids UNION SELECT 1 FROM refunds") == []


def test_each_job_takes_effect_once_despite_a_migration_kills_and_a_rollback(releases, simulator):
    old, new = releases
    old.migrate()
    old.run("broker setup --wait 60")
    old.run(f"stock receive MAIN {IN_STOCK} {len(ORDERS) + 1} --delivery D-1")
    simulator.behave(latency_of=SLOW_CALLS)

    with ExitStack() as stack:
        for role in ("relay", "projector"):
            stack.enter_context(old.program.running(role))
        old_survivor, old_victim = Worker(stack, old), Worker(stack, old)
        submit(old, ORDERS[::3])
        await_work_by(old_survivor, old_victim)
        new.run("migrate up --no-refill")
        new.run("migrate grants --existing")
        assert execute(old.dsn, WAITING_JOBS)

        new_survivor, new_victim = Worker(stack, new), Worker(stack, new)
        submit(old, ORDERS[1::3])
        await_work_by(new_survivor, new_victim, old_survivor, old_victim)
        old_victim.kill_while_busy()
        new_victim.kill_while_busy()
        submit(new, ORDERS[2::3])
        await_work_by(new_survivor, old_survivor)

        new_survivor.kill_while_busy()
        assert execute(old.dsn, WAITING_JOBS)
        old.run("migrate up")
        old.run("migrate grants --existing")
        old_replacement = Worker(stack, old)
        await_work_by(old_replacement)
        simulator.reset()
        old.await_event("OrderClosed", *ORDERS)
        old.await_workers()
        assert old.attention() == set()
        old_survivor.stop()
        old_replacement.stop()

    check_each_side_effect_happened_once(simulator)
    assert execute(old.dsn, "SELECT order_id, step, reason FROM dead_letters") == []
    assert [(row["on_hand"], row["allocated"]) for row in old.query("stock show")] == [(1, 0)]
    for release in releases:
        assert release.run("reconcile --json").json() == []
        release.run("replay --verify")
    by_old = sum(worker.count_events() for worker in (old_survivor, old_victim, old_replacement))
    by_new = sum(worker.count_events() for worker in (new_survivor, new_victim))
    print(f"The old release stored {by_old} events, and the new one {by_new}.")  # noqa: T201
