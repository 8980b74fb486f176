"""Test the documented example `examples/submit_orders.py`."""

import runpy

import pytest

from orderwright.entrypoints.client import order_producer
from orderwright.entrypoints.client.order_producer import DatabaseTransport
from tests.kit.intake_fakes import FaultyStore, new_intake
from tests.kit.paths import ROOT

EXAMPLE = ROOT / "examples" / "submit_orders.py"


def test_the_example_submits_its_order(monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> None:
    store = FaultyStore()
    monkeypatch.setattr(
        order_producer, "open_transport", lambda _url: DatabaseTransport(new_intake(store), lambda: None)
    )
    runpy.run_path(str(EXAMPLE))
    assert capsys.readouterr().out == "SHOP-2026-000123\n"
    assert store.orders() == ["SHOP-2026-000123"]
