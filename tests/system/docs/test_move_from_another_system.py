"""Follow "Move from another system" with real processes and the fake Stripe."""

import csv
from contextlib import closing

import pytest

from orderwright import Client, CommandRefused
from orderwright.commands import ShipParcel
from tests.kit.docs.page import Page, run
from tests.kit.program import Program
from tests.kit.servers.ports import reserve_port
from tests.kit.servers.stripe import SECRET_KEY, StripeAccount
from tests.kit.waiting import await_that
from tests.system.examples.oscar_shop_driver import SETTINGS, await_server

pytestmark = pytest.mark.process

PAGE = Page("docs/how-to/move-from-another-system.md")
COUNT, SUBMIT, CREATE_TOKEN = PAGE.blocks("sh")


@pytest.fixture
def stripe():
    with closing(StripeAccount()) as account:
        yield account


@pytest.fixture
def program(tmp_path, database, stripe):
    (tmp_path / "opening.csv").write_text(PAGE.blocks("csv")[0])
    payments = {
        "ORDERWRIGHT_PAYMENT_SERVICE": "stripe",
        "ORDERWRIGHT_REPAID_BY": "staff",
        "ORDERWRIGHT_STRIPE_SECRET_KEY": SECRET_KEY,
        "ORDERWRIGHT_STRIPE_URL": stripe.url,
    }
    return Program(tmp_path, {**SETTINGS, **payments, "DATABASE_URL": database})


def test_both_systems_sell_one_stock_and_an_open_authorization_is_captured(program, stripe):
    run(program, COUNT)
    port = reserve_port()
    token = run(program, CREATE_TOKEN).out.strip()
    with program.running("run", "--port", str(port)), Client.connect(f"http://127.0.0.1:{port}", token=token) as client:
        await_server(port)
        old = {"client": client}
        exec(PAGE.blocks("python")[0], old)
        old["reserve"](7, {"CUP-BLUE": 3})  # the rest of an order that has partly shipped

        authorized = stripe.paid(2000, capture_method="manual")
        (program.folder / "open.jsonl").write_text(PAGE.blocks("json")[0].replace("pi_...", authorized))
        run(program, SUBMIT)
        client.wait_for("OLD-1", lambda order: order.parcels and order.parcels[0].status == "picking")
        client.execute(ShipParcel("OLD-1", tracking="T-1"))
        client.wait_for("OLD-1", lambda order: order.captured)
        assert stripe.get(f"payment_intents/{authorized}")["amount_received"] == 2000

        old["reserve"](8, {"CUP-BLUE": 5})
        with pytest.raises(CommandRefused, match="lacks 1"):
            old["reserve"](9, {"CUP-BLUE": 1})
        old["cancelled"](8)
        old["reserve"](9, {"CUP-BLUE": 1})
        listing = PAGE.span("orderwright stock reservations")
        assert [row["reference"] for row in run(program, f"{listing} --json").json()] == ["old-7", "old-9"]
        for number in (7, 9, 9):
            old["shipped"](number)
        assert run(program, f"{listing} --json").json() == []
        await_that(
            lambda: [(row.on_hand, row.available) for row in client.get_stock("CUP-BLUE").warehouses] == [(4, 4)]
        )
        day = client.get_order("OLD-1").placed_at.date()

    [row] = csv.DictReader(run(program, f"report stock --from {day} --to 2099-01-01 -o csv").out.splitlines())
    assert (row["adjusted"], row["shipped"], row["sold"], row["closing"]) == ("10", "2", "4", "4")
