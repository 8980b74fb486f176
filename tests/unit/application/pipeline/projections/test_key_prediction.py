"""One read serves the lookups of a page of events, whatever the key columns are called."""

from datetime import UTC, datetime

import pytest

from orderwright import Projection, Table, events, handles
from orderwright.application.pipeline.projections.projection import run_handlers
from orderwright.testing import make_event

ORDERS = 100


class EveryRowExists:
    """A row store that records its reads."""

    def __init__(self):
        self.reads = []

    def read(self, table, keys):
        self.reads.append(keys)
        return list(keys)


def placed(number):
    lines = tuple(make_event(events.OrderLine, sku=f"{name}{number}") for name in ("cup", "pot"))
    event = make_event(events.OrderPlaced, customer=f"customer{number}", lines=lines)
    return events.Envelope(2**31 - 10 + number, datetime(2026, 3, 1, tzinfo=UTC), event, f"A-{number}")


def reads_for(keys_of, *kinds):
    columns = dict(zip("ab", kinds, strict=False))

    class Lookups(Projection):
        table = Table("lookups", columns, key=list(columns))

        @handles(events.OrderPlaced)
        def look_up(self, envelope, batch):
            for values in keys_of(envelope):
                key = dict(zip(columns, values, strict=True))
                assert batch.get(self.table, **key) == key

    store = EveryRowExists()
    run_handlers(Lookups(), store, map(placed, range(ORDERS)))
    return store.reads


@pytest.mark.parametrize(
    ("keys_of", "kinds"),
    [
        pytest.param(lambda e: [(e.order_id,)], ["text"], id="order"),
        pytest.param(lambda e: [(e.event.customer,)], ["text"], id="field of the event"),
        pytest.param(lambda e: [(f"order:{e.order_id}/x",)], ["text"], id="text around the order ID"),
        pytest.param(lambda e: [(e.recorded_at.date(), e.order_id)], ["date", "text"], id="day and order"),
        pytest.param(lambda e: [(e.order_id, line.sku) for line in e.event.lines], ["text", "text"], id="lines"),
    ],
)
def test_keys_from_the_events_take_one_read(keys_of, kinds):
    assert len(reads_for(keys_of, *kinds)) == 1


def test_a_predicted_key_that_does_not_fit_its_column_is_not_read():
    (keys,) = reads_for(lambda e: [(min(e.position, 2**31 - 1),)], "integer")
    assert max(keys) == (2**31 - 1,)


def test_unpredictable_keys_waste_a_limited_number_of_lookups():
    reads = reads_for(lambda e: [(e.order_id, e.order_id[::-1])], "text", "text")
    assert sum(map(len, reads)) < 10 * ORDERS
