"""Scheduling rules: which runs an order needs now, and when they are due. `manager.react` applies them.

Rules (the order of early steps: risk is cheap, an authorization is undone by a void, an allocation is undone for free):

- an operation whose intent is recorded is wanted until its result is known, whatever else happened;
- a preorder is judged at once, and waits with everything else until its time;
- a hold, or a payment whose outcome is unknown, stops everything before the hand-over, nothing after it;
- a cancellation waits until no operation is open, then stands down what the carrier does not have;
- money that the checkout has reserved or taken is looked at before an order ends, however soon that is, so that it goes back;
- one payment operation at a time: what the carrier has is paid for first, then money goes back, then what is left is freed.
"""

from collections.abc import Iterator, Sequence
from datetime import datetime, timedelta

from orderwright.domain.fulfillment import Fulfillment
from orderwright.domain.order import HoldReason
from orderwright.domain.order.events import MoreLetters
from orderwright.domain.process.order_view import (
    OrderView,
    fulfillment_id,
    fulfillment_number,
)
from orderwright.domain.process.policy import Policy
from orderwright.domain.process.runs import DesiredRun, RunKey, Step


class Template:
    """Ordinals of the `notify` runs; the letter that goes out."""

    SHIPPED = 1
    PLACED = 2
    DELAYED = 3
    PAYMENT_DECLINED = 1_000  # plus the number of the authorization
    CANCELLED = 2_000  # plus the number of the cancellation
    REFUNDED = 3_000_000  # plus the number of the refund


AUTHORIZATION = 1
"""The part of the `expire` runs that watch over authorizations; those of holds have none."""
LIST_RECHECK = timedelta(hours=1)


def desired_runs(view: OrderView, policy: Policy) -> frozenset[DesiredRun]:
    """The runs that the order needs, including those that a dead-lettered run blocks."""
    if view.order.placed is None:
        return frozenset()
    return frozenset(
        (
            *_money(view, policy),
            *_dead_refunds(view),
            *_way_to_pivot(view, policy),
            *_parcels(view),
            *_letters(view),
            *_close(view, policy),
        )
    )


def _want(view: OrderView, step: Step, part: int = 0, ordinal: int = 1, due: datetime | None = None) -> DesiredRun:
    return DesiredRun(RunKey(view.order_id, step, part, ordinal), due)


def _money(view: OrderView, policy: Policy) -> Iterator[DesiredRun]:
    """The one payment operation that is open or may start."""
    order, payment = view.order, view.payment
    if payment.open:
        part = fulfillment_number(payment.open.fulfillment_id)
        yield _want(view, Step(payment.open.operation), part, payment.open.ordinal)
        return
    for number in to_capture(view):
        if _waits_for_last(view):
            due = payment.last_call(policy.authorization_margin)
            yield _want(view, Step.EXPIRE, AUTHORIZATION, payment.authorizations, due)
        else:
            ordinal = payment.captures.get(fulfillment_id(view.order_id, number), 0) + 1
            yield _want(view, Step.CAPTURE, number, ordinal)
        return
    if (refund := _refund(view)) is not None:
        yield refund
        return
    done = not order.cancelling and not order.to_plan() and not _in_work(view)
    handing_over = any(parcel.open == "hand_over" for parcel in view.fulfillments.values())
    if (done or (payment.lapsed and not handing_over)) and payment.remainder() > 0 and not payment.void_failed:
        yield _want(view, Step.VOID, 0, payment.voids + 1)


def to_capture(view: OrderView) -> Iterator[int]:
    """The parcels whose money the gateway can be asked for."""
    order, payment = view.order, view.payment
    answer_awaited = order.cancelling or HoldReason.AWAITING_PAYMENT in order.holds
    for number, parcel in sorted(view.fulfillments.items()):
        key = fulfillment_id(view.order_id, number)
        if not parcel.handed_over or payment.is_paid(key):
            continue
        if key in payment.capture_failed and (answer_awaited or payment.lapsed):
            continue
        if payment.lapsed and payment.remainder() == 0:
            continue  # it left while another authorization was asked for
        yield number


def _waits_for_last(view: OrderView) -> bool:
    """The only capture of the only authorization is for all parcels: more are to leave, and it still lives."""
    payment = view.payment
    if not (payment.one_capture and payment.one_use and payment.holds_money()) or payment.drawn_on or payment.taken:
        return False
    return bool(view.order.to_plan()) or _in_warehouse(view)


def _refund(view: OrderView) -> DesiredRun | None:
    """The next share of a refund that is owed. One that died waits for a person, the others do not."""
    for refund in view.payment.refunds.values():
        for parcel, share in refund.shares.items():
            place = (Step.REFUND, fulfillment_number(parcel), share.ordinal)
            if share.is_owed() and place not in view.process.failed:
                return _want(view, *place)
    return None


def _dead_refunds(view: OrderView) -> Iterator[DesiredRun]:
    """A person decides about each, whatever else happens to the money."""
    for refund in view.payment.refunds.values():
        for parcel, share in refund.shares.items():
            place = (Step.REFUND, fulfillment_number(parcel), share.ordinal)
            if share.is_owed() and place in view.process.failed:
                yield _want(view, *place)


def _in_work(view: OrderView) -> bool:
    """A parcel is on its way to the carrier, or handed over and not captured yet."""
    for assignment in view.order.assignments:
        parcel = view.fulfillments.get(fulfillment_number(assignment.fulfillment_id))
        if parcel is None or not view.payment.is_paid(assignment.fulfillment_id):
            return True
    return False


def _way_to_pivot(view: OrderView, policy: Policy) -> Iterator[DesiredRun]:
    """The cancellation; or the timers of the holds; or the way to a plan."""
    order, payment = view.order, view.payment
    if order.closed:
        return
    if order.cancelling:
        if payment.open is None and not any(f.open or _must_stand_down(view, f) for f in view.fulfillments.values()):
            yield _want(view, Step.CANCEL, 0, order.plans + len(order.cancelled_lines) + 1)
    elif order.holds:
        yield from _while_held(view)
    elif ended_unseen(view, policy):
        yield _want(view, Step.AUTHORIZE)
    else:
        yield from _way_to_plan(view, policy)


def _while_held(view: OrderView) -> Iterator[DesiredRun]:
    """The timers of the holds; and in the queues others pass."""
    order = view.order
    for hold in order.holds.values():
        if hold.until is not None:
            yield _want(view, Step.EXPIRE, 0, hold.ordinal, hold.until)
    if order.waits():
        yield _want(view, Step.ALLOCATE, 0, order.plans + 1)


def _in_warehouse(view: OrderView) -> bool:
    """A parcel can still go to another address."""
    return any(not parcel.handed_over and not parcel.stood_down for parcel in view.fulfillments.values())


def _lacks_money(view: OrderView) -> bool:
    """The authorization was given up, and there are parcels to send, or parcels that were sent and not paid."""
    return view.payment.lapsed and any(
        not parcel.stood_down and not view.payment.is_paid(fulfillment_id(view.order_id, number))
        for number, parcel in view.fulfillments.items()
    )


def _way_to_plan(view: OrderView, policy: Policy) -> Iterator[DesiredRun]:
    """Risk, authorization and planning; then, what is backordered is planned again from time to time."""
    order, payment = view.order, view.payment
    if order.risk is None and (order.to_plan() or _in_warehouse(view)):
        yield _want(view, Step.RISK, 0, order.address + 1)
    elif _lacks_money(view):
        if payment.open is None and (payment.remainder() == 0 or payment.void_failed):
            yield _want(view, Step.AUTHORIZE, 0, payment.authorizations + 1)
    elif not order.to_plan():
        return
    elif payment.authorized is None:
        if payment.open is None:
            yield _want(view, Step.AUTHORIZE, 0, payment.authorizations + 1, _not_before(view))
    elif order.planned_at is None or (order.unplanned() and not order.backorders):
        yield _want(view, Step.ALLOCATE, 0, order.plans + 1)
    else:
        yield _want(view, Step.ALLOCATE, 0, order.plans + 1, order.planned_at + policy.backorder_recheck)


def ended_unseen(view: OrderView, policy: Policy) -> bool:
    """Nothing of the order is left, and nobody has looked at the money that the checkout has of it."""
    order = view.order
    if view.payment.authorizations or order.assignments or order.to_plan() or order.placed is None:
        return False
    return (order.payment_token or order.placed.payment_token).startswith(policy.paid_before)


def _not_before(view: OrderView) -> datetime | None:
    """When the first money may be asked for, if the order was placed earlier."""
    placed = view.order.placed
    if placed is None or placed.not_before is None or view.payment.authorizations:
        return None
    return placed.not_before if placed.not_before > placed.placed_at else None


def _parcels(view: OrderView) -> Iterator[DesiredRun]:
    """The one thing that may happen to each fulfillment now."""
    order = view.order
    unknown = view.payment.open is not None and view.payment.open.unknown
    blocked = bool(order.holds or order.cancelling or order.risk is None or unknown or _lacks_money(view))
    for number, parcel in view.fulfillments.items():
        if parcel.open:
            yield _want(view, Step(parcel.open), number, parcel.open_ordinal())
            if parcel.under_way():
                yield _want(view, Step.DELIVER, number)
        elif parcel.stood_down or parcel.handed_over:
            yield from _after_work(view, number, parcel)
        elif parcel.picking:
            yield _at_warehouse(view, number, parcel)
        elif not blocked:
            want = _on_its_way(view, number, parcel)
            if want.key.step not in _LEAVES or not (view.payment.one_capture and awaits_capture(view)):
                yield want


_LEAVES = frozenset({Step.HAND_OVER, Step.PICK})


def awaits_capture(view: OrderView) -> bool:
    """A parcel that has left, or is about to, takes this authorization along, and there will be another one."""
    return not view.payment.one_use and any(
        parcel.past_pivot() and not view.payment.is_paid(fulfillment_id(view.order_id, number))
        for number, parcel in view.fulfillments.items()
    )


def _on_its_way(view: OrderView, number: int, parcel: Fulfillment) -> DesiredRun:
    """A label for where it goes now; then somebody sends it."""
    if not parcel.tracking:
        return _want(view, Step.LABEL, number, parcel.labels + 1)
    if parcel.address != view.order.address:
        return _want(view, Step.REFUND_LABEL, number, parcel.label_refunds + 1)
    if parcel.created is None or parcel.created.sender == "carrier":
        return _want(view, Step.HAND_OVER, number, parcel.hand_overs + 1)
    return _want(view, Step.PICK, number, parcel.picks + 1)


def _at_warehouse(view: OrderView, number: int, parcel: Fulfillment) -> DesiredRun:
    """A service is asked at once what became of it. A person says so; only the authorization is looked after meanwhile."""
    if _must_stand_down(view, parcel):
        return _want(view, Step.STAND_DOWN, number, parcel.stand_downs + 1)
    due = None if parcel.pick or parcel.picking_since is None else parcel.picking_since + LIST_RECHECK
    return _want(view, Step.SHIP, number, parcel.picks, due)


def _must_stand_down(view: OrderView, parcel: Fulfillment) -> bool:
    """The warehouse is about to send what must not leave, or not like this."""
    order = view.order
    return (
        parcel.picking
        and not parcel.leaving
        and bool(order.holds or order.cancelling or parcel.address != order.address)
    )


def _after_work(view: OrderView, number: int, parcel: Fulfillment) -> Iterator[DesiredRun]:
    """The refund of a label that is not needed any more; the way to the customer."""
    if parcel.useless_label():
        yield _want(view, Step.REFUND_LABEL, number, parcel.label_refunds + 1)
    if parcel.under_way():
        yield _want(view, Step.DELIVER, number)


def _letters(view: OrderView) -> Iterator[DesiredRun]:
    """What the customer is told."""
    parcels = view.fulfillments.items()
    letters = [(number, Template.SHIPPED) for number, parcel in parcels if parcel.handed_over and parcel.tracking]
    if (placed := view.order.placed) is not None and placed.letters:
        letters += _more_letters(view, placed.letters)
    if cancellations := view.order.cancellations:
        letters += [(0, Template.CANCELLED + number) for number in range(1, cancellations + 1)]
    if refunds := view.payment.refunds:
        letters += [(0, Template.REFUNDED + number) for number, one in refunds.items() if one.is_done()]
    if HoldReason.AWAITING_PAYMENT in view.order.holds and view.payment.declined:
        letters.append((0, Template.PAYMENT_DECLINED + view.payment.authorizations))
    for part, template in letters:
        key = (Step.NOTIFY, part, template)
        if key not in view.process.done and key not in view.process.failed:
            yield _want(view, Step.NOTIFY, part, template)


def _more_letters(view: OrderView, asked: Sequence[MoreLetters]) -> Iterator[tuple[int, int]]:
    if "placed" in asked:
        yield 0, Template.PLACED
    if "delayed" in asked and view.order.backorders and not view.order.closed:
        yield 0, Template.DELAYED


def _close(view: OrderView, policy: Policy) -> Iterator[DesiredRun]:
    """The order can be closed: every unit is delivered or cancelled and no money is held or owed."""
    order, payment = view.order, view.payment
    if order.closed or order.cancelling or order.to_plan() or payment.open or ended_unseen(view, policy):
        return
    parcels = [view.fulfillments.get(fulfillment_number(a.fulfillment_id)) for a in order.assignments]
    if any(parcel is None or not parcel.handed_over or parcel.under_way() for parcel in parcels):
        return
    no_money_held = payment.remainder() == 0 or payment.void_failed
    if no_money_held and not _in_work(view) and not any(f.useless_label() for f in view.fulfillments.values()):
        yield _want(view, Step.CLOSE)
