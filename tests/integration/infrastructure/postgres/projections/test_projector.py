"""Tests that the projector applies each event exactly once despite crashes and concurrency, and tests its queries."""

import multiprocessing
import os
import re
import signal
from collections import Counter
from collections.abc import Sequence
from contextlib import closing
from datetime import timedelta

import psycopg
import pytest

from orderwright.application.pipeline.ports.projector import Stopped
from orderwright.application.pipeline.projections.envelope import EventEnvelope
from orderwright.application.pipeline.projections.order_stages import FULFILLMENTS, PAYMENTS
from orderwright.application.pipeline.projections.query_interface import OrderFilter
from orderwright.infrastructure.postgres.leases import PostgresLeases
from orderwright.infrastructure.postgres.projections import PostgresProjector, status, verify
from orderwright.infrastructure.postgres.projections.builtin_projections import OrderSummaries, StockLevels
from orderwright.infrastructure.postgres.projections.queries import ReadModelQueries
from orderwright.infrastructure.postgres.projections.row_store import PostgresRowStore
from tests.kit.event_histories import generate_history, store_events
from tests.kit.postgres.projections import (
    NAMES,
    STOCK_MODEL_NAMES,
    catch_up,
    damaged_events,
    execute,
    insert_unknown_event,
    queries,
    tables,
)

HOUR = timedelta(hours=1)


def test_the_read_models_are_a_fold_of_the_events(database: str) -> None:
    store_events(database, generate_history(1, 400).finish().appended)
    catch_up(database, page=37)
    assert verify(database) == []


def test_page_size_does_not_affect_the_rows(database: str) -> None:
    history = generate_history(2, 300).appended
    store_events(database, history[:150])
    catch_up(database, page=1000)
    store_events(database, history[150:])
    catch_up(database, page=1)
    assert verify(database) == []


def test_counts_of_stages_are_those_of_the_orders(database: str) -> None:
    store_events(database, generate_history(3, 400).appended)
    catch_up(database, page=20)
    counted = {stage: orders for stage, orders in queries(database).counts().items() if orders}
    assert counted == dict(execute(database, "SELECT stage, count(*) FROM order_summary_v1 GROUP BY 1"))
    assert len(counted) > 3


def test_projector_skips_a_locked_read_model(database: str) -> None:
    store_events(database, generate_history(4, 100).appended)
    first, second = PostgresProjector(database, page=10), PostgresProjector(database, page=10)
    with psycopg.connect(database) as holder:
        holder.execute("SELECT pg_advisory_xact_lock(7303, hashtext('order_summary'))")
        second.advance()
        positions = {line.name: line.position for line in status(database)}
    assert positions["order_summary"] == 0
    assert positions["stock_levels"] > 0
    while first.advance().more or second.advance().more:
        pass
    for projector in (first, second):
        projector.close()
    assert verify(database) == []


def test_two_projectors_at_once_count_nothing_twice(database: str) -> None:
    store_events(database, generate_history(5, 400).appended)
    context = multiprocessing.get_context("spawn")
    processes = [context.Process(target=catch_up, args=(database,), kwargs={"page": 7}) for _ in range(2)]
    for process in processes:
        process.start()
    for process in processes:
        process.join(60)
    assert [process.exitcode for process in processes] == [0, 0]
    catch_up(database)
    assert verify(database) == []


def test_a_projector_that_lost_its_lease_moves_no_checkpoint(database: str) -> None:
    store_events(database, generate_history(9, 50).appended)
    table = PostgresLeases(database)
    owner = table.register("owner", HOUR)
    held = {name: table.acquire(f"projector:{name}", owner, HOUR) for name in NAMES}
    grants = {name: grant for name, grant in held.items() if grant is not None}
    assert list(grants) == NAMES
    projector = PostgresProjector(database)
    table.release(grants["order_summary"])
    result = projector.advance(grants)
    assert result.lost == ["order_summary"]
    positions = {line.name: line.position for line in status(database)}
    assert positions.pop("order_summary") == 0
    assert all(positions.values())
    assert projector.advance({}).events == 0
    projector.close()
    table.abandon(owner)


class KilledAfterApplying(OrderSummaries):
    """Kills the process after writing rows and before updating the checkpoint."""

    def apply(self, store: PostgresRowStore, events: Sequence[EventEnvelope]) -> None:
        super().apply(store, events)
        os.kill(os.getpid(), signal.SIGKILL)


def die_while_projecting(dsn: str) -> None:
    projector = PostgresProjector(dsn, ["order_summary"], page=50)
    projector._models = [KilledAfterApplying()]
    projector.advance()


def test_a_projector_killed_between_rows_and_checkpoint_leaves_neither(database: str) -> None:
    store_events(database, generate_history(6, 200).appended)
    projector = PostgresProjector(database, page=30)
    projector.advance()
    projector.close()
    before = tables(database)
    process = multiprocessing.get_context("spawn").Process(target=die_while_projecting, args=(database,))
    process.start()
    process.join(60)
    assert process.exitcode == -signal.SIGKILL
    assert tables(database) == before
    catch_up(database)
    assert verify(database) == []


def test_an_unknown_stock_event_stops_the_projections_that_read_it_and_no_other(database: str) -> None:
    history = generate_history(7, 120).appended
    store_events(database, history[:60])
    position = insert_unknown_event(database, "stock-berlin+new")
    store_events(database, history[60:])
    projector = PostgresProjector(database)
    stopped = projector.advance().stopped
    assert [(stop.name, stop.position) for stop in stopped] == [(name, position) for name in STOCK_MODEL_NAMES]
    lines = {line.name: line for line in status(database)}
    assert (lines["stock_levels"].state, lines["stock_levels"].position) == ("stopped", position - 1)
    assert "OrderTeleported" in lines["stock_levels"].reason
    assert lines["stock_levels"].lag_s > 0
    assert (lines["order_summary"].state, lines["order_summary"].lag_events) == ("running", 0)
    assert projector.advance().stopped == []
    projector.close()
    assert verify(database) == []


def test_a_stopped_projector_resumes_after_another_passes_the_event(database: str) -> None:
    history = generate_history(9, 160).appended
    store_events(database, history[:80])
    with closing(PostgresProjector(database)) as first:
        with damaged_events(database, "data = '[]'", "position = 1"):
            assert "stock_levels" in [stop.name for stop in first.advance().stopped]
        catch_up(database)
        store_events(database, history[80:])
        assert first.advance().stopped == []
    assert {(line.state, line.reason, line.lag_events) for line in status(database)} == {("running", "", 0)}
    assert verify(database) == []


def test_a_newer_projector_applies_the_event_that_an_older_one_set_aside(
    database: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    history = generate_history(9, 160).appended
    store_events(database, history[:80])
    insert_unknown_event(database, "order-order.1")
    store_events(database, history[80:])
    catch_up(database)
    assert {(line.state, line.lag_events) for line in status(database)} == {("running", 0)}
    assert all("OrderTeleported" in difference.row["reason"] for difference in verify(database))
    upgrade(monkeypatch)
    catch_up(database)
    assert verify(database) == []


def upgrade(monkeypatch: pytest.MonkeyPatch) -> None:
    """Simulate a release that can decode the unknown event."""
    from orderwright.domain.order import CancellationRefused, CancelReason
    from orderwright.infrastructure.serialization import codec
    from tests.kit.event_histories import START

    decode = codec.decode
    event = CancellationRefused(reason=CancelReason.OTHER, why="w", offered="return", by="b", at=START)

    def upgraded(name: str, schema: int, data: bytes | str) -> object:
        return event if name == "OrderTeleported" else decode(name, schema, data)

    monkeypatch.setattr(codec, "decode", upgraded)


class Poisoned(StockLevels):
    """Fails on the event at the given position."""

    def __init__(self, position: int) -> None:
        self._position = position

    def apply(self, store: PostgresRowStore, events: Sequence[EventEnvelope]) -> None:
        super().apply(store, events)
        if any(event.position == self._position for event in events):
            store.execute(b"SELECT 1 / 0")


def test_a_failing_apply_stops_right_before_the_event_at_fault(database: str) -> None:
    store_events(database, generate_history(10, 100).appended)
    culprit = execute(database, "SELECT position FROM events WHERE stream LIKE 'stock-%' ORDER BY 1 OFFSET 20")[0][0]
    projector = PostgresProjector(database, ["stock_levels", "order_summary"])
    projector._models[0] = Poisoned(culprit)
    (stop,) = projector.advance().stopped
    projector.close()
    assert isinstance(stop, Stopped)
    assert (stop.name, stop.position) == ("stock_levels", culprit)
    assert "DivisionByZero" in stop.reason
    assert execute(database, "SELECT max(position) < %s FROM stock_levels_v1", culprit) == [(True,)]
    assert verify(database) == []


def test_projector_waits_for_an_append_in_progress(database: str) -> None:
    store_events(database, generate_history(11, 50).appended)
    with psycopg.connect(database) as appender:
        appender.execute("SELECT pg_advisory_xact_lock_shared(7301, 1)")
        catch_up(database)
        assert {line.position for line in status(database)} == {0}
        with closing(PostgresProjector(database)) as projector:
            assert projector.advance().held_back
    catch_up(database)
    assert {line.lag_events for line in status(database)} == {0}


def summaries(read: ReadModelQueries, criteria: OrderFilter, *, limit: int = 50, before: int | None = None):
    return [order.summary for order in read.page(criteria, limit=limit, before=before)]


def test_orders_are_listed_newest_first_and_page_by_page(database: str) -> None:
    store_events(database, generate_history(12, 400).appended)
    catch_up(database)
    read = queries(database)
    order_ids, before = list[str](), None
    while page := summaries(read, OrderFilter(), limit=3, before=before):
        order_ids += [row.order_id for row in page]
        before = page[-1].placed_position
    assert order_ids == [
        row[0] for row in execute(database, "SELECT order_id FROM order_summary_v1 ORDER BY placed_position DESC")
    ]


HAS_MUG = """EXISTS (
    SELECT FROM events e CROSS JOIN jsonb_array_elements(e.data -> 'lines') AS line
    WHERE e.position = s.placed_position AND line ->> 'sku' = 'mug')"""
STUCK = "(holds <> '{}' OR payment = 'unpaid') AND outcome IS NULL"


@pytest.mark.parametrize(
    ("criteria", "condition"),
    [
        (OrderFilter(stage="closed"), "stage = 'closed'"),
        (OrderFilter(payment="paid"), "payment = 'paid'"),
        (OrderFilter(fulfillment="cancelled"), "fulfillment = 'cancelled'"),
        (OrderFilter(hold="OTHER"), "'OTHER' = ANY (holds)"),
        (OrderFilter(prefix="order.1"), "order_id LIKE 'order.1%'"),
        (OrderFilter(stage="closed", payment="paid"), "stage = 'closed' AND payment = 'paid'"),
        (OrderFilter(customers=["customer-1", "customer-2"]), "customer_id IN ('customer-1', 'customer-2')"),
        (OrderFilter(sku="mug"), HAS_MUG),
        (
            OrderFilter(sku="mug", stage="closed", prefix="order."),
            f"{HAS_MUG} AND stage = 'closed' AND order_id LIKE 'order.%'",
        ),
        (OrderFilter(stuck=True), STUCK),
        (OrderFilter(stuck=True, sku="mug", hold="OTHER"), f"{STUCK} AND {HAS_MUG} AND 'OTHER' = ANY (holds)"),
    ],
)
def test_filters_return_matching_orders_across_pages(
    many_orders: ReadModelQueries, criteria: OrderFilter, condition: str
) -> None:
    rows = execute(
        many_orders._database.dsn,
        f"SELECT order_id FROM order_summary_v1 s WHERE {condition} ORDER BY placed_position DESC",
    )
    order_ids, before = list[str](), None
    while page := summaries(many_orders, criteria, limit=3, before=before):
        order_ids += [row.order_id for row in page]
        before = page[-1].placed_position
    assert order_ids == [row[0] for row in rows]
    assert order_ids


def test_prefix_search_finds_orders_beyond_the_recent_scan_limit(
    many_orders: ReadModelQueries, monkeypatch: pytest.MonkeyPatch
) -> None:
    (oldest,) = execute(
        many_orders._database.dsn, "SELECT order_id FROM order_summary_v1 ORDER BY placed_position LIMIT 1"
    )[0]
    monkeypatch.setattr("orderwright.infrastructure.postgres.projections.order_list.RECENT_SCAN_LIMIT", 2)
    monkeypatch.setattr("orderwright.infrastructure.postgres.projections.order_list.COMMON_PREFIX_THRESHOLD", 1)
    assert oldest in [row.order_id for row in summaries(many_orders, OrderFilter(prefix=oldest))]


def test_status_lists_match_the_table_constraints(database: str) -> None:
    """If the table allowed a status that the lists lack, list queries would miss those orders."""
    rows = execute(
        database,
        "SELECT pg_get_constraintdef(oid) FROM pg_constraint "
        "WHERE conrelid = 'order_summary_v1'::regclass AND contype = 'c'",
    )
    allowed = {frozenset(re.findall("'([a-z_]+)'", text)) for (text,) in rows}
    assert {frozenset(PAYMENTS), frozenset(FULFILLMENTS)} <= allowed


def test_orders_are_counted_by_minute(database: str) -> None:
    history = generate_history(14, 300).appended
    store_events(database, history)
    catch_up(database, page=7)
    counted = execute(database, "SELECT sum(accepted), sum(closed), sum(died) FROM order_rates_v1")
    kinds = Counter(type(event).__name__ for _, event in history)
    assert counted == [(kinds["OrderPlaced"], kinds["OrderClosed"], kinds["StepFailed"])]
    assert sum(rate.accepted for rate in queries(database).rates(60)) == kinds["OrderPlaced"]
    execute(database, "UPDATE order_rates_v1 SET minute = minute - interval '1 hour'")
    assert queries(database).rates(60) == []


@pytest.fixture(scope="module")
def many_orders(module_database: str) -> ReadModelQueries:
    store_events(module_database, generate_history(13, 600).appended)
    catch_up(module_database)
    return queries(module_database)


def test_stock_is_listed_by_warehouse_and_sku(many_orders: ReadModelQueries) -> None:
    everything = many_orders.stock()
    assert [(row.warehouse, row.sku) for row in everything] == sorted((row.warehouse, row.sku) for row in everything)
    assert all(row.available == max(0, row.on_hand - row.allocated - row.backordered) for row in everything)
    assert many_orders.stock(sku="lamp+shade", warehouse="leeds") == [
        r for r in everything if r.sku == "lamp+shade" and r.warehouse == "leeds"
    ]
    first = everything[0]
    assert many_orders.stock(after=(first.warehouse, first.sku)) == everything[1:]


def test_unknown_order_has_no_summary(many_orders: ReadModelQueries) -> None:
    assert many_orders.get_order("nobody") is None


def test_totals_add_up_to_the_orders(many_orders: ReadModelQueries) -> None:
    rows = many_orders.totals()
    assert sum(row.orders for row in rows) == sum(many_orders.counts().values())


def test_the_status_names_every_projection_before_any_has_begun(database: str) -> None:
    assert [(line.name, line.position, line.state) for line in status(database)] == [(n, 0, "running") for n in NAMES]
