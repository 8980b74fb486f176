"""Pages of events: what is read of them."""

import pytest

from orderwright.infrastructure.postgres.projections import status
from tests.application.projections.histories import company, store_events
from tests.infrastructure.postgres.projections.read_side import catch_up, execute

BARE = """INSERT INTO events (stream, version, type, schema, data, meta)
VALUES ('fulfillment-order.1+1', 30000, 'LabelStarted', %s, '{}', '{}')"""


@pytest.mark.parametrize(("schema", "state"), [(1, "running"), (77, "stopped")])
def test_of_an_event_that_nobody_looks_into_only_the_type_has_to_be_known(
    database: str, schema: int, state: str
) -> None:
    store_events(database, company(85, 30).appended)
    execute(database, BARE, schema)
    catch_up(database)
    line = status(database)[0]
    assert (line.state, "LabelStarted" in line.reason) == (state, state == "stopped")
