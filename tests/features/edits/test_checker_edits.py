"""The independent checker accepts a correct history of an edit, and detects wrong ones."""

import re
from contextlib import closing

import pytest

from orderwright import commands as c
from tests.kit.checker.mutable_evidence import MutableEvidence
from tests.kit.shop.shop import Shop


@pytest.fixture(scope="module")
def shop():
    """A pot is swapped and a lid added for EUR 7 while the parcel is on the pick list. Then the order is delivered."""
    with closing(Shop()) as shop:
        for sku, quantity in {"cup": 3, "pot": 1, "big-pot": 1, "lid": 1}.items():
            shop.receive(sku, quantity)
        shop.submit()
        lid = c.NewLine(sku="lid", quantity=1, amount=700)
        shop.do(c.EditOrder("o1", swap=[c.Swap(line=2, sku="big-pot")], add=[lid], payment="tok_second"))
        shop.ship()
        yield shop


def nth(run, kind, index):
    return [row for row in run.tables["events"] if row["type"] == kind][index]


def without(kind, index=0):
    return lambda run: run.remove_event(nth(run, kind, index))


def changed(kind, index=0, **data):
    return lambda run: nth(run, kind, index)["data"].update(data)


def euros(amount):
    return {"amount": amount, "currency": "EUR"}


def test_a_correct_history_passes(shop):
    assert shop.violations() == []


@pytest.mark.parametrize(
    ("corrupt", "finding"),
    [
        (without("EditRequested"), "K7 OrderEdited .* does not match a pending edit"),
        (changed("EditRequested", units=[]), "K7 OrderEdited .* does not match a pending edit"),
        (without("CaptureStarted"), "K7 Captured .* while authorized"),
        (without("Captured"), "K10 costs 5199 after edit 1, more than the customer has approved"),
        (changed("Captured", 1, amount=euros(5199)), "K10 costs .*4499.* was captured"),
        (changed("EditRequested", due=600), "K12 .* not the payment of 600 that the customer approved"),
        (changed("OrderEdited", total=euros(4499)), "K12 .* has the total 4499, expected 5199"),
        (without("RiskAssessed", 1), "K12 .* before the risk of the edited order was assessed"),
        (without("AssignmentExtended"), "K12 UnitsAdded .* is not in the plan"),
        (without("StockAllocated", -1), "K12 PickStarted .* before stock-north\\+lid was allocated"),
        (without("AllocationReleased"), "K14 allocates 1 for o1\\+1, which waits for 0"),
        (without("LabelPurchased", 1), "K41 PickStarted .* with a label that was bought for other contents"),
    ],
)
def test_a_corruption_is_detected(shop, corrupt, finding):
    run = MutableEvidence(shop.evidence())
    corrupt(run)
    found = shop.violations(run.evidence())
    assert any(re.match(finding, text) for text in found), found
