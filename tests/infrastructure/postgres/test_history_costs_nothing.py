"""What a batch reads and writes costs by its own size: the blocks that PostgreSQL looks at stay the same, however much else is stored.

The worst case is a plan that a session has made and kept while the tables were small, and that no statistics have made it drop since.
"""

from collections.abc import Callable, Iterator, Mapping
from datetime import timedelta
from typing import Any

import pytest

from orderwright.application.ports.store import Holder, RunDisposition
from orderwright.domain.process.runs import DesiredRun, Step
from orderwright.infrastructure.postgres.database import Connection, connect
from orderwright.infrastructure.postgres.event_rows import AppendCall
from orderwright.infrastructure.postgres.queries import load
from tests.contracts.stores import run_key, unit

SQL = load("events") | load("work")
USES_UNTIL_A_PLAN_IS_KEPT = 7
OTHERS = 20_000
HOLDER = Holder(id=1_000_000, epoch=7)
MANY = 100
GROW = (
    """INSERT INTO events (stream, version, type, schema, data, meta)
    SELECT 'order-other' || n, 1, 'HoldPlaced', 1, '{}', '{}' FROM generate_series(1, %(others)s) AS n""",
    "INSERT INTO commands (id) SELECT 'other' || n FROM generate_series(1, %(others)s) AS n",
    """INSERT INTO step_runs (order_id, step, part, ordinal, state, holder, epoch, due_at, wake_at)
    SELECT 'other' || n, 'label', 0, 1, CASE n %% 2 WHEN 0 THEN 'running' ELSE 'ready' END, 1000000, 1, now(), now()
    FROM generate_series(1, %(others)s) AS n""",
)


@pytest.fixture
def connection(database: str) -> Iterator[Connection]:
    with connect(database, application="test") as connection:
        for table in ("events", "commands", "step_runs"):
            connection.execute(f"ALTER TABLE {table} SET (autovacuum_enabled = off)")
        yield connection


def blocks(connection: Connection, name: str, arguments: Mapping[str, Any]) -> int:
    explain = b"EXPLAIN (ANALYZE, BUFFERS, FORMAT JSON) " + SQL[name]
    [([found],)] = connection.execute(explain, arguments).fetchall()
    return int(found["Plan"]["Shared Hit Blocks"] + found["Plan"]["Shared Read Blocks"])


def read_streams(number: int) -> tuple[str, Mapping[str, Any]]:
    return "read", {"streams": [f"order-mine{number}+{n}" for n in range(MANY)], "after": [0] * MANY}


def read_orders(number: int) -> tuple[str, Mapping[str, Any]]:
    return "read_orders", {"orders": [f"mine{number}+{n}" for n in range(MANY)]}


def want_a_run(number: int) -> tuple[str, Mapping[str, Any]]:
    key = run_key(f"mine{number}")
    units = [unit({}, (f"order-mine{number}", "text"), lock=key.order_id, wanted=[DesiredRun(key)], carried=[key])]
    return "append", AppendCall(units, HOLDER).arguments()


def settle_a_run(number: int) -> tuple[str, Mapping[str, Any]]:
    key = run_key(f"mine{number}")
    settled = [RunDisposition(key=key, epoch=HOLDER.epoch, state="done")]
    written = (f"order-mine{number}", "text")
    units = [unit({f"order-mine{number}": 1}, written, lock=key.order_id, settled=settled, due_now=["nobody"])]
    return "append", AppendCall(units, None).arguments()


def claim(number: int) -> tuple[str, Mapping[str, Any]]:
    return "claim", {"orders": [f"mine{number}"], "steps": list(Step), "holder": HOLDER.id}


def claim_due(_: int) -> tuple[str, Mapping[str, Any]]:
    return "claim_due", {"limit": 1, "steps": list(Step), "holder": HOLDER.id, "ahead": timedelta(0)}


@pytest.mark.parametrize("statement", [read_streams, read_orders, want_a_run, settle_a_run, claim, claim_due])
def test_a_statement_looks_at_no_more_blocks_when_much_else_is_stored(
    connection: Connection, statement: Callable[[int], tuple[str, Mapping[str, Any]]]
) -> None:
    if statement is settle_a_run:
        for number in range(USES_UNTIL_A_PLAN_IS_KEPT + 1):
            name, arguments = want_a_run(number)
            connection.execute(SQL[name], arguments)
    for number in range(USES_UNTIL_A_PLAN_IS_KEPT):
        before = blocks(connection, *statement(number))
    for grow in GROW:
        connection.execute(grow, {"others": OTHERS})
    assert blocks(connection, *statement(USES_UNTIL_A_PLAN_IS_KEPT)) < 2 * before + 50
