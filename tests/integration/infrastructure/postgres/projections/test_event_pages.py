"""Tests for reading pages of events without decoding unused payloads."""

import pytest

from tests.kit.event_histories import generate_history, store_events
from tests.kit.postgres.projections import catch_up, execute

INSERT_EMPTY_EVENT = """INSERT INTO events (stream, version, type, schema, data, meta)
VALUES ('fulfillment-order.1+1', 30000, 'LabelStarted', %s, '{}', '{}')"""


@pytest.mark.parametrize(("schema", "set_aside"), [(1, []), (77, [("order.1",)])])
def test_undecoded_event_needs_only_a_known_type_and_schema(database: str, schema: int, set_aside: list) -> None:
    store_events(database, generate_history(85, 30).appended)
    execute(database, INSERT_EMPTY_EVENT, schema)
    catch_up(database)
    assert execute(database, "SELECT order_id FROM order_summary_set_aside_v1") == set_aside
