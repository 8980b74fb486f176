"""Record the labels, picks and shipments whose events a database restore removed. This module calls them "lost".

Most providers do not report what a parcel contained. The check therefore replays the calls on a copy of the draft,
taking each from `Draft.calls` when the parcel's state allows it. It keeps the copy only if a warehouse's list of boxes,
the captured amount or the label's unit count confirms the contents. Otherwise it records none of the parcel calls.

The boxes of one parcel get their original numbers, because the warehouse lists them oldest first. Those of several
parcels can exchange numbers. A capture that then matches no parcel still counts toward the order (see `money.py`).
"""

from collections.abc import Callable, Iterator, Mapping

from orderwright.domain import fulfillment as fulfillments
from orderwright.domain import outside
from orderwright.domain.errors import CommandRefused, Incident
from orderwright.domain.order import HoldReason, LinesCancelled, ReleaseHold
from orderwright.domain.payment.upfront import is_upfront
from orderwright.domain.process.accounts.capture_amounts import parcel_value
from orderwright.domain.process.core.context import Changes, Context, StepResult, after, on_fulfillment, on_order
from orderwright.domain.process.core.jobs import JobKey, Step
from orderwright.domain.process.core.order_view import OrderView
from orderwright.domain.process.recovery.draft import Call, Draft
from orderwright.domain.process.shipping import departures, parcels, picking
from orderwright.domain.process.shipping.surplus import accept_units, cancelled_surplus, owed_surplus
from orderwright.domain.process.stock.allocation import allocate, stock_to_allocate
from orderwright.domain.process.stock.sourcing import split_physical_and_digital
from orderwright.domain.streams import fulfillment_id, fulfillment_stream
from orderwright.domain.values import Money, format_money

_CONCLUDE: Mapping[Step, Callable[[OrderView, JobKey, outside.Answer, Context], StepResult]] = {
    Step.LABEL: parcels.conclude_label,
    Step.REFUND_LABEL: parcels.conclude_refund_label,
    Step.PICK: picking.conclude_pick,
    Step.STAND_DOWN: picking.conclude_stand_down,
    Step.HAND_OVER: parcels.conclude_hand_over,
}


def record_goods(draft: Draft, response: outside.LostCalls) -> Draft:
    """Return the draft with the parcel calls recorded, or else with a doubt and the parcels that have shipped."""
    trial = draft.copy()
    savepoint = draft.context.stock.savepoint()
    captured = {call.job.part for call, _ in _lost_captures(draft)}
    calls = [call for call in draft.calls if call.job.step in _CONCLUDE]
    doubt = ""
    for number in sorted({*captured, *response.shipped, *response.reports, *(call.job.part for call in calls)}):
        doubt = _ensure_parcel_exists(trial, number)
        if not doubt:
            doubt = _warehouse_mismatch(trial, number, response)
        if doubt:
            break
        try:
            _record_parcel(trial, number, response, is_captured=number in captured)
        except (CommandRefused, Incident):
            doubt = f"the boxes that the warehouse reports do not fit parcel {number}"
            break
    if not doubt:
        doubt = next(_unconfirmed_contents(draft, trial, response), "")
    if not doubt:
        return trial
    draft.context.stock.roll_back(savepoint)
    draft.doubts.append(doubt)
    _note_unrecorded(draft, response)
    return draft


def has_ended_pick(response: outside.LostCalls, number: int) -> bool:
    """Return whether the warehouse reports that it has ended one of the parcel's picks by itself."""
    return any(
        report.status in {"shipped", "short", "rejected"} for report in response.reports.get(number, {}).values()
    )


def leave_unrecorded(draft: Draft, response: outside.LostCalls) -> None:
    """Record no parcel calls, because an edit may have changed the contents before them."""
    _note_unrecorded(draft, response)
    has_new_label = any(draft.of_step(step) for step in (Step.LABEL, Step.PICK))
    if draft.view.order.editing and (draft.shipped or has_new_label):
        draft.doubts.append("the backup does not show whether the pending edit was applied before the parcels moved on")


def _note_unrecorded(draft: Draft, response: outside.LostCalls) -> None:
    """Note the keys of the parcel calls that stay unrecorded, and the parcels that the evidence shows to have left."""
    calls = [call for call in draft.calls if call.job.step in _CONCLUDE]
    scanned = {call.job.part for call in calls if isinstance(call.answer, outside.ParcelAccepted)}
    captured = {call.job.part for call, _ in _lost_captures(draft)}
    draft.unrecorded = [call.key for call in calls]
    answers = [(call.job.part, call.answer) for call in calls]
    answers += [(number, report) for number, reports in response.reports.items() for report in reports.values()]
    with_boxes = [number for number, answer in answers if _has_boxes(answer)]
    # These parcels have unknown contents, so staff must report them.
    leaving = {*response.picking, *with_boxes} - draft.view.fulfillments.keys()
    draft.shipped = sorted({*captured, *scanned, *response.shipped, *leaving})


def record_charged_surplus(draft: Draft) -> Draft:
    """Accept the cancelled or withdrawn units that a lost capture paid for exactly.

    Otherwise a worker would refund that capture, or ship the units again.
    """
    for call, amount in _lost_captures(draft):
        number = call.job.part
        parcel = draft.view.fulfillments.get(number)
        may_be_surplus = parcel.stood_down if parcel else draft.view.order.cancelled  # something was cancelled
        if not may_be_surplus:
            continue
        trial = draft.copy()
        savepoint = draft.context.stock.savepoint()
        if parcel and not parcel.has_left() and draft.view.parcel_stock(number):
            left = departures.record_shipped(trial.view, number, trial.context, by="recovery", tracking="", carrier="")
            trial.apply(left)
        for source, units in owed_surplus(trial.view).items():
            trial.apply(accept_units(trial.view, source, units, trial.context, was_cancelled=False)[1])
        for source, units in cancelled_surplus(trial.view).items():
            trial.apply(accept_units(trial.view, source, units, trial.context, was_cancelled=True)[1])
        charged = trial.view.fulfillments.get(number)
        if charged and charged.accepted and parcel_value(trial.view, number) == amount:
            draft = trial
        else:
            draft.context.stock.roll_back(savepoint)
    return draft


def create_parcels_to_report(view: OrderView, context: Context) -> Changes:
    """Create the parcels of an order that may have shipped, so that staff can report them while it is on hold.

    The hold of an earlier check would prevent the plan, so this releases it. The caller must place it again.
    """
    order = view.order
    has_stock = all(stream in context.stock for stream in stock_to_allocate(view, context.warehouses))
    is_blocked = order.holds.keys() - {HoldReason.RECOVERY} or order.cancelling
    _, digital = split_physical_and_digital(order)
    if is_blocked or digital or not (order.to_plan() and has_stock):  # a plan would deliver the `digital` lines
        return ()
    release = on_order(view, ReleaseHold(reason=HoldReason.RECOVERY, note="", by="recovery", at=context.now))
    savepoint = context.stock.savepoint()
    changes = allocate(after(view, release), JobKey(view.order_id, Step.ALLOCATE), context).changes
    kinds = {type(event) for _, events in changes for event in events}
    if fulfillments.FulfillmentCreated in kinds and LinesCancelled not in kinds:
        return release + changes
    context.stock.roll_back(savepoint)
    return ()


def record_shipment(view: OrderView, number: int, context: Context, tracking: str = "", carrier: str = "") -> Changes:
    """Record that a parcel has shipped. Without a tracking number, it continues like any untracked parcel."""
    parcel = view.fulfillments[number]
    parcel_id = fulfillment_id(view.order_id, number)
    if tracking or parcel.tracking or not parcel.needs_label():
        return departures.record_shipped(view, number, context, by="recovery", tracking=tracking, carrier=carrier)
    # `record_shipped` would refuse a parcel that needs a label and has no tracking number.
    handed_over = fulfillments.HandedOver(key=f"{parcel_id}:shipped", scan_id="", at=context.now)
    deductions = departures.deduct_allocated(view, number, context)
    return ((fulfillment_stream(view.order_id, number), (handed_over,)), *deductions)


def _ensure_parcel_exists(draft: Draft, number: int) -> str:  # noqa: PLR0911 - one case per reason
    """Allocate stock if the parcel does not exist. Return why that does not produce the lost parcel, or ""."""
    order = draft.view.order
    parcel = draft.view.fulfillments.get(number)
    if number in draft.view.process.recovery.shipped and not (parcel and parcel.has_left()):
        return f"the contents of parcel {number} are unknown"  # an earlier check could not confirm them
    if number in draft.listed and _has_calls(draft, number):
        return f"the contents of parcel {number} are unknown"  # the replay has given its number to a box
    if parcel:
        return ""
    created = f"parcel {number} was created after the backup"
    if order.holds:
        return f"{created}, in which the order is on hold"
    if order.cancelling:
        return f"{created}, in which the order is being cancelled"
    if not order.to_plan():
        return f"{created}, in which the order is planned differently"
    draft.apply(allocate(draft.view, JobKey(draft.view.order_id, Step.ALLOCATE), draft.context).changes)
    if number not in draft.view.fulfillments:
        return f"the restored stock does not produce parcel {number}; a stock delivery may have been lost"
    return ""


def _warehouse_mismatch(draft: Draft, number: int, response: outside.LostCalls) -> str:
    """Return a doubt if the parcel is now planned for another service than the one that received it, or ""."""
    names = response.picked_by.get(number, ())
    if not names or draft.view.fulfillments[number].service_name() in names:
        return ""
    service = f"warehouse {names[0]}" if names[0] else "the default warehouse service"
    return f"parcel {number} was sent to {service}, but the restored order assigns it to another warehouse"


def _record_parcel(draft: Draft, number: int, response: outside.LostCalls, *, is_captured: bool) -> None:
    """Record the parcel's calls and boxes, and its shipment if a provider or a capture shows it."""
    parcel = draft.view.fulfillments[number]
    if parcel.handed_over or parcel.stood_down:
        return
    pending = draft.take_key(parcel.open_key) if parcel.open else None
    if pending:
        _conclude(draft, pending)
    elif parcel.open and (is_captured or _has_calls(draft, number)):
        # The provider does not know the pending call, but it has later ones, so that call had no effect.
        draft.apply(on_fulfillment(draft.view, number, fulfillments.RecordNotDone(at=draft.context.now)))
    reports = dict(response.reports.get(number, {}))
    _record_report(draft, number, reports)
    while call := _take_next_call(draft, number):
        draft.apply(((fulfillment_stream(draft.view.order_id, number), (_start_event(draft, call),)),))
        _conclude(draft, call)
        _record_report(draft, number, reports)
    parcel = draft.view.fulfillments[number]
    shipment = response.shipped.get(number)
    has_left = shipment or (is_captured and not parcel.boxes)  # after a lost cancellation, the capture paid for a box
    if has_left and not (parcel.handed_over or parcel.stood_down or parcel.open):
        draft.apply(record_shipment(draft.view, number, draft.context, *(shipment or ())))


def _record_report(draft: Draft, number: int, reports: dict[str, outside.PickStatus]) -> None:
    """Remove the state of the parcel's current pick from `reports`, and record it as a poll would."""
    parcel = draft.view.fulfillments[number]
    if parcel.open or not (parcel.picking and parcel.pick in reports):
        return
    job = JobKey(draft.view.order_id, Step.SHIP, number, parcel.picks)
    was_released = bool(draft.of_step(Step.PICK, number))  # only a release leads from a rejection to another pick
    _record_answer(draft, job, reports.pop(parcel.pick), with_holds=not was_released)


def _take_next_call(draft: Draft, number: int) -> Call | None:
    """Remove from the draft and return the lost call that the parcel made next, or None if none fits its state.

    The idempotency keys number the calls only within each step, so the parcel's state must decide between the steps.
    """
    parcel = draft.view.fulfillments[number]
    if parcel.open or parcel.handed_over or parcel.stood_down:
        return None
    if parcel.picking and parcel.pick:  # a warehouse service has the parcel, so only a cancellation can follow
        return draft.take(Step.STAND_DOWN, number)
    if parcel.tracking and _pick_precedes_label_refund(draft, number):
        return draft.take(Step.PICK, number)
    # Label calls come first otherwise, because a parcel leaves with its last label.
    label_call = draft.take(Step.REFUND_LABEL if parcel.tracking else Step.LABEL, number)
    lacks_label = parcel.needs_label() and not parcel.tracking
    if label_call or lacks_label:
        return label_call
    return draft.take(Step.PICK, number) or draft.take(Step.HAND_OVER, number)


def _pick_precedes_label_refund(draft: Draft, number: int) -> bool:
    """Return whether a lost pick used the parcel's current label: it was cancelled, or no refund replaced the label."""
    was_cancelled = any(isinstance(c.answer, outside.PickStoodDown) for c in draft.of_step(Step.STAND_DOWN, number))
    refunds = [call.answer for call in draft.of_step(Step.REFUND_LABEL, number)]
    tracking = draft.view.fulfillments[number].tracking
    is_refunded = any(not isinstance(item, outside.LabelRefunded) or item.tracking == tracking for item in refunds)
    is_replaced = is_refunded and draft.of_step(Step.LABEL, number)
    return bool(draft.of_step(Step.PICK, number)) and (was_cancelled or not is_replaced)


def _start_event(draft: Draft, call: Call) -> fulfillments.FulfillmentEvent:
    key = call.key
    ordinal = call.job.ordinal
    now = draft.context.now
    match call.job.step:
        case Step.LABEL:
            return fulfillments.LabelStarted(key=key, ordinal=ordinal, at=now, address=draft.view.order.address)
        case Step.REFUND_LABEL:
            return fulfillments.LabelRefundStarted(key=key, ordinal=ordinal, at=now)
        case Step.PICK:
            address = draft.view.order.address if draft.view.fulfillments[call.job.part].buys_label() else 0
            due = now + draft.context.policy.pick_within
            texts = len(draft.view.order.text_changes)
            return fulfillments.PickStarted(key=key, ordinal=ordinal, due=due, at=now, address=address, texts=texts)
        case Step.STAND_DOWN:
            return fulfillments.StandDownStarted(key=key, ordinal=ordinal, at=now)
        case _:
            return fulfillments.HandOverStarted(key=key, ordinal=ordinal, at=now)


def _conclude(draft: Draft, call: Call) -> None:
    _record_answer(draft, call.job, call.answer, with_holds=False)


def _record_answer(draft: Draft, job: JobKey, answer: outside.Answer, *, with_holds: bool) -> None:
    """Record a provider's answer as its job would, and note the parcels that its boxes have shipped."""
    next_number = max(draft.view.fulfillments) + 1
    if _has_boxes(answer) and _has_calls(draft, next_number):  # a planned parcel took that number before the boxes
        _ensure_parcel_exists(draft, next_number)
    shipped_before = _shipped(draft.view)
    conclude = picking.conclude_ship if job.step is Step.SHIP else _CONCLUDE[job.step]
    apply = draft.apply if with_holds else draft.apply_without_holds
    apply(conclude(draft.view, job, answer, draft.context).changes)
    if _has_boxes(answer):
        draft.listed |= _shipped(draft.view) - shipped_before


def _has_boxes(answer: outside.Answer) -> bool:
    return isinstance(answer, outside.PickStatus | outside.PickStoodDown) and bool(answer.boxes)


def _has_calls(draft: Draft, number: int) -> bool:
    return any(draft.of_step(step, number) for step in _CONCLUDE)


def _shipped(view: OrderView) -> set[int]:
    return {number for number, parcel in view.fulfillments.items() if parcel.handed_over}


def _lost_captures(draft: Draft) -> list[tuple[Call, Money]]:
    """Return the captures that show a shipment. That of a whole order precedes its allocation."""
    calls = [call for call in draft.of_step(Step.CAPTURE) if not is_upfront(call.subject)]
    return [(call, call.answer.amount) for call in calls if isinstance(call.answer, outside.PaymentCaptured)]


def _unconfirmed_contents(before: Draft, replayed: Draft, response: outside.LostCalls) -> Iterator[str]:
    """Yield a doubt if the parcels that left may have contained other units than the replay gave them.

    `before` is the draft without the replay. A parcel's contents are confirmed if the backup has them, if the warehouse
    lists them, if a lost capture equals their value, or if the parcel must have held all units.
    """
    view = replayed.view
    listed = replayed.listed - set(response.picking)  # a pick that continues has more units than its last box
    for number in _shipped_after_a_change(before, view):
        if number not in listed:
            yield f"a label or pick was replaced before parcel {number} shipped, so the order may have been edited"
    dispatched = [number for number, parcel in sorted(view.fulfillments.items()) if parcel.handed_over or parcel.pick]
    unpaid = [number for number in dispatched if not view.payment.is_paid(fulfillment_id(view.order_id, number))]
    confirmed, captures = _match_captures(replayed)
    if captures:  # one capture can pay for several parcels, and Stripe reports the key of only the last one
        captured = sum(amount.amount for _, amount in captures) + _captured_without_key(replayed, response)
        value = 0
        shipped = [n for n in unpaid if n not in confirmed and view.fulfillments[n].handed_over]
        for number in shipped:
            if value < captured:
                value += parcel_value(view, number, after=confirmed).amount
                confirmed.append(number)
        has_uncaptured_box = value > captured and listed.issuperset(shipped)
        if value != captured and not has_uncaptured_box:
            worth = format_money(Money(amount=value, currency=captures[0][1].currency))
            yield f"the captured amount differs from the value of the shipped parcels as planned now ({worth})"
    for number in [n for n in unpaid if n not in confirmed and n not in listed]:
        left_with_later_pick = view.fulfillments[number].handed_over and has_ended_pick(response, number)
        if number not in before.view.fulfillments and not _holds_all_units(before, view, number):
            yield f"the contents of parcel {number} are unknown"
        elif left_with_later_pick or replayed.of_step(Step.PICK, number):
            yield f"parcel {number} was picked again, so units may have been missing from it"


def _match_captures(draft: Draft) -> tuple[list[int], list[tuple[Call, Money]]]:
    """Return the parcels whose value equals their capture, in a possible order of capture, and the other captures."""
    matched: list[int] = []
    captures = _lost_captures(draft)
    while True:
        for call, amount in captures:
            if amount == parcel_value(draft.view, call.job.part, after=matched):
                captures.remove((call, amount))
                matched.append(call.job.part)
                break  # start again, because the first capture also pays for shipping
        else:
            return matched, captures


def _shipped_after_a_change(before: Draft, view: OrderView) -> Iterator[int]:
    """Yield the parcels that shipped after a lost label refund or pick cancellation, or in place of such a parcel.

    An edit causes both calls, and the capture does not show an edit that was free or paid outside the gateway. A
    refused pick explains the refund of its label.
    """
    known = before.view.fulfillments
    pending = {parcel.open_key for parcel in known.values() if parcel.open}
    reversals = [*before.of_step(Step.REFUND_LABEL), *before.of_step(Step.STAND_DOWN)]
    refused = {call.job.part for call in before.of_step(Step.PICK) if isinstance(call.answer, outside.Refused)}
    changed = {call.job.part for call in reversals if call.key not in pending} - refused
    for number, parcel in view.fulfillments.items():
        is_replacement = number not in known and any(other < number for other in changed)
        if parcel.handed_over and (number in changed or is_replacement):
            yield number


def _captured_without_key(draft: Draft, response: outside.LostCalls) -> int:
    """Return what the provider has captured beyond the recorded captures and the lost ones whose keys it reports."""
    payment = draft.view.payment
    at_provider = sum(
        state.captured.amount - payment.captured_on(reference) for reference, state in response.states.items()
    )
    answers = [call.answer for call in draft.of_step(Step.CAPTURE)]
    with_key = sum(answer.amount.amount for answer in answers if isinstance(answer, outside.PaymentCaptured))
    return max(0, at_provider - with_key)


def _holds_all_units(before: Draft, view: OrderView, number: int) -> bool:
    """Return whether the lost parcel must have contained every physical unit that the order had to plan."""
    parcel = view.fulfillments[number]
    if parcel.created and not parcel.created.warehouse:  # digital goods
        return True
    digital = {line.number for line in view.placed.lines if line.digital}
    to_plan = sum(units.quantity for units in before.view.order.to_plan() if units.line not in digital)
    labels = before.of_step(Step.LABEL, number)
    is_count_confirmed = to_plan == 1 or (bool(labels) and labels[-1].lost.units == to_plan)
    planned = [*parcel.units, *(units for box in parcel.boxes for units in box.units)]
    # A warehouse that lists its boxes never makes the order count an unlisted unit as shipped.
    return sum(units.quantity for units in planned) == to_plan and (is_count_confirmed or bool(parcel.boxes))
