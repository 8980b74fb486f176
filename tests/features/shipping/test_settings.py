"""The settings of a warehouse's own service."""

import json
from contextlib import ExitStack

import pytest

from orderwright.application.back_office.api.context import Context
from orderwright.application.back_office.api.stock import get_stock
from orderwright.application.pipeline.settings.loader import load
from orderwright.domain.errors import Misconfigured
from orderwright.entrypoints.bootstrap import Runtime
from orderwright.entrypoints.bootstrap.external_services import Webhooks
from orderwright.entrypoints.bootstrap.web import api_backend
from orderwright.infrastructure.gateways.adapter_selection import auth_headers
from tests.kit.shop.warehouses import LOGISTICS, SUPPLIER

VARIABLE = "ORDERWRIGHT_WAREHOUSE_LOGISTICS_SERVICE_TOKEN"


@pytest.mark.parametrize(
    ("entries", "message"),
    [
        ([{"id": "A", "track_stock": False}], "warehouse A has track_stock = false, so list what it supplies"),
        ([{"id": "A", "skus": ["cup"]}], "warehouse A has skus, which requires track_stock = false"),
        ([{"id": "A", "buys_labels": True}], "warehouse A has buys_labels = true, so set its service"),
        ([{"id": "A", "service_token": "secret"}], "warehouse A has a service_token, which requires a URL"),
        ([{"id": "A", "service": "staff"}], "warehouses.0.service .*must be manual, an http"),
        ([{"id": "A", "buys_label": True}], "warehouses.0.buys_label .*not permitted"),
        ([LOGISTICS, {"id": "logistics"}], "warehouse logistics is listed twice"),
        ("[{", "not valid JSON"),
    ],
)
def test_a_contradictory_warehouse_is_refused(entries, message):
    with pytest.raises(Misconfigured, match=message):
        load({"warehouses": entries}, environment={})


@pytest.mark.parametrize("source", ["value", "file", "variable", "variable with a file"])
def test_each_service_gets_only_its_own_token(source, tmp_path):
    (path := tmp_path / "token").write_text("own-token\n", encoding="utf-8")
    entry, environment = {
        "value": ({"service_token": "own-token"}, {}),
        "file": ({"service_token_file": str(path)}, {}),
        "variable": ({"service_token": "overridden"}, {VARIABLE: "own-token"}),
        "variable with a file": ({}, {f"{VARIABLE}_FILE": str(path)}),
    }[source]
    environment["ORDERWRIGHT_WAREHOUSES"] = json.dumps([{**LOGISTICS, **entry}, SUPPLIER, {"id": "other"}])
    settings, _ = load({"service_token": "global-token"}, environment=environment)

    headers = [auth_headers(settings.of_warehouse(name)) for name in ("logistics", "supplier", "other")]
    assert headers == [{"authorization": "Bearer own-token"}, None, {"authorization": "Bearer global-token"}]
    assert Webhooks(settings, None, ExitStack()).service_secrets()() == ["global-token", "own-token"]
    assert "own-token" not in settings.model_dump_json() + repr(settings)


def test_the_stock_query_names_the_suppliers_of_a_sku(database):
    settings, _ = load({"database_url": database, "warehouses": [LOGISTICS, SUPPLIER]}, environment={})
    with Runtime(settings) as runtime:
        context = Context(backend=api_backend(runtime), actor="test", scopes=frozenset())
        found = [get_stock(context, sku=sku) for sku in ("cup", "CUP")]
    assert [(stock.available, stock.untracked_warehouses) for stock in found] == [(0, ("supplier",)), (0, ())]
