"""A doubtful request writes nothing until it is confirmed, over the database, over HTTP and in the CLI."""

import dataclasses
import json
from datetime import UTC, datetime

import pytest

from orderwright import commands as c
from orderwright.application.pipeline.commands.result import refuse_doubts
from orderwright.domain.errors import CommandRefused
from orderwright.domain.process import Policy
from orderwright.domain.process.core.jobs import Step
from tests.integration.entrypoints.cli.shop_operator import operator  # noqa: F401 - a fixture
from tests.kit.orders import order_document

# ruff: noqa: F811 - the imported fixture


@pytest.fixture(autouse=True)
def _settings(monkeypatch):
    monkeypatch.setenv("ORDERWRIGHT_WAREHOUSES", "north;south")
    monkeypatch.setenv("ORDERWRIGHT_BROKER_URL", "memory://")


@pytest.fixture
def picking(operator):
    """Has the order o1 on the pick list, and more than 500 cups."""
    operator.run("stock receive north cup 500 --delivery d1")
    operator.shop.policy = Policy(sender="person")
    operator.place("o1")
    operator.work(skip=Step.PICK)
    return operator


def refused(operator, line):
    """Run a command that needs confirmation, with and without a dry run. Return the sentence of its refusal."""
    head = operator.shop.store.head()
    for option in ("--dry-run", ""):
        result = operator.run(f"{line} {option} --json", code=3)
        assert json.loads(result.stdout)["code"] == "confirmation_required"
        assert "--yes" in result.stderr
    assert operator.shop.store.head() == head
    return result.stderr


def test_a_transfer_with_recorded_bank_details_needs_confirmation_even_with_a_new_key(operator, client, monkeypatch):
    monkeypatch.setattr("orderwright.application.pipeline.intake.accept.KEY_TTL_S", 600)
    invoice = {"by": "Invoice", "amount": 4000, "paid_later": True}
    client.submit(order_document("o1", {"sku": "cup", "quantity": 1, "amount": 3501}, settled=[invoice]))
    today = datetime.now(UTC).date()
    payment = c.CollectPayment("o1", how="elsewhere", amount=2000, bank_date=today, bank_reference="INV 1")
    assert client.execute(payment, key="first").applied
    head = operator.shop.store.head()
    with pytest.raises(c.ConfirmationRequired) as refusal:
        client.execute(payment, key="second")
    assert [value.amount for value in refusal.value.values] == [2000]
    assert operator.shop.store.head() == head

    confirmed = dataclasses.replace(payment, confirm=True)
    applied = client.execute(confirmed, key="second")
    assert applied.applied
    for retry in (payment, confirmed):
        result = client.execute(retry, key="second")
        assert (result.status, result.effect) == ("duplicate", applied.effect)


def test_a_short_pick_that_writes_off_a_full_shelf_needs_confirmation(picking):
    assert "write off" in refused(picking, "parcels short o1 --line 1:1")
    result = json.loads(picking.run("parcels short o1 --line 1:1 --yes --json").stdout)
    assert result["effect"]["stock"][0]["quantity"] < -499


def test_staff_must_confirm_the_shipment_of_a_held_order_and_a_batch_skips_it(picking, tmp_path):
    picking.run("orders hold o1")
    assert "the order is on hold (if confirmed: " in refused(picking, "parcels shipped o1")
    file = tmp_path / "tracking.csv"
    file.write_text("order_id,tracking\no1,T1\n", encoding="utf-8")
    advice = picking.run(f"parcels shipped --file {file} --yes", code=3).stderr.partition("run: ")[2].splitlines()[0]
    assert json.loads(picking.run(f"{advice} --json").stdout)["status"] == "applied"


def test_a_warehouse_reports_the_shipment_of_a_held_order_without_confirmation(picking, client):
    client.execute(c.HoldOrder("o1"))
    with pytest.raises(c.ConfirmationRequired):
        client.execute(c.ShipParcel("o1", confirm=False))
    assert client.execute(c.ShipParcel("o1")).applied


def test_the_option_that_skips_the_prompt_of_a_bulk_action_confirms_no_doubt(operator, monkeypatch):
    operator.place("o1")
    monkeypatch.setattr(c.SkipStep, "doubts", lambda *_: ["the step may be needed"])
    result = operator.run("steps skip o1 erp --reason test --yes --json", code=3)
    assert json.loads(result.stdout)["code"] == "confirmation_required"


def test_a_reviewed_doubt_confirms_no_other():
    refuse_doubts(["one"], c.Effect(), reviewed="one")
    with pytest.raises(c.ConfirmationRequired):
        refuse_doubts(["one", "two"], c.Effect(), reviewed="one")


@pytest.mark.parametrize(
    "command",
    [c.CancelOrder("o1"), c.CountStock("north", "cup", 1), c.ReceiveDelivery("d1", [("north", "cup", 1)])],
    ids=lambda command: type(command).__name__,
)
@pytest.mark.parametrize("value", ["false", 1, None])
def test_confirm_must_be_a_boolean(command, value):
    with pytest.raises(CommandRefused) as refusal:
        dataclasses.replace(command, confirm=value)
    assert refusal.value.field == "confirm"


def test_no_client_adds_a_key_that_would_apply_a_repeated_call_again(picking, client):
    for command in (c.CancelOrder("o1", lines={1: 1}), c.AdjustStock("north", "cup", -2, reason="broken")):
        assert client.execute(command).applied
        with pytest.raises(c.ConfirmationRequired):
            client.execute(command)
        assert client.execute(command, key="again").applied


def test_equal_rows_of_one_file_are_summed_without_confirmation(picking, tmp_path):
    (tmp_path / "lost.csv").write_text("warehouse,sku,quantity,reason\n" + "north,cup,-2,broken\n" * 2)
    (tmp_path / "cancel.csv").write_text("order,line,quantity\n" + "o1,1,1\n" * 2)
    on_hand = picking.shop.stock().on_hand
    picking.run(f"stock adjust --file {tmp_path}/lost.csv --key k")
    assert picking.shop.stock().on_hand == on_hand - 4
    assert "2 x cup" in picking.run(f"orders cancel --file {tmp_path}/cancel.csv --key k --dry-run").stderr
