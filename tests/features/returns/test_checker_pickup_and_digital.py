"""The checker accepts correct store pickups and digital goods, and detects incorrect ones."""

import re
from contextlib import closing

import pytest
from msgspec.structs import replace

from orderwright import commands as c
from orderwright.domain.order import Service
from tests.kit.checker.api import collect_evidence
from tests.kit.checker.completion import effects_happened_once
from tests.kit.checker.mutable_evidence import MutableEvidence
from tests.kit.checker.read_models import read_models_match_events
from tests.kit.orders import CUPS, POT, an_order
from tests.kit.postgres.projections import catch_up
from tests.kit.shop.pipeline import drive, order_placed_request
from tests.kit.shop.shop import Shop

ORDER = {"lines": (CUPS, replace(POT, digital=True)), "service": Service.PICK_UP, "pickup_at": "north"}


@pytest.mark.parametrize(
    ("event", "stream", "corrupt", "finding"),
    [
        ("OrderPlaced", "o1", lambda row: row["data"]["lines"][1].pop("digital"), "K12 .* line 2 as digital"),
        ("OrderPlaced", "o1", lambda row: row["data"].pop("service"), "K12 .* line 1 as pickup"),
        ("OrderPlaced", "o1", lambda row: row["data"].update(pickup_at="south"), "K12 .* not at the store"),
        ("PickStarted", "o1+1", lambda row: row.update(type="LabelStarted"), "K7 LabelStarted"),
        ("Captured", "o1", lambda row: row["data"]["amount"].update(amount=3499), "K10 costs .*3000"),
    ],
)
def test_a_corruption_is_detected(event, stream, corrupt, finding):
    with closing(Shop()) as shop:
        shop.receive("cup", 3)
        shop.submit(**ORDER)
        shop.ship(outcome=None)
        shop.ship()
        assert (shop.closed("o1"), shop.violations(), list(effects_happened_once(shop.evidence()))) == (True, [], [])
        run = MutableEvidence(shop.evidence())
        corrupt(run.event(event, stream))
        assert any(re.match(finding, text) for text in shop.violations(run.evidence()))


def test_the_read_models_match_the_reference_model(shop, database):
    shop.receive("cup", 3)
    shop.store.append([order_placed_request(replace(an_order(), **ORDER), shop.store, shop.policy)])
    shop.worker()
    drive(shop, lambda: any(parcel.picking for parcel in shop.view("o1").fulfillments.values()), wake_ready_jobs=True)
    for command in (c.MarkReadyForPickup, c.MarkCollected):
        shop.handler.execute(command("o1", parcel=1), actor="staff")
        catch_up(database)
        assert list(read_models_match_events(collect_evidence(database))) == []
