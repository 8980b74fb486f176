"""Test that `orderwright doctor` reports read models that differ from the events."""

from collections.abc import Iterator

import psycopg
import pytest

from orderwright.application.pipeline.ports.store import AppendRequest, Meta
from orderwright.application.pipeline.settings.loader import load
from orderwright.domain import id_encoding
from orderwright.domain.process import order_stream
from orderwright.entrypoints.bootstrap import Runtime
from orderwright.entrypoints.bootstrap.doctor import health_checks
from tests.kit.orders import an_order


@pytest.fixture
def runtime(database: str) -> Iterator[Runtime]:
    with Runtime(load({"database_url": database}, environment={})[0]) as runtime:
        order_id = id_encoding.encode_id("#1001")
        stream, placed = order_stream(order_id), an_order(order_id=order_id)
        request = AppendRequest(
            lock=order_id, expected={stream: 0}, events=[(stream, placed)], meta=Meta(command_id="place")
        )
        runtime.storage.store().append([request])
        yield runtime


def replay(runtime: Runtime) -> None:
    runtime.storage.projections().replay(None, on_progress=lambda _done, _total: None, stopping=lambda: False)


def test_projection_lag_is_not_a_failure(runtime: Runtime) -> None:
    assert health_checks(runtime).data["order read model"]()[0].state == "ok"


@pytest.mark.parametrize("corruption", ["DELETE FROM order_summary_v1", "UPDATE order_summary_v1 SET total = 1"])
def test_corrupted_rows_are_detected(runtime: Runtime, database: str, corruption: str) -> None:
    replay(runtime)
    assert health_checks(runtime).data["order read model"]()[0].state == "ok"
    with psycopg.connect(database) as connection:
        connection.execute(corruption)
    finding = health_checks(runtime).data["order read model"]()[0]
    assert (finding.state, "`orderwright replay " in finding.fix) == ("fail", True)
    assert "does not match the events for #1001" in finding.why
