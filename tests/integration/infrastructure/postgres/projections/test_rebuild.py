"""Tests for rebuilding and verifying read models."""

import multiprocessing
import os
import signal

import psycopg
import pytest

from orderwright.domain.errors import CommandRefused, Misconfigured, StoreUnavailable
from orderwright.infrastructure.postgres.projections import (
    PostgresProjector,
    PostgresRebuild,
    bulk_load,
    session,
    status,
    verify,
)
from orderwright.workers.projector.replay import replay
from tests.kit.event_histories import generate_history, store_events
from tests.kit.logs import capture_logs
from tests.kit.postgres.projections import NAMES, STOCK_MODEL_NAMES, catch_up, execute, insert_unknown_event, tables
from tests.kit.waiting import await_that


def rebuild(dsn: str, names: list[str] | None = None, *, page: int = 100) -> list[str]:
    """Run a rebuild and return the failure reasons."""
    outcomes = replay(PostgresRebuild(dsn, names, page=page))
    assert outcomes is not None
    return [outcome.reason for outcome in outcomes if outcome.reason]


def table_definitions(dsn: str) -> list[tuple[object, ...]]:
    """Indexes, constraints and options of every read model's tables."""
    return execute(
        dsn,
        """SELECT c.relname, c.relnamespace::regnamespace::text, c.relkind, c.reloptions,
                  coalesce(pg_get_indexdef(i.indexrelid), ''),
                  (SELECT array_agg(pg_get_constraintdef(k.oid) ORDER BY pg_get_constraintdef(k.oid))::text
                   FROM pg_constraint k WHERE k.conrelid = c.oid)
           FROM pg_class c LEFT JOIN pg_index i ON i.indexrelid = c.oid
           WHERE c.relname ~ '_v1' AND c.relkind IN ('r', 'i') AND c.relnamespace = 'public'::regnamespace
           ORDER BY 1, 2""",
    )


@pytest.mark.parametrize("buffer_rows", [1, 15, 10_000])
def test_rebuild_reproduces_rows_and_table_definitions(database: str, monkeypatch, buffer_rows: int) -> None:
    monkeypatch.setattr(bulk_load, "BUFFER_ROWS", buffer_rows)
    store_events(database, generate_history(21, 400).appended)
    catch_up(database, page=7)
    before = tables(database), table_definitions(database)
    with capture_logs() as logs:
        assert rebuild(database, page=30) == []
    assert logs == []  # no buffer failed
    assert (tables(database), table_definitions(database)) == before


def test_rebuild_writes_each_summary_once_and_creates_indexes_last(database: str) -> None:
    store_events(database, generate_history(21, 400).appended)
    with PostgresRebuild(database, ["order_summary"], page=20) as rebuilder:
        execute(database, "CREATE TABLE writes (order_id text, plain_indexes bigint)")
        execute(
            database,
            """CREATE FUNCTION record_write() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
                   INSERT INTO writes
                   SELECT NEW.order_id, count(*) FROM pg_index WHERE indrelid = TG_RELID AND NOT indisunique;
                   RETURN NULL;
               END $$;
               CREATE TRIGGER record_write AFTER INSERT OR UPDATE ON orderwright_build.order_summary_v1
               FOR EACH ROW EXECUTE FUNCTION record_write()""",
        )
        while len(set(rebuilder.fill())) > 1:
            pass
        (outcome,) = rebuilder.switch()
    assert outcome.rows > 10
    assert execute(database, "SELECT count(*), max(plain_indexes) FROM writes") == [(outcome.rows, 0)]


def test_rebuild_under_traffic_equals_the_projector(database: str, monkeypatch) -> None:
    monkeypatch.setattr(bulk_load, "BUFFER_ROWS", 10)
    history = generate_history(35, 400).appended
    store_events(database, history[:100])
    with PostgresRebuild(database, page=45) as rebuilder:
        for start in range(100, len(history), 50):
            rebuilder.fill()
            store_events(database, history[start : start + 50])
            catch_up(database)
        live = tables(database)
        assert {outcome.reason for outcome in rebuilder.switch()} == {""}
    assert tables(database) == live


@pytest.mark.parametrize("buffer_rows", [5, 10_000])
def test_a_row_that_cannot_be_saved_sets_only_its_order_aside(database: str, monkeypatch, buffer_rows) -> None:
    monkeypatch.setattr(bulk_load, "BUFFER_ROWS", buffer_rows)
    store_events(database, generate_history(21, 200).appended)
    [*_, (position,)] = placed = execute(database, "SELECT position FROM events WHERE type = 'OrderPlaced' ORDER BY 1")
    execute(database, f"ALTER TABLE order_summary_v1 ADD CHECK (placed_position <> {position})")
    assert rebuild(database, page=20) == []
    assert execute(database, "SELECT position FROM order_summary_set_aside_v1") == [(position,)]
    assert execute(database, "SELECT count(*) FROM order_summary_v1") == [(len(placed) - 1,)]


def test_rebuild_repairs_manually_changed_rows(database: str) -> None:
    store_events(database, generate_history(22, 200).appended)
    catch_up(database)
    execute(database, "UPDATE order_summary_v1 SET captured = captured + 1")
    execute(database, "DELETE FROM stock_levels_v1 WHERE position % 2 = 0")
    assert rebuild(database) == []
    assert verify(database) == []


def test_a_second_rebuild_works_like_the_first(database: str) -> None:
    store_events(database, generate_history(23, 100).appended)
    before = table_definitions(database)
    assert rebuild(database) == []
    assert rebuild(database) == []
    assert table_definitions(database) == before
    assert {line.rebuilds for line in status(database)} == {2}


def test_projector_continues_on_rebuilt_tables(database: str) -> None:
    history = generate_history(24, 300).appended
    projector = PostgresProjector(database)
    for start in range(0, len(history), 50):
        store_events(database, history[start : start + 50])
        projector.advance()
        if start % 100 == 0:
            assert rebuild(database) == []
    projector.close()
    assert verify(database) == []
    assert {line.lag_events for line in status(database)} == {0}


def test_rebuild_includes_events_appended_while_it_runs(database: str) -> None:
    history = generate_history(25, 300).appended
    store_events(database, history[:200])
    catch_up(database)
    with PostgresRebuild(database, page=50) as rebuilder:
        rebuilder.fill()
        store_events(database, history[200:])
        catch_up(database)
        rebuilder.switch()
    assert verify(database) == []
    assert {line.lag_events for line in status(database)} == {0}


def test_readers_see_the_old_rows_until_the_switch(database: str) -> None:
    store_events(database, generate_history(26, 200).appended)
    catch_up(database)
    before = tables(database)
    with PostgresRebuild(database, page=10_000) as rebuilder:
        rebuilder.fill()
        assert {line.state for line in status(database)} == {"rebuilding"}
        assert tables(database) == before
    assert tables(database) == before
    assert {line.state for line in status(database)} == {"running"}


def test_a_rebuild_that_is_stopped_changes_nothing(database: str) -> None:
    store_events(database, generate_history(27, 200).appended)
    catch_up(database)
    before = tables(database), table_definitions(database)
    pages = list[tuple[int, int]]()
    outcomes = replay(
        PostgresRebuild(database, page=20),
        on_progress=lambda done, total: pages.append((done, total)),
        stopping=lambda: len(pages) == 3,
    )
    assert outcomes is None
    assert [done for done, _ in pages] == [20, 40, 60]
    assert {line.build_position for line in status(database)} == {60}
    assert (tables(database), table_definitions(database)) == before


def die_half_way(dsn: str) -> None:
    bulk_load.BUFFER_ROWS = 10
    with PostgresRebuild(dsn, page=20) as rebuilder:
        for _ in range(7):
            rebuilder.fill()
        os.kill(os.getpid(), signal.SIGKILL)


def test_a_rebuild_killed_half_way_leaves_the_old_tables_and_can_be_started_again(database: str) -> None:
    store_events(database, generate_history(28, 200).appended)
    catch_up(database)
    before = tables(database)
    process = multiprocessing.get_context("spawn").Process(target=die_half_way, args=(database,))
    process.start()
    process.join(60)
    assert process.exitcode == -signal.SIGKILL
    assert tables(database) == before
    saved = [line.build_position for line in status(database)]
    assert min(saved) < max(saved) <= 140  # the kill lost at least one buffer
    definitions = table_definitions(database)
    outcomes = replay(PostgresRebuild(database, page=33))
    assert [(outcome.resumed_from, outcome.reason) for outcome in outcomes] == [(position, "") for position in saved]
    assert (tables(database), table_definitions(database)) == (before, definitions)


def test_a_resumed_rebuild_creates_only_the_missing_indexes(database: str) -> None:
    store_events(database, generate_history(28, 60).appended)
    before = table_definitions(database)
    replay(PostgresRebuild(database, build_only=True))
    execute(database, "DROP INDEX orderwright_build.order_summary_v1_customer_id_idx")
    assert rebuild(database) == []
    assert table_definitions(database) == before


def test_a_build_from_another_release_starts_again(database: str) -> None:
    store_events(database, generate_history(28, 60).appended)
    catch_up(database)
    before = tables(database), table_definitions(database)
    replay(PostgresRebuild(database, build_only=True))  # has all indexes, as an interrupted build of 0.5.0 does
    execute(database, "UPDATE projection_versions SET fingerprint = 'other', positions = '{20}' WHERE slot = 'build'")
    assert {(outcome.resumed_from, outcome.reason) for outcome in replay(PostgresRebuild(database))} == {(0, "")}
    assert (tables(database), table_definitions(database)) == before


def test_concurrent_rebuild_of_one_projection_is_rejected(database: str) -> None:
    with PostgresRebuild(database, ["stock_levels"]):
        with pytest.raises(CommandRefused, match="stock_levels is being rebuilt"):
            rebuild(database)
        assert rebuild(database, ["order_summary"]) == []


def test_an_unknown_stock_event_keeps_the_old_tables_of_the_projections_that_read_it(database: str) -> None:
    store_events(database, generate_history(29, 100).appended)
    catch_up(database)
    before = tables(database)
    insert_unknown_event(database, "stock-berlin+new")
    reasons = rebuild(database)
    assert len(reasons) == len(STOCK_MODEL_NAMES)
    assert all("OrderTeleported" in reason for reason in reasons)
    after = tables(database)
    assert {name: after[name] for name in after if name != "checkpoints"} == {
        name: before[name] for name in before if name != "checkpoints"
    }


def test_switch_times_out_behind_a_long_reader(database: str) -> None:
    store_events(database, generate_history(30, 60).appended)
    catch_up(database)
    before = tables(database)
    with psycopg.connect(database) as reader, PostgresRebuild(database, switch_timeout_s=0.1) as rebuilder:
        reader.execute("SELECT FROM order_summary_v1")
        rebuilder.fill()
        with pytest.raises(StoreUnavailable, match="nothing was switched"):
            rebuilder.switch()
    assert tables(database) == before


@pytest.mark.parametrize("isolation", ["REPEATABLE READ", "SERIALIZABLE"])
def test_a_report_that_began_before_the_switch_keeps_its_rows(database: str, isolation: str) -> None:
    store_events(database, generate_history(30, 60).appended)
    catch_up(database)
    before = tables(database), table_definitions(database)
    query = "SELECT * FROM order_summary_v1 ORDER BY order_id"
    rows = execute(database, query)
    with psycopg.connect(database) as report:
        report.execute(f"SET TRANSACTION ISOLATION LEVEL {isolation}; SELECT 1")
        assert rebuild(database, ["order_summary"]) == []
        assert report.execute(query).fetchall() == rows != []
    assert (tables(database), table_definitions(database)) == before


def test_without_a_report_the_switch_copies_no_rows(database: str) -> None:
    store_events(database, generate_history(30, 60).appended)
    table = "SELECT 'order_summary_v1'::regclass::oid"
    before = execute(database, table)
    assert rebuild(database, ["order_summary"], page=10) == []
    assert execute(database, table) != before


def test_only_existing_projections_can_be_rebuilt(database: str) -> None:
    with pytest.raises(Misconfigured, match="no projection 'orders'"):
        PostgresRebuild(database, ["orders"])


TAMPERINGS = {
    "order_summary_v1": "UPDATE order_summary_v1 SET payment = 'paid' WHERE order_id = 'order.1' AND payment <> 'paid'",
    "pipeline_counts_v1": "UPDATE pipeline_counts_v1 SET orders = orders + 1 WHERE stage = 'closed'",
    "stock_levels_v1": "UPDATE stock_levels_v1 SET on_hand = on_hand + 1 WHERE sku = 'mug' AND warehouse = 'berlin'",
    "stock_backorders_v1": "INSERT INTO stock_backorders_v1 VALUES ('berlin', 'mug', 'ghost', 1)",
    "stock_deliveries_v1": "INSERT INTO stock_deliveries_v1 VALUES ('berlin', 'mug', 'PO-1', 1, 1, NULL, '', now())",
}


@pytest.mark.parametrize("table", TAMPERINGS)
def test_verify_detects_a_manually_changed_row(database: str, table: str) -> None:
    store_events(database, generate_history(31, 12).appended)
    catch_up(database)
    assert verify(database, page=11) == []
    execute(database, TAMPERINGS[table])
    differences = verify(database)
    assert {difference.table for difference in differences} == {table}
    assert {difference.side for difference in differences} <= {"stored", "folded"}


def test_verify_detects_a_checkpoint_that_skipped_events(database: str) -> None:
    history = generate_history(32, 100).appended
    store_events(database, history[:80])
    catch_up(database)
    store_events(database, history[80:])
    execute(database, "UPDATE checkpoints SET position = (SELECT max(position) FROM events)")
    assert {difference.projection for difference in verify(database)} == set(NAMES)


def test_verify_can_run_alongside_the_projector(database: str) -> None:
    history = generate_history(33, 300).appended
    store_events(database, history[:200])
    catch_up(database)
    projector = PostgresProjector(database)

    def append_more(done: int, total: int) -> None:
        if done == total and not appended:
            store_events(database, history[200:])
            appended.append(projector.advance().events)

    appended = list[int]()
    assert verify(database, on_progress=append_more, page=50) == []
    projector.close()
    assert appended[0] > 0


def test_frozen_rebuild_loses_its_lock_and_cannot_write(database: str, monkeypatch: pytest.MonkeyPatch) -> None:
    store_events(database, generate_history(19, 50).appended)
    monkeypatch.setattr(session, "IDLE_TIMEOUT", "100ms")
    with PostgresRebuild(database, ["order_summary"]) as frozen:
        monkeypatch.undo()
        await_that(lambda: can_begin(database), within_s=20.0)
        with PostgresRebuild(database, ["order_summary"]) as successor:
            with pytest.raises(StoreUnavailable):
                frozen.fill()
            while len(set(successor.fill())) > 1:
                pass
            assert [result.reason for result in successor.switch()] == [""]
    assert verify(database) == []


def can_begin(dsn: str) -> bool:
    try:
        with PostgresRebuild(dsn, ["order_summary"]):
            return True
    except CommandRefused:
        return False
