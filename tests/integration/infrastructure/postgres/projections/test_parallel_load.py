"""A replay that divides a custom projection's orders among processes."""

import os
import signal

import psycopg
import pytest

from orderwright import CommandRefused, Misconfigured, Projection, StoreUnavailable, Table, events, handles
from orderwright.application.pipeline.projections.projection import instantiate
from orderwright.infrastructure.postgres.projections import PostgresRebuild, bulk_load, parallel_load, status, verify
from orderwright.infrastructure.postgres.projections.comparison import diff
from orderwright.workers.projector.replay import replay
from tests.kit.event_histories import generate_history, store_events
from tests.kit.faults.signals import children_of
from tests.kit.postgres.projections import execute
from tests.kit.waiting import await_that

BUILD = "SELECT positions FROM projection_versions WHERE name = 'totals' AND slot = 'build'"


class Totals(Projection):
    name = "totals"
    independent_orders = True
    rows = Table(name, {"order_id": "text", "steps": "text", "moved": "bigint"}, key=["order_id"])

    @handles(events.OrderPlaced, events.Authorized, events.HandedOver, events.OrderClosed)
    def step(self, envelope, batch):
        row = batch.get(self.rows, order_id=envelope.order_id) or {}
        batch.upsert(self.rows, order_id=envelope.order_id, steps=f"{row.get('steps')} {envelope.position}")

    @handles(events.MoneyMoved)
    def moved(self, envelope, batch):
        batch.increment(self.rows, order_id=envelope.order_id, moved=1)


class Writers(Projection):
    name = "writers"
    independent_orders = True
    rows = Table(name, {"order_id": "text", "pid": "integer"}, key=["order_id"])

    @handles(events.OrderPlaced)
    def placed(self, envelope, batch):
        batch.upsert(self.rows, order_id=envelope.order_id, pid=os.getpid())


class ReadsAnotherOrder(Totals):
    def moved(self, envelope, batch):
        try:
            batch.get(self.rows, order_id="order.1")
        except Exception:  # noqa: BLE001 - a careless handler must not hide the error
            return


class WritesAnotherOrder(Totals):
    def moved(self, envelope, batch):
        batch.increment(self.rows, order_id="all orders", moved=1)


@pytest.fixture(autouse=True)
def later_events(database, monkeypatch):
    monkeypatch.setattr(parallel_load, "MIN_EVENTS_FOR_SHARES", 1)
    monkeypatch.setattr(parallel_load, "usable_cores", lambda: 3)
    history = generate_history(21, 1000).appended
    store_events(database, history[:900])
    return history[900:]


def assert_matches_the_events(database, outcomes):
    assert {outcome.reason for outcome in outcomes} == {""}
    assert execute(database, "SELECT count(*) > 5 AND sum(moved) > 0 FROM totals") == [(True,)]
    assert verify(database, [Totals()]) == []


def test_each_process_takes_a_share_and_the_parent_applies_later_events(database, later_events):
    with PostgresRebuild(database, [Totals(), Writers()], page=30) as rebuild:
        store_events(database, later_events)
        progress = [rebuild.fill()]
        while len(set(progress[-1])) > 1:
            progress.append(rebuild.fill())
        assert progress == sorted(progress)
        outcomes = rebuild.switch()
    assert execute(database, "SELECT count(DISTINCT pid) FROM writers") == [(3,)]
    assert_matches_the_events(database, outcomes)


def test_a_small_replay_starts_no_process(database, monkeypatch):
    monkeypatch.undo()
    replay(PostgresRebuild(database, [Writers()]))
    assert execute(database, "SELECT DISTINCT pid FROM writers") == [(os.getpid(),)]


@pytest.mark.parametrize(("cores_afterwards", "is_still_declared"), [(1, True), (2, True), (2, False)])
def test_a_replay_resumes_after_a_killed_child(
    database, later_events, monkeypatch, cores_afterwards, is_still_declared
):
    monkeypatch.setattr(bulk_load, "BUFFER_ROWS", 1)
    others = set(children_of(os.getpid()))

    def run():
        with psycopg.connect(database) as blocker, PostgresRebuild(database, [Totals()], page=5) as rebuild:
            rebuild.fill()
            blocker.execute("LOCK orderwright_build.totals")
            os.kill(min(set(children_of(os.getpid())) - others), signal.SIGKILL)
            blocker.rollback()
            rebuild.switch()

    with pytest.raises(StoreUnavailable, match="child process of the replay failed"):
        run()
    await_that(lambda: status(database, ["totals"])[0].state == "running", within_s=30)
    [(positions,)] = execute(database, BUILD)
    assert len(positions) == 3
    assert len(set(positions)) > 1
    with pytest.raises(CommandRefused, match="was interrupted"):
        diff(database, Totals())

    store_events(database, later_events)
    monkeypatch.setattr(parallel_load, "usable_cores", lambda: cores_afterwards)
    monkeypatch.setattr(Totals, "independent_orders", is_still_declared)
    assert_matches_the_events(database, replay(PostgresRebuild(database, [Totals()], resume="required")))


@pytest.mark.parametrize("projection", [ReadsAnotherOrder, WritesAnotherOrder])
def test_a_false_declaration_fails_at_the_same_event_with_and_without_shares(database, monkeypatch, projection):
    [divided] = replay(PostgresRebuild(database, [projection()]))
    monkeypatch.undo()
    [whole] = replay(PostgresRebuild(database, [projection()]))
    assert "independent_orders" in divided.reason
    assert (divided.reason, divided.position) == (whole.reason, whole.position)
    assert execute(database, "TABLE totals") == []


def test_a_declaration_is_refused_for_shared_rows_and_for_stock_events():
    class ByDay(Writers):
        days = Table("days", {"day": "date"}, key=["day"])

    class WithStock(Writers):
        @handles(events.StockAllocated)
        def allocated(self, envelope, batch): ...

    with pytest.raises(Misconfigured, match="the key of days must include order_id"):
        instantiate(ByDay)
    with pytest.raises(Misconfigured, match="cannot handle StockAllocated"):
        instantiate(WithStock)
