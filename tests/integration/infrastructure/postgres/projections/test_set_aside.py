"""The built-in projections set a damaged order aside, and equal a replay once it is repaired."""

from contextlib import closing

import pytest

from examples.daily_revenue import DailyRevenue
from orderwright.infrastructure.postgres.projections import (
    PostgresProjector,
    PostgresRebuild,
    partition,
    projector,
    status,
    verify,
)
from orderwright.infrastructure.postgres.projections.versions import install
from orderwright.workers.projector.replay import replay
from tests.kit.event_histories import generate_history, store_events
from tests.kit.postgres.projections import ORDER_MODEL_NAMES, catch_up, damaged_events, execute

HISTORY = generate_history(40, 250).appended
FIRST_EVENT = "stream = 'order-order.1' AND version = 1"
DAMAGES = {
    "data": "data = '{}'",
    "type": "type = 'Mangled'",
    "another stream's event": "(type, schema, data) = (SELECT type, schema, data FROM events WHERE position = 1)",
}


def set_aside(dsn: str, name: str = "order_summary") -> list[str]:
    return [order_id for (order_id,) in execute(dsn, f"SELECT order_id FROM {name}_set_aside_v1 ORDER BY 1")]


def unlisted(dsn: str) -> list[str]:
    placed = "SELECT substr(stream, 7) FROM events WHERE stream ^@ 'order-'"
    return [order_id for (order_id,) in execute(dsn, f"{placed} EXCEPT SELECT order_id FROM order_summary_v1")]


def assert_running(dsn: str) -> None:
    assert {(line.state, line.lag_events) for line in status(dsn)} == {("running", 0)}


@pytest.mark.parametrize("damage", DAMAGES)
def test_other_orders_continue_and_a_running_projector_adds_the_repaired_one(database, monkeypatch, damage) -> None:
    monkeypatch.setattr(projector, "RETRY_INTERVAL_S", 0)
    store_events(database, HISTORY[:40])
    with closing(PostgresProjector(database)) as running:
        with damaged_events(database, DAMAGES[damage], FIRST_EVENT):
            running.advance()
            store_events(database, HISTORY[40:])
            running.advance()
            assert_running(database)
            assert unlisted(database) == set_aside(database) == ["order.1"]
        running.advance()
    assert verify(database) == []


def test_an_order_that_is_repaired_before_its_retry_gets_its_events_in_order(database) -> None:
    store_events(database, HISTORY[:10])
    with closing(PostgresProjector(database)) as running:
        with damaged_events(database, DAMAGES["data"], FIRST_EVENT):
            running.advance()
        store_events(database, HISTORY[10:])
        running.advance()
    assert unlisted(database) == ["order.1"]
    catch_up(database)
    assert verify(database) == []


def test_orders_that_stay_damaged_do_not_keep_others_set_aside_across_repartitioning(database, monkeypatch) -> None:
    monkeypatch.setattr("orderwright.infrastructure.postgres.projections.set_aside._ORDERS_PER_RETRY", 2)
    store_events(database, HISTORY)
    partition(database, 3)
    with damaged_events(database, DAMAGES["data"], FIRST_EVENT):
        with damaged_events(database, "data = '[]'", "stream !~ '^stock-' AND version = 2"):
            catch_up(database, page=50)
            assert len(set_aside(database)) > 10
            partition(database, 2)
        catch_up(database)
        assert_running(database)
        assert set_aside(database) == ["order.1"]
    catch_up(database)
    assert verify(database) == []


def test_a_replay_finishes_without_the_order_and_the_projector_adds_it_later(database) -> None:
    store_events(database, HISTORY)
    catch_up(database)
    with damaged_events(database, DAMAGES["data"], FIRST_EVENT):
        assert {difference.side for difference in verify(database)} == {"unreadable"}
        outcomes = replay(PostgresRebuild(database, page=30))
        assert {outcome.reason for outcome in outcomes} == {""}
        assert [outcome.name for outcome in outcomes if "order.1" in outcome.damaged_orders] == ORDER_MODEL_NAMES
        assert unlisted(database) == ["order.1"]
    catch_up(database)
    assert verify(database) == []


def test_a_repair_during_a_replay_counts_the_order_once(database) -> None:
    store_events(database, HISTORY)
    with PostgresRebuild(database, page=30) as rebuild:
        with damaged_events(database, DAMAGES["data"], FIRST_EVENT):
            catch_up(database)
            for _ in range(3):
                rebuild.fill()
        catch_up(database)
        assert not any(outcome.damaged_orders for outcome in rebuild.switch())
    assert verify(database) == []


def test_a_custom_projection_stops_and_names_the_event(database) -> None:
    store_events(database, HISTORY)
    install(database, DailyRevenue())
    [(position, stream)] = execute(database, "SELECT position, stream FROM events WHERE type = 'Captured' LIMIT 1")
    with damaged_events(database, DAMAGES["data"], f"position = {position}"):
        catch_up(database, models=[DailyRevenue()])
    [line] = status(database, [DailyRevenue.name])
    assert (line.state, line.stopped_at, stream in line.reason) == ("stopped", position, True)


def test_a_fault_of_the_tables_stops_the_projection_and_blames_no_order(database) -> None:
    store_events(database, HISTORY)
    execute(database, "ALTER TABLE order_summary_v1 DROP COLUMN last_event")
    catch_up(database)
    assert (status(database)[0].state, set_aside(database)) == ("stopped", [])


def test_damaged_lines_of_a_backordered_order_do_not_stop_the_stock_levels(database) -> None:
    store_events(database, HISTORY)
    damage = """data = '{"policy": "ship-complete", "lines": {"quantity": "many"}}'"""
    with damaged_events(database, damage, "type = 'OrderPlaced'"):
        catch_up(database, page=20)
        assert_running(database)
