"""Test total validation and the proration of tax and discount."""

from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from orderwright.application.pipeline.submission import Refusal, parse_order, to_placed
from orderwright.domain import order as orders
from orderwright.domain.order import Order, OrderPlaced, PlaceOrder
from orderwright.domain.values import spread
from tests.kit.corpus import document, encoded
from tests.kit.submission_samples import NOW

AMOUNTS = st.one_of(st.just(0), st.integers(1, 10), st.integers(0, 10**6))


def placed(**changes: Any) -> OrderPlaced:
    return to_placed(parse_order(encoded(document(**changes))), NOW)


def lines(*amounts: int) -> list[dict[str, object]]:
    return [{"sku": f"S{number}", "quantity": 1, "amount": amount} for number, amount in enumerate(amounts)]


def reason(**changes: Any) -> str:
    with pytest.raises(Refusal) as refusal:
        parse_order(encoded(document(**changes)))
    (error,) = refusal.value.errors
    return f"{error.field}: {error.reason}"


@given(st.lists(AMOUNTS, min_size=1, max_size=6), AMOUNTS, AMOUNTS, st.lists(AMOUNTS, max_size=2), st.data())
def test_prorated_amounts_add_up_and_are_never_negative(
    amounts: list[int], shipping: int, tax: int, fees: list[int], data: st.DataObject
) -> None:
    gross = sum(amounts) + shipping + tax + sum(fees)
    discount = data.draw(st.integers(0, gross))
    added_tax = data.draw(st.integers(0, tax))
    first, *others = lines(*amounts)
    event = placed(
        lines=[first | {"added_tax": added_tax}, *others],
        shipping=shipping,
        tax=tax,
        shipping_tax=data.draw(st.integers(0, tax - added_tax)),
        shipping_discount=data.draw(st.integers(0, min(shipping, discount))),
        discount=discount,
        fees=[{"name": "Fee", "amount": fee} for fee in fees],
        total=gross - discount,
    )
    assert orders.decide(PlaceOrder(placed=event), Order()) == [event]
    assert min(line.amount for line in event.lines) >= 0
    assert [line.amount - line.share for line in event.lines] == amounts
    assert (event.tax, event.discount) == (tax, discount)


@given(st.lists(AMOUNTS, min_size=1, max_size=9).filter(any), st.data())
def test_a_share_is_off_by_less_than_a_cent(weights: list[int], data: st.DataObject) -> None:
    amount = data.draw(st.integers(-sum(weights), 10**6))
    shares = spread(amount, weights)
    assert sum(shares) == amount
    assert all(
        abs(share * sum(weights) - amount * part) < sum(weights) for share, part in zip(shares, weights, strict=True)
    )


def test_discount_reduces_lines_then_shipping_then_fees() -> None:
    base = {"lines": lines(1000, 500), "shipping": 490, "fees": [{"name": "Wrapping", "amount": 300}]}
    small = placed(**base, discount=150, total=2140)
    assert ([line.amount for line in small.lines], small.shipping.amount) == ([900, 450], 490)
    medium = placed(**base, discount=1600, total=690)
    assert ([line.amount for line in medium.lines], medium.shipping.amount, medium.fees[0].amount) == ([0, 0], 390, 300)
    large = placed(**base, discount=2000, total=290)
    assert (large.shipping.amount, large.fees[0].amount) == (0, 290)


def test_tax_goes_to_shipping_when_all_lines_are_free() -> None:
    event = placed(lines=lines(0, 0), tax=93, total=583)
    assert ([line.amount for line in event.lines], event.shipping.amount) == ([0, 0], 583)


def test_total_mismatch_reports_the_difference() -> None:
    assert reason(total=3070) == "total: is 3070, but the amounts add up to 3080 (EUR minor units): 10 too low"
    assert reason(total=3090) == "total: is 3090, but the amounts add up to 3080 (EUR minor units): 10 too high"
    assert "490 too low, which equals tax; if the amounts already include it" in reason(tax=490)
    assert "500 too high, which equals discount; if it is already deducted" in reason(discount=500)


def test_error_omits_amounts_that_could_be_card_numbers() -> None:
    assert "378282246310005" not in reason(total=378282246310005)


def test_fully_settled_order_needs_no_payment() -> None:
    marketplace = {"by": "Marketplace", "amount": 3080}
    event = placed(settled=[marketplace], payment=None)
    assert (event.payment_token, event.settled[0].by, event.settled_elsewhere()) == ("", "Marketplace", 3080)
    assert reason(payment=None) == (
        "payment: is missing, and `settled` does not cover the total; list all that was paid outside the gateway in "
        "`settled`, or add a token unless `payment_service` is `none`"
    )
    assert reason(settled=[marketplace, marketplace]) == "settled: is more than the total"


@pytest.mark.parametrize(("discount", "expected"), [(0, (1200, 1200)), (400, (800, 1200)), (1500, (0, 900))])
def test_tax_on_shipping_goes_to_shipping(discount: int, expected: tuple[int, int]) -> None:
    order = {"lines": lines(1000), "shipping": 1000, "tax": 400, "discount": discount, "total": 2400 - discount}
    event = placed(**order, shipping_tax=200)
    assert (event.lines[0].amount, event.shipping.amount) == expected
    assert orders.decide(PlaceOrder(placed=event), Order(placed=placed(**order))) == []


def test_tax_on_shipping_must_be_part_of_the_tax() -> None:
    order = {"lines": lines(1000), "shipping": 100, "tax": 1, "total": 1101}
    assert reason(**order, shipping_tax=2).startswith("shipping_tax: is more than tax")


@pytest.mark.parametrize(
    ("changes", "expected"),
    [
        ({"shipping_tax": 101}, "shipping_tax: is more than the price of shipping"),
        ({"lines": [lines(1000)[0] | {"added_tax": 1}]}, "tax: must include"),
        ({"shipping_discount": 1}, "shipping_discount: is more than discount"),
        ({"shipping_discount": 200, "discount": 200, "total": 900}, "shipping_discount: is more than shipping"),
        ({"tax_in_total": 1101}, "tax_in_total: is more than the total"),
    ],
)
def test_a_stated_part_cannot_exceed_its_whole(changes: dict[str, Any], expected: str) -> None:
    assert reason(**{"lines": lines(1000), "shipping": 100, "total": 1100} | changes).startswith(expected)


def test_stating_the_parts_of_tax_and_discount_does_not_change_the_content_hash() -> None:
    order = {"lines": lines(1000), "shipping": 100, "tax": 50, "discount": 100, "total": 1050}
    parts = {"lines": [lines(1000)[0] | {"added_tax": 50}], "shipping_discount": 100, "tax_in_total": 50}
    assert placed(**order | parts).content_hash == placed(**order).content_hash


@pytest.mark.parametrize("name", ["Cash on delivery", "COD", "cash_on_delivery", "Nachnahme (DHL)"])
@pytest.mark.parametrize("is_paid_later", [False, True])
def test_a_part_that_is_named_cash_on_delivery_needs_the_amount_to_collect(name, is_paid_later):
    settled = [{"by": name, "amount": 100, "paid_later": is_paid_later}]
    assert reason(settled=settled).startswith("cash_on_delivery: is missing")
    assert placed(settled=settled, cash_on_delivery=100).cash_on_delivery == 100


def test_the_name_of_an_imported_shop_is_no_cash_on_delivery():
    assert placed(shop="Cape Cod Gifts", settled=[{"by": "Cape Cod Gifts", "amount": 100}]).cash_on_delivery == 0
