"""The boxes, rejections and holds in the responses of an HTTP warehouse service."""

import json
from datetime import UTC, datetime
from typing import Any

import pytest

from orderwright.domain.errors import OutcomeUnknown
from orderwright.domain.outside import PickStatus, PickStoodDown, ShippedBox
from orderwright.domain.values import Units
from orderwright.infrastructure.gateways.connection import HttpResponse
from orderwright.infrastructure.gateways.response_classification import parse
from orderwright.infrastructure.gateways.responses import PICK, PICK_STATUS, STOOD_DOWN

AT = datetime(2027, 1, 4, 9, tzinfo=UTC)
UNITS = [{"sku": "#CUP", "quantity": 2}]
BOX = {"id": "1", "units": UNITS, "tracking": "T-1", "carrier": "UPS", "at": "2027-01-04T10:00:00+01:00"}
CUPS = (Units(line=0, sku="%23CUP", quantity=2),)
PARSED = (ShippedBox(id="1", units=CUPS, tracking="T-1", carrier="UPS", at=AT),)


def read(result: str, model: Any = PICK_STATUS, **fields: object) -> Any:
    body = json.dumps({"result": result, "at": AT.isoformat(), **fields}).encode()
    return parse(HttpResponse(status=200, headers={"content-type": "application/json"}, body=body), model).to_domain()


@pytest.mark.parametrize("result", ["picking", "shipped", "short", "rejected", "on_hold"])
def test_every_status_has_the_boxes(result: str) -> None:
    status = read(result, boxes=[BOX], missing=UNITS, reason="damaged")
    assert (status.status, status.boxes) == (result, PARSED)
    assert status.missing == (CUPS if result == "short" else ())
    assert status.reason == ("damaged" if result in {"rejected", "on_hold"} else "")


@pytest.mark.parametrize("model", [STOOD_DOWN, PICK], ids=["response", "status lookup"])
def test_a_cancellation_has_the_boxes(model: Any) -> None:
    assert read("stood_down", model, reference="r", boxes=[BOX]) == PickStoodDown(reference="r", boxes=PARSED)


@pytest.mark.parametrize("fields", [{}, {"boxes": []}, {"boxes": None}])
def test_a_service_may_report_no_boxes(fields: dict[str, Any]) -> None:
    assert read("shipped", tracking="T-1", **fields) == PickStatus(status="shipped", at=AT, tracking="T-1")
    assert read("stood_down", STOOD_DOWN, reference="r", **fields) == PickStoodDown(reference="r")


def test_a_repeated_or_empty_box_does_not_hide_the_other_boxes() -> None:
    boxes = read("picking", boxes=[BOX, BOX, {"id": "2", "units": []}]).boxes
    assert boxes == (*PARSED, *PARSED, ShippedBox(id="2", units=()))


@pytest.mark.parametrize(
    ("boxes", "cause"),
    [
        (2, "list_type at picking.boxes"),
        ([BOX, {"units": UNITS}], "missing at picking.boxes.1.id"),
        ([BOX | {"id": 1}], "string_type at picking.boxes.0.id"),
        ([BOX | {"id": ""}], "string_too_short at picking.boxes.0.id"),
        ([BOX | {"units": [{"sku": "CUP", "quantity": 0}]}], "greater_than at picking.boxes.0.units.0.quantity"),
        ([BOX | {"tracking": "T\0"}], "string_pattern_mismatch at picking.boxes.0.tracking"),
        ([BOX | {"at": "2027-01-04T10:00:00"}], "timezone_aware at picking.boxes.0.at"),
    ],
)
def test_a_malformed_box_is_refused_with_its_cause(boxes: object, cause: str) -> None:
    with pytest.raises(OutcomeUnknown, match=f"{cause}$"):
        read("picking", boxes=boxes)
