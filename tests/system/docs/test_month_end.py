"""Close two consecutive months as the dashboard guide describes, and compare the reports with the test's own ledger."""

import csv
from collections import Counter
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from pathlib import Path

import pytest

from orderwright import commands as c
from orderwright.application.pipeline.ports.encryption import REDACTED_PLACEHOLDER
from orderwright.domain.errors import CommandRefused
from orderwright.entrypoints.testing.fixtures import (  # noqa: F401
    orderwright_pipeline,
    orderwright_settings,
    orderwright_template,
)
from tests.kit.docs.command_runner import command_runner
from tests.kit.docs.page import Page
from tests.kit.orders import order_document

pytestmark = pytest.mark.process

CASH = {"settled": [{"by": "Cash on delivery", "amount": 3000}], "cash_on_delivery": 3000}
INVOICE = {"settled": [{"by": "Invoice", "amount": 3000, "paid_later": True}]}
TRANSFER = {"settled": [{"by": "Transfer", "amount": 3000, "paid_later": True}], "wait_for_payment": True}
PAYPAL = {"settled": [{"by": "PayPal", "amount": 3000}]}


@pytest.fixture(scope="session")
def orderwright_server(postgres_server):
    return postgres_server.dsn


class Office:
    """Staff of a shop in which every order has three units at 10.00, and parcels stay in transit until reported."""

    def __init__(self, pipeline, shell):
        self.pipeline = pipeline
        self.shell = shell
        pipeline.receive_stock("CUP", 100)

    def submit(self, order_id, sku="CUP", **fields):
        document = order_document(order_id, {"sku": sku, "quantity": 3, "amount": 3000}, shipping=0, **fields)
        if sum(part["amount"] for part in fields.get("settled", ())) == 3000:
            del document["payment"]
        self.pipeline.client.submit(document)
        self.pipeline.run_until_idle(deliver=False)

    def do(self, command):
        self.pipeline.client.execute(command)
        self.pipeline.run_until_idle(deliver=False)

    def repay(self, order_id):
        [item] = [item for item in self.shell.json("attention", "list") if item["order_id"] == order_id]
        self.shell.run(item["command"])

    def export(self, first, last):
        [block] = Page("docs/how-to/dashboard.md").shell_blocks_under("Close a month")
        self.shell.run(block.replace("2026-11-01", str(first)).replace("2026-11-30", str(last)))
        files = (Path(name).read_text(encoding="utf-8-sig") for name in ("sales.csv", "movements.csv"))
        return [list(csv.DictReader(text.splitlines())) for text in files]

    def close(self, last):
        """Return the month's sales, its movements, and what was open at its end."""
        sales, movements = self.export(last.replace(day=1), last)
        sold = sum(Decimal(row["total"]) for row in sales)
        moved = [(row["order_id"], row["payment_method"], Decimal(row["net"])) for row in movements]
        sales, movements = self.export("2020-01-01", last)
        still_open = Counter()
        for row in sales:
            still_open[row["original_order_id"] or row["order_id"]] += Decimal(row["total"])
        for row in movements:
            still_open[row["original_order_id"] or row["order_id"]] -= Decimal(row["net"])
        return sold, moved, {order_id: amount for order_id, amount in still_open.items() if amount}


@pytest.fixture
def office(orderwright_pipeline, tmp_path):  # noqa: F811
    with command_runner(tmp_path, orderwright_pipeline.database_url) as shell:
        yield Office(orderwright_pipeline, shell)


def end_of_next_month(day):
    return (day.replace(day=1) + timedelta(days=63)).replace(day=1) - timedelta(days=1)


def first_month(office):
    office.submit("card")
    office.submit("gift", settled=[{"by": "Gift card", "amount": 1200}])
    office.submit("paypal", sku="SOLD-OUT", **PAYPAL)
    office.submit("invoice", **INVOICE)
    office.do(c.CollectPayment("invoice", how="elsewhere", amount=500))
    office.submit("overdue", **INVOICE)
    office.submit("transfer", **TRANSFER)
    for order_id, outcome in (("cash", "delivered"), ("mistake", "delivered"), ("reshipped", "lost")):
        office.submit(order_id, **CASH)
        office.do(c.RecordDelivery(order_id, parcel=1, outcome=outcome))
    office.do(c.ResolveParcel("reshipped", resolution="replace"))
    moved = [
        ("card", "gateway", 30),
        ("gift", "Gift card", 12),
        ("gift", "gateway", 18),
        ("paypal", "PayPal", 30),
        ("invoice", "Invoice", 5),
        ("cash", "Cash on delivery", 30),
        ("mistake", "Cash on delivery", 30),
    ]
    return 7 * 30, moved, {"paypal": -30, "invoice": 25, "overdue": 30, "reshipped": 30}


def second_month(office):
    office.do(c.RefundOrder("card", lines={1: 1}))
    office.do(c.RefundOrder("gift", lines={1: 3}))
    office.repay("gift")
    office.do(c.CancelOrder("paypal"))
    office.repay("paypal")
    office.do(c.RefundOrder("invoice", lines={1: 1}))
    office.do(c.CollectPayment("invoice", how="elsewhere", amount=1500))
    office.do(c.CollectPayment("transfer", how="elsewhere", amount=3000))
    office.do(c.RecordDelivery("mistake", parcel=1, outcome="returned", correct=True))
    office.do(c.RecordDelivery("reshipped-R1", parcel=1, outcome="delivered"))
    moved = [
        ("card", "gateway", -10),
        ("gift", "gateway", -18),
        ("gift", "Gift card", -12),
        ("paypal", "PayPal", -30),
        ("invoice", "Invoice", 15),
        ("transfer", "Transfer", 30),
        ("mistake", "Cash on delivery", -30),
        ("reshipped-R1", "Cash on delivery", 30),
    ]
    sold = {"card": -10, "gift": -30, "invoice": -10, "transfer": 30, "mistake": -30}
    return sum(sold.values()), moved, {"overdue": 30}


def test_two_months_agree_with_the_ledger_and_the_first_does_not_change(office):
    now = datetime.now(UTC)
    first_end = end_of_next_month(now.replace(hour=12))
    office.pipeline.advance_time(first_end - now)
    first = first_month(office)
    office.pipeline.advance_time(timedelta(days=1))
    assert office.close(first_end.date()) == first
    files = office.export("2020-01-01", first_end.date())

    second = second_month(office)
    assert office.close(end_of_next_month(first_end).date()) == second
    assert office.close(first_end.date()) == first
    assert office.export("2020-01-01", first_end.date()) == files


@pytest.mark.parametrize("fields", [INVOICE, TRANSFER])
def test_a_bank_reference_is_reported_on_request_and_exported_and_erased_with_the_customer(office, fields):
    def bank_columns(*options):
        [row] = office.shell.json("report", "movements", "--from", "2020-01-01", "--to", "2100-01-01", *options)
        return row["bank_date"], row["bank_reference"]

    office.submit("o1", customer_id="c-1", **fields)
    collect = "orderwright orders collect o1 --how elsewhere --amount 30.00 --yes --bank-date 2021-01-29"
    for key in ("--key first", "--key first", ""):
        office.shell.run(f"{collect} --bank-reference PAYER-0042 {key}")
    with pytest.raises(CommandRefused):
        office.do(c.CollectPayment("o1", how="elsewhere", amount=3000, bank_reference="PAYER-0043"))
    office.pipeline.run_until_idle()
    assert bank_columns() == ("2021-01-29", REDACTED_PLACEHOLDER)
    assert bank_columns("--bank-references") == ("2021-01-29", "PAYER-0042")
    assert "PAYER-0042" in office.shell.run("orderwright customers export c-1")
    office.shell.run("orderwright customers erase c-1 --yes --reason requested")
    assert bank_columns("--bank-references") == ("2021-01-29", "erased")


def test_the_cli_refuses_a_repeated_payment_but_not_a_retry(office):
    office.submit("o1", **INVOICE)
    collect = "orders collect o1 --how elsewhere --amount 10.00 --bank-reference INV-1"
    results = [office.shell.call(*collect.split(), "--key", key) for key in ("first", "first", "second")]
    assert [code for code, _, _ in results] == [0, 0, 3]
    assert ["payment 1 has the same amount" in stderr for _, _, stderr in results] == [False, False, True]
