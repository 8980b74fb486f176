"""The CLI shows, verifies and erases an order that left in several boxes."""

import json
from datetime import UTC, datetime, timedelta

import pytest

from orderwright.adapters import PickAccepted, PickStatus, Provider, ShippedBox, Units
from tests.kit.orders import BERLIN, order_document

FIRST = ShippedBox(id="a", units=(Units(line=1, sku="cup", quantity=3),), tracking="BOX1", carrier="DHL")
LAST = ShippedBox(id="b", units=(Units(line=2, sku="pot", quantity=1),), tracking="BOX2", carrier="DHL")


class Warehouse:
    boxes = ()

    def mode(self):
        return "test"

    def pick(self, request):
        return PickAccepted(reference=request.key)

    def follow(self, _request):
        return PickStatus(status="picking", at=datetime.now(UTC), boxes=self.boxes)

    def stand_down(self, _request):
        raise NotImplementedError

    def inquire(self, _request):
        return None


PROVIDER = Provider(name="boxes", service="warehouse", build=lambda _options: Warehouse())


@pytest.fixture
def orderwright_settings():
    return {"warehouses": [{"id": "MAIN", "service": f"{__name__}:PROVIDER", "buys_labels": True}]}


def statement_pages(pipeline):
    cursor = "start"
    while cursor:
        page = pipeline._pipeline.services._transport.get(f"/payments/movements/{cursor}").body
        cursor = json.loads(page)["next"]
        yield page


def test_the_cli_shows_verifies_and_erases_an_order_with_boxes(pipeline, run_command, monkeypatch, tmp_path):
    pipeline.client.submit(order_document("o1", customer_id="c1", ship_to=BERLIN))
    pipeline.run_until_idle(ship=False)
    for boxes in [(FIRST,), (FIRST, LAST)]:
        monkeypatch.setattr(Warehouse, "boxes", boxes)
        pipeline.advance_time(timedelta(hours=1))
        pipeline.run_until_idle(deliver=False)
        shown = run_command("orders show o1")
        assert [box for box in (FIRST, LAST) if box.tracking in shown] == list(boxes)
        run_command("replay --verify")
        (tmp_path / "statement.json").write_bytes(b"\n".join(statement_pages(pipeline)))
        run_command("reconcile --statement statement.json")
    pipeline.advance_time(timedelta(days=15))
    pipeline.run_until_idle()
    assert {"BOX1", "BOX2"} <= set(run_command("customers export c1").split('"'))
    run_command("customers erase c1 --reason request --yes")
    assert BERLIN["street"] not in run_command("orders show o1")
    # The pipeline's clock is ahead of the CLI's, whose default period ends today.
    shipments = json.loads(run_command("report shipments --from 2020-01-01 --to 2999-12-31 --json"))
    assert [row["tracking_number"] for row in shipments] == ["BOX1", "BOX2"]
    run_command("replay --verify")
