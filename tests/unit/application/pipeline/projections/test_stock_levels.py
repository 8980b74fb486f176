"""Test the stock projection against the stock aggregates."""

from collections.abc import Sequence
from random import Random

from hypothesis import given
from hypothesis import strategies as st

from orderwright.application.pipeline.projections import stock_levels
from orderwright.application.pipeline.projections.envelope import EventEnvelope
from orderwright.application.pipeline.projections.stock_levels import StockRows
from tests.kit.event_histories import HistoryGenerator, envelopes, generate_history

HISTORIES = st.builds(generate_history, st.integers(0, 2**32), st.integers(1, 250))


def stock_envelopes(generator: HistoryGenerator) -> list[EventEnvelope]:
    return [envelope for envelope in envelopes(generator.appended) if envelope.category == "stock"]


def fold(history: Sequence[EventEnvelope]) -> StockRows:
    return stock_levels.project(StockRows(), history)


@given(HISTORIES)
def test_levels_and_backorders_match_the_aggregates(generator: HistoryGenerator) -> None:
    rows = fold(stock_envelopes(generator))
    for stream, (stock, _) in generator.stock.items():
        warehouse, _, sku = stream.removeprefix("stock-").partition("+")
        if level := rows.levels.get((warehouse, sku)):
            assert (level.on_hand, level.allocated, level.backordered) == (
                stock.on_hand,
                stock.allocated,
                stock.backordered,
            )
            assert level.received + level.adjusted - level.shipped == stock.on_hand
        queue = {key[2]: quantity for key, quantity in rows.queued.items() if key[:2] == (warehouse, sku) and quantity}
        assert queue == {order_id: quantity for order_id, quantity in stock.backorders.items() if quantity}


@given(HISTORIES, st.randoms(use_true_random=False))
def test_rows_do_not_depend_on_batch_size(generator: HistoryGenerator, random: Random) -> None:
    history, rows = stock_envelopes(generator), StockRows()
    while history:
        size = random.randint(1, 15)
        stock_levels.project(rows, history[:size])
        history = history[size:]
    assert rows == fold(stock_envelopes(generator))
