"""The product identifiers and options that a parcel into the EU needs."""

import json

import pytest
from msgspec.structs import replace

from orderwright.application.pipeline.settings.loader import load
from orderwright.domain.errors import Misconfigured
from orderwright.domain.personal import Person
from orderwright.infrastructure.gateways.missing_settings import recommended_settings
from tests.integration.infrastructure.gateways.easypost.label_request import HOME, send
from tests.kit.servers.easypost import SENDER

CUSTOMS = {"weight_g": 100, "hs_code": "691200", "origin_country": "PT"}


def products(default=None, **entries):
    return json.dumps({"*": CUSTOMS | (default or {}), **entries})


def to(country):
    return Person(ship_to=replace(HOME, country=country))


def declared(account):
    [shipment] = account.bought()
    [item] = shipment["customs_info"]["customs_items"]
    return item


@pytest.mark.parametrize("country", ["DE", "MC", "RE"])
def test_a_parcel_into_the_eu_has_all_identifiers(account, make_router, country):
    cup = {"manufacturer_product_id": "K-220", "barcode": "9520123456788"}
    send(make_router(products=products(CUP=cup)), person=to(country))
    item = declared(account)
    assert (item["code"], item["manufacturer_product_id"]) == ("CUP", "K-220")
    assert item["standardized_product_id"] == "9520123456788"
    options = account.bought()[0]["options"]
    assert options["commerce_type"] == "B2C"
    assert options["carrier_options"] == {"ups": {"shipper_type": "business", "consignee_type": "consumer"}}


@pytest.mark.parametrize(("cup", "sent"), [({}, "CUP"), ({"manufacturer_product_id": "K-220"}, "K-220")])
def test_the_sku_identifies_a_product_that_the_shop_makes(account, make_router, cup, sent):
    send(make_router(products=products({"made_by_shop": True}, CUP=cup)), person=to("DE"))
    assert declared(account)["manufacturer_product_id"] == sent


@pytest.mark.parametrize(
    "settings",
    [
        products(),
        products(CUP={"barcode": "9520123456788"}),
        products({"made_by_shop": True}, CUP={"made_by_shop": False}),
    ],
)
def test_no_identifier_is_invented(account, make_router, settings):
    answer = send(make_router(products=settings), person=to("DE"))
    assert answer.code == "missing_data: the manufacturer's product ID of line 1 (CUP)"
    assert not account.shipments


@pytest.mark.parametrize(
    ("sku", "barcode", "is_sent"),
    [
        *[("CUP", barcode, True) for barcode in ("95200002", "012345678905", "19520123456785")],
        *[("CUP", barcode, False) for barcode in ("9520123456789", "2001234567893", "SHELF-4", "000000000000")],
        ("*", "9520123456788", False),
    ],
)
def test_only_the_products_own_valid_gtin_is_sent(account, make_router, sku, barcode, is_sent):
    entry = CUSTOMS | {"made_by_shop": True, "barcode": barcode}
    send(make_router(products=json.dumps({sku: entry})), person=to("DE"))
    assert declared(account).get("standardized_product_id") == (barcode if is_sent else None)


@pytest.mark.parametrize(
    ("origin", "country", "is_return"),
    [("US", "CA", False), ("FR", "DE", False), ("FR", "RE", False), ("US", "DE", True)],
)
def test_other_parcels_need_no_identifiers(account, make_router, origin, country, is_return):
    router = make_router(products=products(), ship_from=json.dumps({"north": SENDER | {"country": origin}}))
    send(router, person=to(country), is_return=is_return)
    assert "manufacturer_product_id" not in declared(account)
    assert "commerce_type" not in account.bought()[0]["options"]


def test_one_manufacturer_id_cannot_stand_for_all_products(make_router):
    with pytest.raises(Misconfigured, match="identifies one product"):
        make_router(products=products({"manufacturer_product_id": "K-220"}))


@pytest.mark.parametrize(
    ("origin", "entries", "named"),
    [
        ("US", {"CUP": CUSTOMS, "JUG": CUSTOMS | {"manufacturer_product_id": "K-9"}}, ["CUP"]),
        ("US", {"*": CUSTOMS, "CUP": {}}, ["every unlisted SKU, CUP"]),
        ("US", {"*": {"made_by_shop": False}, "CUP": CUSTOMS}, []),
        ("US", {"CUP": {"weight_g": 100}}, []),
        ("DE", {"CUP": CUSTOMS}, []),
    ],
)
def test_doctor_names_the_exported_products_without_an_identifier(account, origin, entries, named):
    changes = {"products": json.dumps(entries), "ship_from": json.dumps({"north": SENDER | {"country": origin}})}
    settings, _ = load(account.settings() | changes | {"warehouses": "north"}, environment={})
    risks = [setting.risk for setting in recommended_settings(settings) if setting.name == "products"]
    assert [risk.partition(": ")[2] for risk in risks] == named
