"""The CLI refuses an amount without its decimal places, and a refund that may be a repetition."""

import pytest

from orderwright.domain.process.core.jobs import Step


@pytest.fixture
def paid(operator):
    operator.place()
    operator.work()
    return operator


@pytest.mark.parametrize(
    "line",
    [
        "payments refund o1 --amount 20",
        "payments refund o1 --amount 20 --json",
        "payments keep-excess o1 --amount 20",
        "orders collect o1 --how elsewhere --amount 20",
        "orders collect o1 --how elsewhere --amount 30.00 --excess 20",
        "orders edit o1 --add pot:1:20",
        "attention settle o1 outside-2000 --reason cash --amount 20",
        "parcels refund o1 --problem damaged --fee 20",
        "parcels set-details o1 --customs 1:691200:PT:20",
    ],
)
def test_an_amount_without_decimal_places_is_refused_with_both_of_its_meanings(paid, line):
    before = paid.run("orders timeline o1").stdout
    assert "in EUR with 2 decimal places, such as 20.00 or 0.20" in paid.run(line, code=2).stderr
    assert paid.run("orders timeline o1").stdout == before


def test_a_customs_value_is_a_decimal(operator):
    operator.place()
    operator.work(skip=Step.LABEL)
    operator.run("parcels set-details o1 --customs 1:691200:PT:5.00")
    assert '"unit_value":500' in operator.run("orders timeline o1 --json").stdout


def test_a_repeated_refund_is_refused(paid):
    paid.run("payments refund o1 --amount 5.00")
    paid.run("payments refund o1 --amount 4.00")
    assert "an equal request" in paid.run("payments refund o1 --amount 5.00", code=3).stderr
    assert "refund 3 was approved" in paid.run("payments refund o1 --amount 5.00 --key again").stderr


def test_a_refund_with_a_key_gets_no_warning(paid):
    for key in ("first", "first", "second"):
        assert "warning" not in paid.run(f"payments refund o1 --amount 5.00 --key {key}").stderr
