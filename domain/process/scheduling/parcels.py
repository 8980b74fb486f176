"""Schedule the jobs of each parcel: its label, its handover or pick, its tracking and the refund of an unused label.

A `handed_over` parcel has shipped, and is `under_way()` until it is delivered, lost or returned. A `stood_down` parcel
is cancelled, whereas the `stand_down` job cancels only a pick. `address` counts the changes of the shipping address.
"""

from collections.abc import Iterable, Iterator
from datetime import datetime

from orderwright.domain.fulfillment import Fulfillment
from orderwright.domain.process.core.jobs import LIST_RECHECK, DesiredJob, JobKey, Step
from orderwright.domain.process.core.order_view import OrderView
from orderwright.domain.process.core.providers import PAYMENT
from orderwright.domain.process.custom_steps import progress
from orderwright.domain.process.payments import timing
from orderwright.domain.process.providers.waiting import waits_for
from orderwright.domain.process.scheduling.builders import job_for, step_job
from orderwright.domain.process.scheduling.payments import needs_reauthorization
from orderwright.domain.process.shipping.boxes import awaits_last_poll, has_unexpected_box
from orderwright.domain.process.shipping.surplus import owed_surplus
from orderwright.domain.process.shipping.text_changes import service_has_old_texts
from orderwright.domain.process.shipping.tracking import check_after_hold, final_check, label_polls
from orderwright.domain.streams import fulfillment_number

DISPATCH_STEPS = frozenset({Step.HAND_OVER, Step.PICK})


def parcel_jobs(view: OrderView) -> Iterator[DesiredJob]:
    """Yield each parcel's next job: its pending call, or else the job for the stage that it has reached.

    While the order is `blocked`, as during a hold, no parcel gets a label or starts to ship. Shipped parcels continue.
    For example, if the capture for parcel 1 times out, its result is unknown, and parcel 2 waits for that result.
    """
    order = view.order
    is_payment_unknown = view.payment.open is not None and view.payment.open.unknown
    blocked = order.risk is None or is_payment_unknown or _stops_parcels(view) or needs_reauthorization(view)
    for number, parcel in view.fulfillments.items():
        if parcel.voidable_labels:  # ask the carrier whether they were used or voided
            yield from (job_for(view, poll) for poll in label_polls(view, number))
        if parcel.open:
            job_of = _warehouse_job if parcel.open in {"pick", "stand_down"} else step_job
            yield job_of(view, Step(parcel.open), number, parcel.open_ordinal())
            if parcel.under_way():  # the pending call only refunds an unused label
                yield step_job(view, Step.DELIVER, number)
        elif parcel.needs_last_poll and awaits_last_poll(view, number):
            yield _warehouse_job(view, Step.SHIP, number, parcel.picks)
        elif parcel.stood_down or parcel.handed_over:
            yield from _follow_up_jobs(view, number, parcel)
        elif parcel.picking:
            yield _picking_job(view, number, parcel)
        elif not (blocked or progress.blocks(view, "dispatch", number)) and not has_unexpected_box(view):
            job = _dispatch_job(view, number, parcel)
            # If an authorization allows only one capture, parcel 2 waits until parcel 1 is paid, and gets a new one.
            needs_own_authorization = job.key.step in DISPATCH_STEPS and view.payment.one_capture
            if not (needs_own_authorization and timing.awaits_capture(view)):
                yield job


def return_label_jobs(view: OrderView) -> Iterator[DesiredJob]:
    """Yield the jobs that buy the label of a return, or refund it if the return was cancelled."""
    for number, item in view.returns.by_number.items():
        if ordinal := item.label_call():
            yield step_job(view, Step.RETURN_LABEL, number, ordinal)


def awaits_parcel_call(view: OrderView) -> bool:
    """Return whether any parcel has a pending call, or a pick that is still to be cancelled or polled a last time."""
    if any(awaits_last_poll(view, number) for number in view.fulfillments):
        return True
    return any(parcel.open or _must_cancel_pick(view, parcel) for parcel in view.fulfillments.values())


def final_label_checks(view: OrderView, parcels: Iterable[int]) -> list[DesiredJob]:
    jobs = [_final_label_check(view, number) for number in parcels]
    return [job for job in jobs if job]


def _dispatch_job(view: OrderView, number: int, parcel: Fulfillment) -> DesiredJob:
    """Return the next job for an unshipped parcel: get a label for the current address, then hand over or pick."""
    if not parcel.needs_label():  # a store pickup, or a warehouse that buys its own labels
        return _warehouse_job(view, Step.PICK, number, parcel.picks + 1)
    if not parcel.tracking:
        return step_job(view, Step.LABEL, number, parcel.labels + 1)
    if parcel.address != view.order.address or parcel.voided or parcel.outdated:  # the label must be replaced
        return _final_label_check(view, number) or step_job(view, Step.REFUND_LABEL, number, parcel.label_refunds + 1)
    if parcel.created is None or parcel.created.sender == "carrier":
        return step_job(view, Step.HAND_OVER, number, parcel.hand_overs + 1)
    if check := check_after_hold(view, number):  # staff may have voided the label during a hold
        return job_for(view, check)
    return _warehouse_job(view, Step.PICK, number, parcel.picks + 1)


def _picking_job(view: OrderView, number: int, parcel: Fulfillment) -> DesiredJob:
    """Return the next job for a parcel that is being picked.

    A warehouse service is polled immediately. With manual picking, the job only checks that the authorization stays
    valid.
    """
    if _must_cancel_pick(view, parcel):
        return _warehouse_job(view, Step.STAND_DOWN, number, parcel.stand_downs + 1)
    due = None if parcel.pick or parcel.picking_since is None else parcel.picking_since + LIST_RECHECK
    return _warehouse_job(view, Step.SHIP, number, parcel.picks, due)


def _follow_up_jobs(view: OrderView, number: int, parcel: Fulfillment) -> Iterator[DesiredJob]:
    """Yield the label refund and delivery tracking for a shipped or cancelled parcel."""
    if parcel.useless_label():  # the parcel was cancelled, or it shipped with another label
        yield _final_label_check(view, number) or step_job(view, Step.REFUND_LABEL, number, parcel.label_refunds + 1)
    if parcel.under_way():
        yield step_job(view, Step.DELIVER, number)


def _must_cancel_pick(view: OrderView, parcel: Fulfillment) -> bool:
    """Return whether the order's state, a new address or text, or a voided label requires cancelling an active pick.

    For example, a hold cancels the pick. After its release, the same parcel gets a new `pick` job.
    """
    if not parcel.picking or parcel.leaving:  # with `leaving`, the warehouse has already refused to cancel it
        return False
    number = fulfillment_number(parcel.created.fulfillment_id) if parcel.created else 0
    if number and (progress.blocks(view, "dispatch", number) or service_has_old_texts(view, number)):
        return True
    needs_label = parcel.voided or parcel.outdated or (parcel.address != view.order.address and not parcel.is_pickup())
    return needs_label or _stops_parcels(view)


def _stops_parcels(view: OrderView) -> bool:
    """Return whether a hold, a pending change, missing units or a replaced payment provider stops unshipped parcels.

    For example, the parcels of a `ship-complete` order wait while any of its units is missing (`is_incomplete`).
    """
    order = view.order
    is_changing = order.cancelling or order.editing or order.is_incomplete() or owed_surplus(view)
    awaits_gateway = view.process.providers.changes and waits_for(view, PAYMENT)
    return bool(order.holds or is_changing or awaits_gateway)


def _final_label_check(view: OrderView, number: int) -> DesiredJob | None:
    """Return the job that asks the carrier whether the parcel has left, if that must precede a change of the parcel.

    For example, staff may have printed a voidable label at the shipping provider, and sent the parcel with it.
    """
    check = final_check(view, number)
    return job_for(view, check) if check else None


def _warehouse_job(view: OrderView, step: Step, number: int, ordinal: int, due: datetime | None = None) -> DesiredJob:
    """Return a job that waits only for the service of the parcel's own warehouse."""
    name = view.fulfillments[number].service_name()
    return DesiredJob(JobKey(view.order_id, step, number, ordinal), due, name and f"warehouse:{name}")
