"""Schedule the payment's jobs: its pending call, captures, refunds, voids, surcharges and reauthorizations.

`payment.remainder()` is authorized money that is neither captured nor voided. A `lapsed` authorization must be
replaced, for example because it has expired. A surcharge is the second payment of an edit that raises the total.
"""

from collections.abc import Iterator

from orderwright.domain.process.accounts.balance import refunds_due
from orderwright.domain.process.accounts.capture_amounts import parcel_value
from orderwright.domain.process.core.job_meanings import ApproveRefund, CheckAuthorization
from orderwright.domain.process.core.jobs import DesiredJob, Step
from orderwright.domain.process.core.order_view import OrderView
from orderwright.domain.process.core.processing_settings import Policy
from orderwright.domain.process.edits import rules as edits
from orderwright.domain.process.payments import expiry, timing
from orderwright.domain.process.payments.fraud_alerts import capture_awaits_review
from orderwright.domain.process.payments.refunds import unsent_refund_jobs
from orderwright.domain.process.scheduling.builders import job_for, step_job
from orderwright.domain.process.stock.sourcing import split_physical_and_digital
from orderwright.domain.streams import fulfillment_id, fulfillment_number


def payment_jobs(view: OrderView, policy: Policy) -> Iterator[DesiredJob]:
    """Yield at most one payment job: the pending operation, or else a capture, a refund or a void, in that order.

    A capture waits during a fraud review, or for the last parcel if the payment allows only one capture and cannot be
    authorized again. An `expire` timer replaces it, and ends the wait about a day before the authorization expires.

    The void releases what no parcel needs. For example, 50.00 is authorized, goods for 30.00 ship and the others are
    cancelled: a worker captures 30.00, and then voids 20.00. A lapsed authorization is voided before it is replaced.
    """
    order = view.order
    payment = view.payment
    if payment.open:
        part = fulfillment_number(payment.open.fulfillment_id)
        yield step_job(view, Step(payment.open.operation), part, payment.open.ordinal)
        return
    for number in timing.to_capture(view):
        must_wait = timing.capture_awaits_last_parcel(view) or capture_awaits_review(view)
        if must_wait and parcel_value(view, number).amount:  # a free parcel is no reason to end the authorization
            due = expiry.capture_due(view, policy)
            yield job_for(view, CheckAuthorization(payment.authorizations), due)
            break  # refunds need not wait for the timer
        ordinal = payment.captures.get(fulfillment_id(view.order_id, number), 0) + 1
        yield step_job(view, Step.CAPTURE, number, ordinal)
        return
    for local_key in unsent_refund_jobs(view):
        if local_key not in view.process.failed:  # a dead-lettered refund does not delay the other operations
            yield step_job(view, *local_key)
            return
    is_all_paid = not (order.cancelling or order.to_plan()) and not has_unpaid_parcel(view)
    handing_over = any(parcel.open == "hand_over" for parcel in view.fulfillments.values())
    can_void = payment.remainder() > 0 and not payment.void_failed
    if can_void and (is_all_paid or (payment.lapsed and not handing_over)):  # a departing parcel may still be captured
        yield step_job(view, Step.VOID, ordinal=payment.voids + 1)
    elif not order.cancelling and any(refunds_due(view)):  # for example, prepaid goods were cancelled
        yield job_for(view, ApproveRefund(len(payment.refunds) + 1))
    elif is_all_paid and has_unused_payment(view):
        yield step_job(view, Step.VOID, ordinal=payment.voids + 1)


def failed_refund_jobs(view: OrderView) -> Iterator[DesiredJob]:
    """Yield the dead-lettered refund jobs. They stay scheduled, regardless of other payments, until resolved."""
    for local_key in unsent_refund_jobs(view):
        if local_key in view.process.failed:
            yield step_job(view, *local_key)


def unsettled_surcharge_jobs(view: OrderView) -> Iterator[DesiredJob]:
    """Yield the next call of each edit's payment. A cancellation comes first, because it decides what is due."""
    for number, surcharge in view.payment.surcharges.items():
        is_latest_edit = number == len(view.order.edits)
        must_wait = view.order.cancelling or (is_latest_edit and edits.payment_must_wait(view))
        if not surcharge.is_settled() and (surcharge.open or not must_wait):
            ordinal = surcharge.calls if surcharge.open else surcharge.calls + 1
            yield step_job(view, Step.SURCHARGE, number, ordinal)


def needs_reauthorization(view: OrderView) -> bool:
    """Return whether the authorization has lapsed while downloads or parcels, shipped or not, are still unpaid."""
    if not view.payment.lapsed:
        return False
    physical, digital = split_physical_and_digital(view.order)
    if digital or (physical and not view.order.plans):  # the next allocation delivers the digital lines
        return True
    return any(
        not parcel.stood_down and not view.payment.is_paid(fulfillment_id(view.order_id, number))
        for number, parcel in view.fulfillments.items()
    )


def reauthorization_jobs(view: OrderView) -> Iterator[DesiredJob]:
    """Yield a new authorization once the lapsed one is used up or voided, or its void was rejected."""
    payment = view.payment
    if payment.open is None and (payment.remainder() == 0 or payment.void_failed):
        yield step_job(view, Step.AUTHORIZE, ordinal=payment.authorizations + 1, due=timing.release_date(view))


def has_unpaid_parcel(view: OrderView) -> bool:
    """Return whether any assigned parcel, shipped or not, is still unpaid."""
    for assignment in view.order.assignments:
        parcel = view.fulfillments.get(fulfillment_number(assignment.fulfillment_id))
        if parcel is None or not view.payment.is_paid(assignment.fulfillment_id):
            return True
    return False


def has_unused_payment(view: OrderView) -> bool:
    """Return whether a checkout payment that the order never used is next to be voided."""
    return bool(view.payment.unused) and view.payment.remainder() == 0
