"""The parts of an order's money: they add up, or the refusal says by how much they do not, and none is lost where they are shared out."""

from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from orderwright.application.submission import Refusal, parse_order, to_placed
from orderwright.application.submission.totals import spread
from orderwright.domain import order as orders
from orderwright.domain.order import Order, OrderPlaced, PlaceOrder
from tests.application.submission.samples import NOW
from tests.corpus import document, encoded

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
def test_whatever_is_on_top_or_taken_off_the_event_adds_up_and_nothing_is_below_nothing(
    amounts: list[int], shipping: int, tax: int, fees: list[int], data: st.DataObject
) -> None:
    whole = sum(amounts) + shipping + tax + sum(fees)
    discount = data.draw(st.integers(0, whole))
    event = placed(
        lines=lines(*amounts),
        shipping=shipping,
        tax=tax,
        discount=discount,
        fees=[{"name": "Fee", "amount": fee} for fee in fees],
        total=whole - discount,
    )
    assert orders.decide(PlaceOrder(placed=event), Order()) == [event]
    assert min(line.amount for line in event.lines) >= 0
    assert [line.amount - line.share for line in event.lines] == amounts
    assert (event.tax, event.discount) == (tax, discount)


@given(st.lists(AMOUNTS, min_size=1, max_size=9).filter(any), st.data())
def test_a_share_is_off_by_less_than_a_cent(over: list[int], data: st.DataObject) -> None:
    amount = data.draw(st.integers(-sum(over), 10**6))
    shares = spread(amount, over)
    assert sum(shares) == amount
    assert all(abs(share * sum(over) - amount * part) < sum(over) for share, part in zip(shares, over, strict=True))


def test_a_discount_comes_off_the_goods_first_then_off_the_shipping_then_off_the_fees() -> None:
    rest = {"lines": lines(1000, 500), "shipping": 490, "fees": [{"name": "Wrapping", "amount": 300}]}
    some = placed(**rest, discount=150, total=2140)
    assert ([line.amount for line in some.lines], some.shipping.amount) == ([900, 450], 490)
    more = placed(**rest, discount=1600, total=690)
    assert ([line.amount for line in more.lines], more.shipping.amount, more.fees[0].amount) == ([0, 0], 390, 300)
    most = placed(**rest, discount=2000, total=290)
    assert (most.shipping.amount, most.fees[0].amount) == (0, 290)


def test_the_tax_of_free_goods_is_that_of_their_shipping() -> None:
    event = placed(lines=lines(0, 0), tax=93, total=583)
    assert ([line.amount for line in event.lines], event.shipping.amount) == ([0, 0], 583)


def test_a_refusal_says_by_how_much_the_parts_do_not_add_up() -> None:
    assert reason(total=3070) == "total: the parts make 3080, total says 3070: 10 less"
    assert reason(total=3090) == "total: the parts make 3080, total says 3090: 10 more"
    assert "490 less, as much as tax; if the amounts contain it" in reason(tax=490)
    assert "500 more, as much as discount; if it is off" in reason(discount=500)


def test_no_number_as_long_as_that_of_a_card_is_repeated() -> None:
    assert "378282246310005" not in reason(total=378282246310005)


def test_what_is_settled_elsewhere_needs_no_payment() -> None:
    marketplace = {"by": "Marketplace", "amount": 3080}
    event = placed(settled=[marketplace], payment=None)
    assert (event.payment_token, event.settled[0].by, event.settled_elsewhere()) == ("", "Marketplace", 3080)
    assert reason(payment=None) == "payment: is missing, and there is something to pay"
    assert reason(settled=[marketplace, marketplace]) == "settled: is more than the total"
