"""Worker processes share the calls of a slow step."""

from collections import Counter
from contextlib import ExitStack

import psycopg
import pytest

from orderwright import Client
from tests.kit.program import order_line
from tests.kit.waiting import await_that
from tests.system.e2e import gated_step

pytestmark = pytest.mark.process

SLOTS = gated_step.step.concurrency


class Fleet:
    def __init__(self, program, database, stack):
        self.program = program
        self.stack = stack
        self.workers = []
        self.connection = stack.enter_context(psycopg.connect(database, autocommit=True))
        self.connection.execute(gated_step.CREATE)
        self.client = stack.enter_context(Client.connect(database))

    def add_workers(self, count):
        environment = {"ORDERWRIGHT_CUSTOM_STEPS": f"{gated_step.__name__}:step"}
        self.workers += [self.stack.enter_context(self.program.running("worker", **environment)) for _ in range(count)]
        for worker in self.workers:
            worker.await_output("registered")

    def receive(self, units):
        assert self.program.call("stock", "receive", "MAIN", "TEA", str(units), "--delivery", "D-1").code == 0

    def column(self, query):
        return [value for (value,) in self.connection.execute(query)]

    def await_equal(self, query, expected):
        await_that(lambda: self.column(query) == [expected], lambda: self.column(query), within_s=60)

    def await_full_workers(self):
        def shares():
            return Counter(self.column("SELECT pid FROM calls WHERE NOT is_open"))

        await_that(lambda: shares() == {worker.process.pid: SLOTS for worker in self.workers}, shares, within_s=60)

    def end_calls(self):
        self.connection.execute("UPDATE calls SET is_open = true; NOTIFY calls")

    def end_all_calls(self):
        self.connection.execute("ALTER TABLE calls ALTER is_open SET DEFAULT true")
        self.end_calls()


CLOSED = "SELECT count(*) FROM events WHERE type = 'OrderClosed'"
BACKLOG = "SELECT orderwright_backlog('custom')"


@pytest.fixture
def fleet(program, database, simulator):
    program.environment["ORDERWRIGHT_GATEWAY_URL"] = simulator.url
    with ExitStack() as stack:
        yield Fleet(program, database, stack)


def test_each_worker_holds_only_the_calls_that_it_runs(fleet):
    fleet.receive(100)
    fleet.add_workers(2)
    fleet.client.submit_many(map(order_line, range(20)))
    fleet.await_full_workers()
    fleet.add_workers(1)
    fleet.await_full_workers()
    await_that(lambda: "the step:erp service" in fleet.program.call("doctor", "--all").out, within_s=60)
    # A worker's own new orders can join those that it has taken from the backlog.
    assert fleet.column(BACKLOG)[0] >= 20 - 2 * 3 * SLOTS
    fleet.client.submit(order_line(0, order_id="QUICK"))
    fleet.await_equal(CLOSED, 1)
    fleet.end_all_calls()
    fleet.await_equal(CLOSED, 21)
    assert len(fleet.column("SELECT order_id FROM calls")) == 20


@pytest.mark.night
def test_eight_workers_lose_nothing_while_some_are_killed_and_added(fleet):
    fleet.receive(120)
    fleet.add_workers(8)
    fleet.client.submit_many(map(order_line, range(120)))
    for _ in range(3):
        fleet.await_full_workers()
        for worker in (fleet.workers.pop(0), fleet.workers.pop()):
            worker.process.kill()
            worker.process.wait(30)
        fleet.end_calls()
        fleet.add_workers(2)
    fleet.await_full_workers()
    fleet.end_all_calls()
    fleet.await_equal(CLOSED, 120)
    result = fleet.program.call("reconcile", "--json")
    assert (result.code, result.json()) == (0, [])
    assert "capture: recorded EUR 600.00, at the gateway EUR 600.00" in result.err
