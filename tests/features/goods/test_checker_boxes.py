"""The independent checker accepts a correct history of a warehouse service's reports, and detects wrong ones."""

import re
from contextlib import closing

import pytest
from msgspec.structs import replace

from orderwright.adapters import PickAccepted, PickStatus, ShippedBox, Units
from orderwright.domain.process import Policy
from tests.kit.checker.mutable_evidence import MutableEvidence
from tests.kit.shop.shop import Shop

CUP = (Units(line=0, sku="cup", quantity=1),)
WITH_LABEL = ShippedBox(id="a", units=CUP)
WITH_OWN_LABEL = ShippedBox(id="b", units=CUP, tracking="T-b", carrier="van")


@pytest.fixture(scope="module")
def shop():
    """Two cups leave in two boxes, and the service rejects the rest. After a release, it lacks the third cup."""
    with closing(Shop(Policy(sender="service"), ["north"])) as shop:
        picking = PickStatus(status="picking", at=shop.store.now())
        reports = {}
        service = shop.world.services.warehouse
        service.pick = lambda request: PickAccepted(reference=request.key)
        service.follow = lambda request: reports.get(request.reference, picking)

        def report(**fields):
            reports[shop.view("o1").fulfillments[1].pick] = replace(picking, **fields)
            shop.advance(minutes=20)

        shop.fill(cup=10, pot=10)
        shop.submit()
        report(status="rejected", boxes=(WITH_LABEL, WITH_OWN_LABEL))
        shop.release()
        report(status="short", missing=CUP)
        yield shop


def nth(run, kind, index):
    return [row for row in run.tables["events"] if row["type"] == kind][index]


def without(kind, index=0):
    return lambda run: run.remove_event(nth(run, kind, index))


def changed(kind, index=0, **data):
    return lambda run: nth(run, kind, index)["data"].update(data)


def test_a_correct_history_passes(shop):
    assert shop.violations() == []


@pytest.mark.parametrize(
    ("corrupt", "finding"),
    [
        (changed("UnitsSplitOff", 1, box="a"), "K41 has the box a twice"),
        (changed("UnitsSplitOff", pick="other"), "K41 has the box a of another pick"),
        (without("HandedOver", 1), "K41 has the box b, which did not become a shipped parcel"),
        (changed("UnitsSplitOff", 1, takes_label=True), "K7 LabelledBoxSplitOff .* while picking, no label"),
        (without("PickWithdrawn"), "K7 LabelStarted .* while picking, no label"),
        (changed("StockAdjusted", quantity=-8), "K13 writes off 8 units, but the warehouse service lacked 1"),
    ],
)
def test_a_corruption_is_detected(shop, corrupt, finding):
    run = MutableEvidence(shop.evidence())
    corrupt(run)
    found = shop.violations(run.evidence())
    assert any(re.match(finding, text) for text in found), found
