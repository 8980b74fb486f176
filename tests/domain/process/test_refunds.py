"""Money that goes back: by line, by amount, all of it; never more than came, and never lost on the way."""

from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st
from msgspec.structs import replace

from orderwright.domain import outside
from orderwright.domain import payment as payments
from orderwright.domain.errors import CommandRefused
from orderwright.domain.process import OrderView, StepFailed, StepRetried, Template, steps
from orderwright.domain.process.runs import Run, RunKey, Step
from orderwright.domain.process.steps import refunds
from tests.domain.examples import CUPS, LATER, NOON, POT, an_order, assigned, eur, units
from tests.domain.process.test_corrections import a_shop, place
from tests.domain.views import APPROVED, authorized, captured, handed_over, having, planned, wanted

PAID = captured(handed_over(planned(authorized(), assigned(1, units(CUPS), units(POT)))), 4499)
TWO = planned(authorized(), assigned(1, units(CUPS)), assigned(2, units(POT)))
PAID_TWICE = captured(handed_over(captured(handed_over(TWO), 1499), 2), 3000, 2)
WHO = {"reason": "goodwill", "by": "ann", "note": "", "now": NOON}
REFUND = RunKey("o1", Step.REFUND, 1, 1)


def promised(view: OrderView = PAID, **what: Any) -> OrderView:
    return having(*refunds.promise(view, **WHO, **what)[0][1], view=view)


def amounts(view: OrderView) -> dict[str, int]:
    return {parcel: share.amount.amount for parcel, share in list(view.payment.refunds.values())[-1].shares.items()}


def after(view: OrderView, turn: steps.StepResult) -> OrderView:
    return having(*[event for _, events in turn.changes for event in events], view=view)


def begun(view: OrderView, key: RunKey = REFUND) -> tuple[OrderView, steps.StepResult]:
    turn = steps.begin(view, Run(key, 1, 1), steps.Context(now=NOON))
    return after(view, turn), turn


def answered(view: OrderView, answer: outside.Answer, key: RunKey = REFUND) -> tuple[OrderView, steps.StepResult]:
    turn = steps.conclude(view, Run(key, 1, 1), answer, steps.Context(now=LATER))
    return after(view, turn), turn


def dead(view: OrderView, key: RunKey = REFUND) -> OrderView:
    failed = StepFailed(step=key.step, part=key.part, ordinal=key.ordinal, attempts=1, reason="no", at=NOON)
    return having(failed, view=view)


@pytest.mark.parametrize(
    ("what", "amount"),
    [
        ({}, 4499),
        ({"amount": 500}, 500),
        ({"lines": [(1, 1)]}, 333),
        ({"lines": [(1, 3)]}, 1000),
        ({"lines": [(1, 1), (2, 1)]}, 3333),
        ({"shipping": True}, 499),
        ({"lines": [(2, 1)], "shipping": True}, 3499),
    ],
)
def test_a_refund_is_by_line_by_amount_of_the_shipping_or_of_all(what: dict[str, Any], amount: int) -> None:
    assert amounts(promised(**what)) == {"o1+1": amount}


@given(st.integers(30, 10**6), st.integers(1, 30))
def test_the_units_of_a_line_add_up_to_its_amount(amount: int, quantity: int) -> None:
    line = replace(CUPS, amount=amount, quantity=quantity)
    placed = an_order(line, shipping=0)
    view = captured(handed_over(planned(authorized(placed=placed), assigned(1, units(line)))), amount)
    back = 0
    for _ in range(quantity):
        view = promised(view, lines=[(1, 1)])
        back += amounts(view)["o1+1"]
    assert back == amount


@pytest.mark.parametrize(
    ("what", "words"),
    [
        ({"amount": 4500}, "only EUR 44.99 is captured"),
        ({"amount": 0}, "nothing to refund"),
        ({"lines": [(1, 4)]}, "line 1 has 3 paid"),
        ({"lines": [(9, 1)]}, "there is no line 9"),
        ({"amount": 5, "lines": [(1, 1)]}, "not both"),
    ],
)
def test_more_than_was_paid_is_refused_with_what_is_left(what: dict[str, Any], words: str) -> None:
    with pytest.raises(CommandRefused, match=words):
        promised(**what)


def test_what_is_promised_is_not_promised_again() -> None:
    with pytest.raises(CommandRefused, match=r"only EUR 0\.00"):
        promised(promised(), amount=1)
    with pytest.raises(CommandRefused, match="already refunded"):
        promised(promised(shipping=True), shipping=True)
    with pytest.raises(CommandRefused, match="line 2 has 0 paid"):
        promised(promised(lines=[(2, 1)]), lines=[(2, 1)])


def test_what_nobody_has_paid_cannot_go_back() -> None:
    with pytest.raises(CommandRefused, match="nothing to refund"):
        promised(handed_over(planned(authorized(), assigned(1, units(CUPS)))))


def test_a_refund_of_two_parcels_goes_back_through_both_captures_one_after_the_other() -> None:
    view = promised(PAID_TWICE, amount=3500)
    assert amounts(view) == {"o1+2": 3000, "o1+1": 500}
    first, second = RunKey("o1", Step.REFUND, 2, 1), RunKey("o1", Step.REFUND, 1, 2)
    assert (Step.REFUND, 2, 1) in wanted(view)
    assert (Step.REFUND, 1, 2) not in wanted(view)
    view, turn = begun(view, first)
    assert turn.request == outside.RefundPayment(
        key="o1+2:refund:1:1", authorization="r1", capture="c1", amount=eur(3000)
    )
    view, _ = answered(view, outside.PaymentRefunded(reference="b1", amount=eur(3000)), first)
    assert (Step.REFUND, 1, 2) in wanted(view)
    assert (Step.NOTIFY, 0, Template.REFUNDED + 1) not in wanted(view)
    view, _ = begun(view, second)
    view, _ = answered(view, outside.PaymentRefunded(reference="b2", amount=eur(500)), second)
    assert (Step.NOTIFY, 0, Template.REFUNDED + 1) in wanted(view)


def test_a_refused_refund_is_a_dead_letter_and_a_retry_has_another_key() -> None:
    view, _ = begun(promised(amount=5))
    view, turn = answered(view, outside.Refused(code="closed"))
    assert turn.failed == "the gateway rejected the refund (closed)"
    view = dead(view)
    assert (Step.REFUND, 1, 1) in wanted(view), "it is on the list until a person has decided"
    view = having(StepRetried(step=Step.REFUND, part=1, ordinal=1, by="ann", note="", at=NOON), view=view)
    assert (Step.REFUND, 1, 1) in wanted(view)
    assert begun(view)[1].request.key == "o1+1:refund:1:2"


def test_a_dead_refund_stops_neither_the_other_refunds_nor_the_order() -> None:
    view = dead(promised(TWO_AND_ONE_PAID, amount=5))
    assert (Step.LABEL, 2, 1) in wanted(view)
    assert (Step.REFUND, 1, 2) in wanted(promised(view, amount=6))


TWO_AND_ONE_PAID = captured(handed_over(TWO), 1499)


def test_a_refund_that_bounces_is_for_a_person() -> None:
    view, _ = begun(promised(amount=5))
    view, _ = answered(view, outside.PaymentRefunded(reference="b1", amount=eur(5)))
    bounced = payments.RecordBounced(reference="b1", code="closed_account", at=LATER)
    view = having(*payments.decide(bounced, view.payment), view=view)
    assert not payments.decide(bounced, view.payment), "heard of twice"
    assert (Step.REFUND, 1, 1) in wanted(view)
    view, turn = begun(view)
    assert turn.request is None
    assert "still owed the money" in turn.failed
    assert begun(dead(view))[1].request.key == "o1+1:refund:1:2", "asked for again only after a person decided"


def test_what_the_customer_got_elsewhere_is_owed_no_more_and_not_free_again() -> None:
    view, _ = begun(promised(amount=4499))
    view, _ = answered(view, outside.Refused(code="closed"))
    turn = steps.by_hand(dead(view), REFUND, happened=True, reference="SEPA 17", context=steps.Context(now=LATER))
    view = after(dead(view), turn)
    assert view.payment.refunds[1].shares["o1+1"].state == "elsewhere"
    with pytest.raises(CommandRefused, match=r"only EUR 0\.00"):
        promised(view, amount=1)


def test_a_withdrawn_refund_can_be_promised_again() -> None:
    view = promised(lines=[(1, 3)])
    withdraw = payments.SettleRefund(number=1, how="withdrawn", by="ann", note="", at=NOON)
    view = having(*payments.decide(withdraw, view.payment), view=view)
    assert Step.REFUND not in {step for step, _, _ in wanted(view)}
    assert amounts(promised(view, lines=[(1, 3)])) == {"o1+1": 1000}


def test_what_the_gateway_never_heard_of_begins_again_as_another_run() -> None:
    view, _ = begun(promised(amount=5))
    turn = steps.by_hand(dead(view), REFUND, happened=False, reference="", context=steps.Context(now=LATER))
    view = after(dead(view), turn)
    assert (Step.REFUND, 1, 2) in wanted(view)
    assert begun(view, RunKey("o1", Step.REFUND, 1, 2))[1].request.key == "o1+1:refund:2:1"


def test_what_a_bank_decides_later_stays_open_and_is_asked_about_again() -> None:
    view, _ = begun(promised(amount=5))
    later, turn = answered(view, outside.Pending(reference="b1", after=LATER - NOON))
    assert later == view
    assert turn.again_after == LATER - NOON
    assert steps.begin(later, Run(REFUND, 2, 2), steps.Context(now=LATER)).inquire


def test_who_finds_out_that_the_money_was_taken_says_so_and_nobody_captures_it_again() -> None:
    start = payments.AuthorizationStarted(key="o1:auth:1", ordinal=1, amount=eur(4499), at=NOON)
    view = having(an_order(), APPROVED, start)
    authorize = RunKey("o1", Step.AUTHORIZE)
    turn = steps.by_hand(view, authorize, True, "ch_1", steps.Context(now=NOON), taken=True)
    assert after(view, turn).payment.taken == "ch_1"
    with pytest.raises(CommandRefused, match="only an authorization"):
        steps.by_hand(view, RunKey("o1", Step.CAPTURE, 1), True, "ch_1", steps.Context(now=NOON), taken=True)


def test_money_that_was_taken_at_once_pays_the_parcels_and_the_rest_goes_back() -> None:
    shop = a_shop(cups=0)
    shop.world.takes_at_once = True
    place(shop)
    shop.settle()
    shop.cancel("o1")
    shop.settle()
    assert shop.views["o1"].order.closed == "partially_delivered"
    assert not any(isinstance(request, outside.CapturePayment | outside.VoidPayment) for request in shop.world.acted)
    assert shop.world.sql("SELECT order_id, sum(amount) FROM refunds GROUP BY capture") == [("o1", 1000)]


def test_what_a_bank_has_given_back_is_not_refunded_as_well() -> None:
    heard = payments.RecordDispute(reference="dp_1", amount=eur(4000), reason="fraudulent", at=NOON)
    asked = having(*payments.decide(heard, PAID.payment), view=PAID)
    assert amounts(promised(asked)) == {"o1+1": 4499}, "the bank has not decided"
    decided = payments.decide(replace(heard, lost=True), asked.payment)
    lost = having(*decided, view=asked)
    assert not payments.decide(replace(heard, lost=True), lost.payment)
    assert amounts(promised(lost)) == {"o1+1": 499}
    with pytest.raises(CommandRefused, match=r"only EUR 4\.99"):
        promised(lost, amount=500)
