"""Run the example of revenue per product on PostgreSQL. Each test works out its amounts from the orders."""

import pytest

from orderwright import commands as c
from orderwright.application.pipeline.settings.loader import load
from orderwright.entrypoints.testing.fixtures import orderwright_pipeline, orderwright_template  # noqa: F401
from orderwright.models import BundleComponent
from tests.kit.docs.page import Page
from tests.kit.orders import order_document
from tests.kit.paths import ROOT
from tests.kit.postgres.projections import execute
from tests.kit.repetitions import execute_again_if_asked

PAGE = Page("docs/how-to/event-feed.md")


@pytest.fixture(scope="session")
def orderwright_server(postgres_server):
    return postgres_server.dsn


@pytest.fixture
def orderwright_settings(monkeypatch):
    monkeypatch.syspath_prepend(ROOT / "examples")
    return {"warehouse_service": "manual", "projections": [PAGE.span("product_revenue:")]}


@pytest.fixture
def pipeline(request):
    pipeline = request.getfixturevalue("orderwright_pipeline")
    for sku in ("CUP", "POT", "JUG", "Größe 5"):
        pipeline.receive_stock(sku, 50)
    return pipeline


def line(sku, quantity, amount, **fields):
    return {"sku": sku, "quantity": quantity, "amount": amount, **fields}


def order(pipeline, order_id, *lines, **fields):
    pipeline.client.submit(order_document(order_id, *lines, **fields))
    pipeline.run_until_idle(deliver=False)


def do(pipeline, *commands):
    for command in commands:
        assert execute_again_if_asked(pipeline.client, command).applied
        pipeline.run_until_idle(deliver=False)


def revenue():
    rows = execute(
        load()[0].database_url.get_secret_value(), "SELECT sku, currency, units, revenue FROM product_revenue"
    )
    return {(sku, currency): (units, amount) for sku, currency, units, amount in rows}


def test_edits_cancellations_and_bundles_count_but_replacements_and_refunds_do_not(pipeline):
    parts = [
        BundleComponent(sku="POT", quantity=1, price_weight=3),
        BundleComponent(sku="CUP", quantity=2, price_weight=1),
    ]
    pipeline.client.set_bundle("SET", parts)

    order(pipeline, "rounded", line("CUP", 3, 1000))  # two cups stay, for 6.66
    do(pipeline, c.CancelOrder("rounded", lines={1: 1}))

    order(pipeline, "cancelled", line("CUP", 3, 1000), line("POT", 1, 3000))
    do(pipeline, c.CancelOrder("cancelled", lines={1: 1}), c.CancelOrder("cancelled"))

    order(pipeline, "edited", line("CUP", 2, 2400), line("POT", 1, 3000))  # one cup for 12.00 and a jug for 30.00 stay
    added = c.NewLine(sku="Größe 5", quantity=2, amount=1000)  # one stays, for 5.00
    edit = c.EditOrder("edited", swap=[c.Swap(line=2, sku="JUG")], remove={1: 1}, add=[added])
    do(pipeline, edit, c.CancelOrder("edited", lines={4: 1}))

    order(pipeline, "bundles", line("SET", 3, 15000))  # one set stays: a pot for 30.00, and two cups for 20.00
    do(pipeline, c.CancelOrder("bundles", lines={1: 1}))
    do(pipeline, c.EditOrder("bundles", swap=[c.Swap(line=1, sku="JUG", quantity=1, amount=4000)]))

    order(pipeline, "shipped anyway", line("JUG", 2, 5000))  # both are charged
    do(pipeline, c.CancelOrder("shipped anyway", lines={1: 1}), c.ShipParcel("shipped anyway", lines={1: 2}))
    do(pipeline, c.CollectPayment("shipped anyway", how="elsewhere", note="paid by bank transfer"))

    order(pipeline, "returned", line("POT", 2, 6000))  # one is replaced and one is refunded, but both count
    do(pipeline, c.ShipParcel("returned"), c.RecordDelivery("returned", parcel=1, outcome="delivered"))
    for number, resolution in enumerate(("replace", "refund"), start=1):
        receipt = c.ReceiveReturn("returned", number=number, restock=True, resolution=resolution)
        do(pipeline, c.CreateReturn("returned", lines={1: 1}), receipt)
    do(pipeline, c.CancelOrder("returned-R1"))

    assert revenue() == {
        ("CUP", "EUR"): (2 + 1 + 2, 666 + 1200 + 2000),
        ("POT", "EUR"): (1 + 2, 3000 + 6000),
        ("JUG", "EUR"): (1 + 1 + 2, 3000 + 4000 + 5000),
        ("Größe 5", "EUR"): (1, 500),
    }


def test_added_tax_cannot_be_separated_from_the_discount_but_a_lines_own_tax_can(pipeline):
    taxed = line("CUP", 1, 3000, added_tax=240)
    order(pipeline, "added", taxed, line("POT", 1, 3000), currency="USD", shipping=0, tax=240, discount=600, total=5640)
    order(pipeline, "included", line("JUG", 1, 2940, tax=240, discount=300), currency="USD")
    assert revenue() == {("CUP", "USD"): (1, 2940), ("POT", "USD"): (1, 2700), ("JUG", "USD"): (1, 2940)}
    placed = [envelope.event for envelope in pipeline.client.events(types=["OrderPlaced"])]
    assert [item.amount - item.tax for event in placed for item in event.lines] == [2940, 2700, 2700]
