"""Test that querying a past state gives the same result as replaying the events up to that point."""

from random import Random

import pytest

from orderwright.application.back_office.stock.stock_history import stock_as_of
from orderwright.application.pipeline.settings.loader import load
from orderwright.domain import stock
from orderwright.domain.errors import CommandRefused, StoreUnavailable
from orderwright.domain.process import stock_stream
from orderwright.entrypoints.bootstrap import Runtime
from tests.kit.domain.simulation import refold
from tests.kit.event_histories import generate_history, store_events
from tests.kit.postgres.projections import catch_up
from tests.kit.shop.pipeline import new_order_request


@pytest.fixture
def queries(database):
    with Runtime(load({"database_url": database}, environment={})[0]) as runtime:
        yield runtime.queries


@pytest.mark.parametrize("seed", range(3))
def test_as_of_equals_the_fold_of_the_truncated_history(database, queries, monkeypatch, seed):
    monkeypatch.setattr("orderwright.infrastructure.postgres.event_feed.PAGE_SIZE", 20)
    generated, rng = generate_history(seed, 60).finish(), Random(seed)
    store_events(database, generated.appended)
    events = queries.event_log.read_all(after=0, limit=100_000)
    for last in rng.sample(events, 25):
        field = rng.choice(["position", "recorded_at"])
        as_of, log = getattr(last, field), {}
        for recorded in events:
            if getattr(recorded, field) <= as_of:
                log.setdefault(recorded.stream, []).append(recorded.event)
        for order_id in generated.views:
            if f"order-{order_id}" not in log:
                with pytest.raises(CommandRefused, match="did not exist yet"):
                    queries.order_detail.get(order_id, as_of=as_of)
                continue
            order, expected = queries.order_detail.get(order_id, as_of=as_of), refold(order_id, log)
            for part in ("order", "payment", "fulfillments", "process"):
                assert getattr(order.view, part) == getattr(expected, part)
            assert order.summary.captured == expected.payment.captured_total()
        levels = {stream: stock.fold(log[stream]) for stream in log if stream.startswith("stock-")}
        assert {
            stock_stream(row.warehouse, row.sku): (row.on_hand, row.allocated, row.backordered)
            for row in stock_as_of(queries.event_log, as_of)
        } == {stream: (level.on_hand, level.allocated, level.backordered) for stream, level in levels.items()}


def test_past_stock_equals_what_the_projection_showed_then(database, queries):
    appended = generate_history(1, 200).appended
    store_events(database, appended[:200])
    catch_up(database)
    then, position = queries.stock.levels(), queries.event_log.head()
    store_events(database, appended[200:])
    assert list(stock_as_of(queries.event_log, position)) == then != list(stock_as_of(queries.event_log, len(appended)))


def test_an_open_transaction_causes_an_error_instead_of_an_incomplete_result(shop, queries, monkeypatch):
    monkeypatch.setattr("orderwright.application.pipeline.feed.reader.COMMIT_TIMEOUT_S", 0)
    monkeypatch.setattr("orderwright.application.pipeline.feed.reader.MARK_TIMEOUT_S", 0)
    with shop.store.transaction() as transaction:
        transaction.append([new_order_request("slow", shop.store)])
        shop.receive("cup")
        with pytest.raises(StoreUnavailable, match="open transaction"):
            list(stock_as_of(queries.event_log, shop.store.head()))
        with pytest.raises(StoreUnavailable):
            list(stock_as_of(queries.event_log, shop.store.head(), sku="cup"))
