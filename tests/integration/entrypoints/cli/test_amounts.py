"""The CLI says how it has read an amount in minor units, and when a refund may be a repetition."""

import json

import pytest

from orderwright.domain.order.events import SettledElsewhere
from orderwright.domain.values import Money
from orderwright.entrypoints.cli.write_commands import minor_units_note


@pytest.fixture
def paid(operator):
    operator.place()
    operator.work()
    return operator


@pytest.mark.parametrize("option", ["", "--dry-run"])
def test_an_amount_without_decimal_places_is_refunded_as_minor_units_and_explained(paid, option):
    result = paid.run(f"payments refund o1 --amount 20 --json {option}")
    assert json.loads(result.stdout)["effect"]["refunded"]["amount"] == 20
    assert "--amount 20 means EUR 0.20, because it has no decimal places; for EUR 20.00, write 20.00" in result.stderr


def test_a_payment_without_decimal_places_is_explained(operator):
    operator.place(payment_token="", settled=(SettledElsewhere(by="invoice", amount=4499, paid_later=True),))
    operator.work()
    assert "--amount 20 means EUR 0.20" in operator.run("orders collect o1 --how elsewhere --amount 20").stderr


@pytest.mark.parametrize(("text", "currency"), [("0.20", "EUR"), ("0,20", "EUR"), ("20", "JPY")])
def test_an_unambiguous_amount_needs_no_note(text, currency):
    assert minor_units_note(text, Money(amount=20, currency=currency)) == []


def test_a_repeated_refund_is_paid_and_names_the_earlier_one(paid):
    assert "warning" not in paid.run("payments refund o1 --amount 5.00").stderr
    assert "warning" not in paid.run("payments refund o1 --amount 4.00").stderr
    assert "withdraw" not in paid.run("payments refund o1 --amount 5.00 --dry-run").stderr
    repeated = paid.run("payments refund o1 --amount 5.00").stderr
    assert "refund 3 was approved" in repeated
    assert "warning: refund 1 has the same amount" in repeated
    assert "orderwright payments withdraw o1 3" in repeated


def test_a_refund_with_a_key_gets_no_warning(paid):
    for key in ("first", "first", "second"):
        assert "warning" not in paid.run(f"payments refund o1 --amount 5.00 --key {key}").stderr
