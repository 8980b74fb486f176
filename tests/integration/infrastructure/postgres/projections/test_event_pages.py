"""Tests for reading pages of events without decoding unused payloads."""

import pytest

from orderwright.infrastructure.postgres.projections import status
from tests.kit.event_histories import generate_history, store_events
from tests.kit.postgres.projections import catch_up, execute

INSERT_EMPTY_EVENT = """INSERT INTO events (stream, version, type, schema, data, meta)
VALUES ('fulfillment-order.1+1', 30000, 'LabelStarted', %s, '{}', '{}')"""


@pytest.mark.parametrize(("schema", "state"), [(1, "running"), (77, "stopped")])
def test_undecoded_event_needs_only_a_known_type_and_schema(database: str, schema: int, state: str) -> None:
    store_events(database, generate_history(85, 30).appended)
    execute(database, INSERT_EMPTY_EVENT, schema)
    catch_up(database)
    line = status(database)[0]
    assert (line.state, "LabelStarted" in line.reason) == (state, state == "stopped")
