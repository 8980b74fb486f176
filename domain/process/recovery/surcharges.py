"""Record the second payments of order edits whose events a database restore removed ("lost" edits).

A provider knows an edit's payment, but not which goods the edit changed. An edit that the backup lacks is therefore
recorded as refused, so that no later edit gets its number and its idempotency keys. Its money counts toward the order.
"""

from msgspec.structs import replace

from orderwright.domain import outside
from orderwright.domain import payment as payments
from orderwright.domain.order.events import EditRefused, EditRequested
from orderwright.domain.payment.surcharge import capture_id, key_of
from orderwright.domain.process.core.jobs import JobKey, Step
from orderwright.domain.process.edits.steps import conclude_surcharge
from orderwright.domain.process.recovery.draft import Call, Draft
from orderwright.domain.streams import order_stream, payment_stream


def record_lost_edits(draft: Draft) -> bool:
    """Record the edits that only their payments reveal. Return whether there are any."""
    order = draft.view.order
    now = draft.context.now
    last_with_payment = max((call.job.part for call in draft.of_step(Step.SURCHARGE)), default=0)
    numbers = range(len(order.edits) + 1, last_with_payment + 1)
    if not numbers:
        return False
    events: list[EditRequested | EditRefused] = []
    if order.editing:  # it has ended, because another edit followed
        events.append(EditRefused(number=order.editing.number, reason="lost", at=now))
    for number in numbers:
        events.append(EditRequested(number=number, units=(), lines=(), by="recovery", note="", at=now))
        events.append(EditRefused(number=number, reason="lost", at=now))
    draft.apply(((order_stream(draft.view.order_id), tuple(events)),))
    draft.doubts.append(
        "the order was edited after the backup, and the changed goods are unknown; money that the customer paid for "
        "the edit counts toward the order, so repeat the edit without a new payment"
    )
    return True


def record_surcharges(draft: Draft) -> None:
    """Record each edit's authorization, followed by its capture or void."""
    for call in draft.take_each(Step.SURCHARGE):
        number = call.job.part
        answer = call.answer
        surcharge = draft.view.payment.surcharges.get(number)
        if surcharge and surcharge.is_settled():
            if isinstance(answer, outside.PaymentCaptured):
                draft.doubts.append(
                    f"the gateway has captured the payment of edit {number}, which is recorded as failed"
                )
            continue
        if isinstance(answer, outside.PaymentAuthorized):  # a checkout may have authorized more than the edit needed
            later = [other.answer for other in draft.of_step(Step.SURCHARGE, number)]
            captured = next((item.amount for item in later if isinstance(item, outside.PaymentCaptured)), answer.amount)
            answer = replace(answer, amount=surcharge.amount if surcharge else captured)
        if surcharge is None or surcharge.open_key != call.key:
            draft.apply(((payment_stream(draft.view.order_id), _start_events(draft, call, answer)),))
        job = JobKey(draft.view.order_id, Step.SURCHARGE, number, draft.view.payment.surcharges[number].calls)
        draft.apply(conclude_surcharge(draft.view, job, answer, draft.context).changes)


def _start_events(draft: Draft, call: Call, answer: outside.Answer) -> tuple[payments.PaymentEvent, ...]:
    """Return the events that start the call, including an authorization that the gateway no longer reports."""
    view = draft.view
    number = call.job.part
    now = draft.context.now
    key = call.key
    surcharge = view.payment.surcharges.get(number)
    auth_key = key_of(view.order_id, number, "authorize")
    amount = surcharge.amount if surcharge else replace(view.placed.total, amount=0)
    amount = getattr(answer, "amount", amount)
    events: list[payments.PaymentEvent] = []
    if surcharge is None:
        events.append(payments.AuthorizationStarted(key=auth_key, ordinal=1, amount=amount, at=now))
    if key == auth_key:
        return tuple(events)
    if surcharge is None or surcharge.open == "authorize":
        events.append(
            payments.Authorized(key=auth_key, reference=call.lost.payment, amount=amount, expires_at=now, at=now)
        )
    if key == key_of(view.order_id, number, "void"):
        return (*events, payments.VoidStarted(key=key, ordinal=1, at=now))
    capture = capture_id(view.order_id, number)
    started = payments.CaptureStarted(key=key, ordinal=1, fulfillment_id=capture, amount=amount, last=True, at=now)
    return (*events, started)
