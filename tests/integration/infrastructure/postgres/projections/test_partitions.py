"""Tests that partitioned read models match a sequential replay, for any number of partitions and projectors."""

import multiprocessing
from collections import defaultdict
from collections.abc import Sequence
from datetime import timedelta
from random import Random
from typing import Any

import psycopg
import pytest
from hypothesis import given
from hypothesis import strategies as st

from orderwright.application.pipeline.ports.partition_hashing import partition_of
from orderwright.application.pipeline.ports.store import LeaseOwner
from orderwright.application.pipeline.projections.envelope import EventEnvelope
from orderwright.domain.errors import Misconfigured
from orderwright.domain.streams import partition_key
from orderwright.infrastructure.postgres.leases import PostgresLeases
from orderwright.infrastructure.postgres.projections import (
    PostgresProjector,
    PostgresRebuild,
    partition,
    status,
    verify,
)
from orderwright.infrastructure.postgres.projections.builtin_projections import OrderSummaries
from orderwright.infrastructure.postgres.projections.row_store import PostgresRowStore
from tests.kit.event_histories import generate_history, store_events
from tests.kit.postgres.projections import (
    NAMES,
    STOCK_MODEL_NAMES,
    catch_up,
    execute,
    insert_unknown_event,
    queries,
    tables,
)

HOUR = timedelta(hours=1)
PARTITION_QUERY = """SELECT partition_key(s.stream), partition_of(partition_key(s.stream), %s)
FROM unnest(%s::text[]) WITH ORDINALITY AS s(stream, place) ORDER BY s.place"""

keys = st.text(st.characters(exclude_characters="\0", exclude_categories=["Cs"]), max_size=20)
streams = st.one_of(
    st.builds("{}-{}".format, st.sampled_from(["order", "payment", "process", "returns", "letter", "purchase"]), keys),
    st.builds("fulfillment-{}+{}".format, keys, st.integers(1, 99)),
    st.builds("stock-{}+{}".format, keys, keys),
)


@given(st.lists(streams, min_size=20, max_size=60), st.integers(1, 64))
def test_the_database_and_the_program_agree_on_the_partition(
    module_database: str, names: list[str], partitions: int
) -> None:
    with psycopg.connect(module_database) as connection:
        results = connection.execute(PARTITION_QUERY, [partitions, names]).fetchall()
    assert results == [(partition_key(name), partition_of(partition_key(name), partitions)) for name in names]


def test_every_stream_of_an_order_is_in_one_partition_and_orders_are_spread() -> None:
    names = ("order-{}", "payment-{}", "process-{}", "fulfillment-{}+1", "fulfillment-{}+12")
    spread = defaultdict[int, int](int)
    for number in range(1000):
        (own,) = {partition_of(partition_key(name.format(f"WEB-{number}")), 4) for name in names}
        spread[own] += 1
    assert min(spread.values()) > 200
    assert partition_of("WEB-1001", 4) == 3, "the hash must never change: work is shared out by it"


@pytest.mark.parametrize("partitions", [2, 5, 64])
def test_partitioned_read_models_match_a_full_replay(database: str, partitions: int) -> None:
    history = generate_history(61, 300).finish().appended
    store_events(database, history[:200])
    catch_up(database, page=40)
    assert all(result.done for result in partition(database, partitions))
    store_events(database, history[200:])
    catch_up(database, page=40)
    assert {(line.partitions, line.lag_events) for line in status(database)} == {(partitions, 0)}
    assert verify(database) == []
    assert sum(queries(database).counts().values()) == execute(database, "SELECT count(*) FROM order_summary_v1")[0][0]


def acquire_leases(dsn: str, *names: str) -> tuple[PostgresLeases, LeaseOwner, dict[str, Any]]:
    table = PostgresLeases(dsn)
    holder = table.register("some projector", HOUR)
    return table, holder, {name: table.acquire(f"projector:{name}", holder, HOUR) for name in names}


def test_a_projector_moves_the_partitions_that_it_holds_and_no_others(database: str) -> None:
    partition(database, 4)
    store_events(database, generate_history(62, 200).appended)
    table, holder, held = acquire_leases(database, "order_summary/1", "order_summary/3", "stock_levels/3")
    projector = PostgresProjector(database, page=50)
    while projector.advance(held).more:
        pass
    projector.close()
    moved = {name for (name,) in execute(database, "SELECT name FROM checkpoints WHERE position > 0")}
    assert moved == held.keys()
    projected = {partition_of(row[0], 4) for row in execute(database, "SELECT order_id FROM order_summary_v1")}
    assert projected == {1, 3}
    assert verify(database) == [], "partitions at different positions must still verify"
    table.unregister(holder)
    catch_up(database, page=30)
    assert verify(database) == []


def test_lagging_partitions_catch_up(database: str) -> None:
    partition(database, 3, ["stock_levels"])
    history = generate_history(63, 300).appended
    store_events(database, history[:250])
    table, holder, held = acquire_leases(database, "stock_levels/0")
    first = PostgresProjector(database, ["stock_levels"], page=20)
    while first.advance(held).more:
        pass
    table.unregister(holder)
    store_events(database, history[250:])
    while first.advance().more:
        pass
    first.close()
    assert {position for (position,) in execute(database, "SELECT position FROM checkpoints WHERE partition >= 0")} == {
        status(database)[1].head
    }
    assert verify(database) == []


def test_rebuild_never_moves_a_checkpoint_backward(database: str) -> None:
    partition(database, 3, ["stock_levels"])
    history = generate_history(71, 300).appended
    store_events(database, history[:200])
    catch_up(database)
    with PostgresRebuild(database, ["stock_levels"], page=10_000) as rebuild:
        while len(set(rebuild.fill())) > 1:
            pass
        store_events(database, history[200:])
        table, holder, held = acquire_leases(database, "stock_levels/1")
        projector = PostgresProjector(database, ["stock_levels"])
        while projector.advance(held).more:
            pass
        projector.close()
        table.unregister(holder)
        furthest = status(database)[1].head
        assert [result.position for result in rebuild.switch()] == [furthest]
    positions = execute(database, "SELECT position FROM checkpoints WHERE partition >= 0 AND model = 'stock_levels'")
    assert positions == [(furthest,)] * 3
    assert verify(database) == []


class RecordingModel(OrderSummaries):
    """Records the positions it receives per stream and writes no rows."""

    def __init__(self) -> None:
        self.positions: dict[str, list[int]] = defaultdict(list)

    def apply(self, store: PostgresRowStore, events: Sequence[EventEnvelope]) -> None:
        for event in events:
            self.positions[event.stream].append(event.position)


@pytest.mark.parametrize("seed", [0, *(pytest.param(seed, marks=pytest.mark.night) for seed in (1, 2, 3))])
def test_events_are_applied_once_in_stream_order_during_repartitioning(database: str, seed: int) -> None:
    random = Random(seed)
    history, stored = generate_history(64 + seed, 250).appended, 0
    recorder = RecordingModel()
    projectors = [PostgresProjector(database, ["order_summary"], page=page) for page in (3, 17, 400)]
    for projector in projectors:
        projector._models = [recorder]
    while stored < len(history):
        match random.choice(("append", "advance", "advance", "advance", "change")):
            case "append":
                amount = random.randint(1, 40)
                store_events(database, history[stored : stored + amount])
                stored += amount
            case "advance":
                random.choice(projectors).advance()
            case _:
                partition(database, random.choice((1, 2, 4, 7)), ["order_summary"])
    partition(database, 3, ["order_summary"])
    while any(projector.advance().more for projector in projectors) or status(database)[0].lag_events:
        pass
    for projector in projectors:
        projector.close()
    events = execute(database, "SELECT stream, array_agg(position ORDER BY position) FROM events GROUP BY 1")
    assert recorder.positions == {stream: positions for stream, positions in events if not stream.startswith("stock-")}


def test_partition_count_changes_when_all_partitions_reach_the_barrier(database: str) -> None:
    partition(database, 2, ["order_summary"])
    history = generate_history(68, 200).appended
    store_events(database, history[:150])
    table, holder, held = acquire_leases(database, "order_summary/1")
    projector = PostgresProjector(database, page=10_000)
    projector.advance(held)
    (request,) = partition(database, 3, ["order_summary"])
    assert not request.done
    line = status(database)[0]
    assert (line.state, line.partitions, line.wanted, line.barrier) == ("repartitioning", 2, 3, max(line.positions))
    store_events(database, history[150:])
    projector.advance(held)
    assert status(database)[0].positions == line.positions, "no partition passes the barrier"
    table.unregister(holder)
    assert projector.advance().changed
    line = status(database)[0]
    assert (line.state, line.partitions, line.wanted, set(line.positions)) == ("running", 3, None, {line.position})
    projector.close()
    catch_up(database)
    assert verify(database) == []


def test_repartitioning_is_idempotent_and_can_be_cancelled(database: str) -> None:
    partition(database, 2, ["stock_levels"])
    store_events(database, generate_history(70, 60).appended)
    table, holder, held = acquire_leases(database, "stock_levels/0")
    projector = PostgresProjector(database)
    projector.advance(held)
    assert [result.done for result in (*partition(database, 5, NAMES[1:2]), *partition(database, 5, NAMES[1:2]))] == [
        False,
        False,
    ]
    assert [result.done for result in partition(database, 2, NAMES[1:2])] == [True]
    line = status(database)[1]
    assert (line.state, line.wanted, line.barrier) == ("running", None, None)
    projector.close()
    table.unregister(holder)
    catch_up(database)
    assert verify(database) == []


@pytest.mark.parametrize("number", [0, 65])
def test_out_of_range_partition_count_is_rejected(database: str, number: int) -> None:
    with pytest.raises(Misconfigured, match="1 to 64"):
        partition(database, number)


def test_an_unknown_stock_event_stops_its_partition_and_no_other(database: str) -> None:
    history = generate_history(71, 200).appended
    partition(database, 4)
    store_events(database, history[:100])
    position = insert_unknown_event(database, "stock-berlin+new")
    store_events(database, history[100:])
    stopped = partition_of("berlin+new", 4)
    projector = PostgresProjector(database)
    results = projector.advance().stopped
    while projector.advance().more:
        pass
    projector.close()
    assert {(stop.name, stop.position) for stop in results} == {
        (f"{name}/{stopped}", position) for name in STOCK_MODEL_NAMES
    }
    [line] = status(database, ["stock_levels"])
    assert (line.state, line.positions[stopped]) == ("stopped", position - 1)
    assert f"partition {stopped}: " in line.reason
    assert {at for number, at in enumerate(line.positions) if number != stopped} == {line.head}
    assert verify(database) == []


def test_a_partition_stays_stopped_if_it_caught_up_in_the_same_transaction(database: str) -> None:
    history = generate_history(71, 200).appended
    partition(database, 2, ["stock_levels"])
    stopped = partition_of("berlin+new", 2)
    store_events(database, history[:100])
    table, holder, held = acquire_leases(database, f"stock_levels/{1 - stopped}")
    projector = PostgresProjector(database, ["stock_levels"])
    projector.advance(held)
    table.unregister(holder)
    store_events(database, history[100:])
    position = insert_unknown_event(database, "stock-berlin+new")
    projector.advance()
    projector.close()
    [line] = status(database, ["stock_levels"])
    assert (line.state, line.positions[stopped]) == ("stopped", position - 1)


def test_a_rebuild_brings_all_partitions_to_one_position(database: str) -> None:
    partition(database, 4)
    store_events(database, generate_history(72, 200).appended)
    table, holder, held = acquire_leases(database, "order_summary/1", "stock_levels/0")
    projector = PostgresProjector(database)
    projector.advance(held)
    projector.close()
    table.unregister(holder)
    with PostgresRebuild(database, ["order_summary", "stock_levels"]) as rebuild:
        while len(set(rebuild.fill())) > 1:
            pass
        assert [result.reason for result in rebuild.switch()] == ["", ""]
    for line in status(database)[:2]:
        assert (set(line.positions), line.rebuilds, line.partitions) == ({line.head}, 1, 4)
    catch_up(database)
    assert verify(database) == []


def test_release_without_partition_support_reads_a_null_position(database: str) -> None:
    """Such a release compares the NULL with the low-water mark, so it fails before writing anything."""
    store_events(database, generate_history(73, 50).appended)
    catch_up(database)
    legacy_query = "SELECT c.position, c.stopped_at FROM checkpoints c WHERE c.name = %s FOR UPDATE"
    assert execute(database, legacy_query, "order_summary") == [(status(database)[0].head, None)]
    partition(database, 2)
    assert execute(database, legacy_query, "order_summary") == [(None, None)]
    partition(database, 1)
    assert execute(database, legacy_query, "order_summary") == [(status(database)[0].head, None)]


def test_partitioned_rows_match_an_unpartitioned_rebuild(database: str) -> None:
    history = generate_history(74, 300).appended
    partition(database, 4)
    store_events(database, history)
    context = multiprocessing.get_context("spawn")
    processes = [context.Process(target=catch_up, args=(database,), kwargs={"page": 9}) for _ in range(2)]
    for process in processes:
        process.start()
    partition(database, 3)
    for process in processes:
        process.join(60)
    assert [process.exitcode for process in processes] == [0, 0]
    catch_up(database)
    before = tables(database)
    partition(database, 1)
    with PostgresRebuild(database) as rebuild:
        while len(set(rebuild.fill())) > 1:
            pass
        rebuild.switch()
    after = tables(database)
    assert {name: after[name] for name in after if name != "checkpoints"} == {
        name: before[name] for name in before if name != "checkpoints"
    }
