"""The CLI, the HTTP API and the dashboard refuse the same doubtful request, and apply it once it is confirmed."""

import json
import shlex
from typing import NamedTuple

import pytest
from typer.testing import CliRunner

from orderwright import commands as c
from orderwright.application.pipeline.settings.loader import load
from orderwright.entrypoints.bootstrap import Runtime
from orderwright.entrypoints.cli.registry import app
from orderwright.entrypoints.testing.fixtures import orderwright_pipeline, orderwright_template  # noqa: F401
from orderwright.entrypoints.web.dashboard.app import Dashboard
from tests.kit.orders import order_document
from tests.kit.web.api_server import api_server
from tests.kit.web.browser import Browser, ParsedPage

CUP = {"sku": "CUP-BLUE", "quantity": 1, "amount": 4000}
TRANSFER = {"settled": [{"by": "Transfer", "amount": 4000, "paid_later": True}], "wait_for_payment": True}


class Request(NamedTuple):
    doubt: str
    event: str
    cli: str
    api: tuple[str, dict]
    form: tuple[str, dict]


REQUESTS = {
    "release without the transfer": Request(
        "40.00 unpaid",
        "HoldReleased",
        "orders release unpaid",
        ("/orders/unpaid/release", {}),
        ("/release/unpaid", {"reason": "AWAITING_PAYMENT"}),
    ),
    "swap to a mistyped SKU": Request(
        "The SKU CUP-BLEU is unknown",
        "EditRequested",
        "orders edit paid --swap 1:CUP-BLEU",
        ("/orders/paid/edit", {"swap": [{"line": 1, "sku": "CUP-BLEU"}]}),
        ("/edit/paid", {"line_1_sku": "CUP-BLEU", "accepted:line_1_sku": "CUP-BLEU"}),
    ),
    "receipt in other case": Request(
        "would be a new product, although CUP-BLUE exists",
        "StockReceived",
        "stock receive MAIN cup-blue 50 --delivery d2",
        ("/stock/cup-blue/receive", {"warehouse": "MAIN", "quantity": 50, "delivery": "d2"}),
        ("/stock/receive", {"lines": "cup-blue;50", "delivery": "d2", "warehouse": "MAIN", "new_skus": "1"}),
    ),
    "count without leading zeros": Request(
        "would be a new product, although 00123 exists",
        "StockCounted",
        "stock count MAIN 123 5",
        ("/stock/123/count", {"warehouse": "MAIN", "quantity": 5}),
        ("/stock/count", {"sku": "123", "accepted:sku": "123", "quantity": "5", "warehouse": "MAIN"}),
    ),
}


@pytest.fixture(scope="session")
def orderwright_server(postgres_server):
    return postgres_server.dsn


@pytest.fixture
def orderwright_settings():
    return {"warehouse_service": "manual", "broker_url": "memory://", "warehouses": "MAIN;south"}


@pytest.fixture
def pipeline(orderwright_pipeline):  # noqa: F811
    for sku in ("CUP-BLUE", "00123"):
        orderwright_pipeline.receive_stock(sku, 9)
    orderwright_pipeline.client.submit(order_document("paid", CUP, shipping=0))
    orderwright_pipeline.client.submit(order_document("unpaid", CUP, shipping=0, payment=None, **TRANSFER))
    orderwright_pipeline.run_until_idle()
    return orderwright_pipeline


@pytest.fixture
def api(pipeline):
    with api_server(pipeline.database_url) as server:
        yield server


def through_cli(_api, request):
    refused = CliRunner().invoke(app, shlex.split(f"{request.cli} --json"))
    assert (refused.exit_code, json.loads(refused.stdout)["code"]) == (3, "confirmation_required"), refused.output
    yield refused.stderr
    assert CliRunner().invoke(app, shlex.split(f"{request.cli} --yes")).exit_code == 0


def through_api(api, request):
    path, body = request.api
    refused = api.send("POST", path, json=body | {"confirm": False}).json()
    assert refused.get("code") == "confirmation_required", refused
    yield refused["detail"]
    assert api.send("POST", path, json=body | {"confirm": True}).status == 200


def through_dashboard(_api, request):
    path, fields = request.form
    with Runtime(load()[0]) as runtime:
        dashboard = Dashboard(runtime)
        browser = Browser(dashboard).open_startup_link(dashboard)
        review = browser.review(path, path, **fields)
        yield ParsedPage(review.text).text
        assert browser.confirm(review).status_code == 303


@pytest.mark.parametrize("interface", [through_cli, through_api, through_dashboard])
def test_a_doubtful_request_writes_nothing_until_it_is_confirmed(pipeline, api, interface):
    def stored():
        return [type(envelope.event).__name__ for envelope in pipeline.client.events()]

    for name, request in REQUESTS.items():
        before = stored()
        steps = interface(api, request)
        assert request.doubt in next(steps), name
        assert stored() == before, name
        assert list(steps) == []
        assert request.event in stored()[len(before) :], name


@pytest.mark.parametrize(
    ("known", "sku", "is_doubted"),
    [("iPad-Case", "IPAD-case", True), ("7", "007", True), ("GRÜN", "grün", True), ("TEA-1", "TEA-10", False)],
)
def test_only_another_spelling_of_a_known_sku_is_doubted(orderwright_pipeline, known, sku, is_doubted):  # noqa: F811
    client = orderwright_pipeline.client
    client.execute(c.ReceiveStock("south", known, 1, delivery="d1"))
    client.execute(c.ReceiveStock("MAIN", known, 1, delivery="d1"))
    if is_doubted:
        with pytest.raises(c.ConfirmationRequired, match=f"although {known} exists"):
            client.execute(c.ReceiveDelivery("d2", [("MAIN", "NEW", 1), ("MAIN", sku, 1)]))
    assert client.execute(c.ReceiveStock("MAIN", sku, 1, delivery="d2", confirm=is_doubted)).applied
    assert client.execute(c.ReceiveStock("south", sku, 1, delivery="d3")).applied
