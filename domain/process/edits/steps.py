"""The steps that take the second payment of an order edit, and that apply or refuse the edit.

If an edit needs money, the surcharge step authorizes it and then captures or voids it, with one job per call. The job's
`key.part` is the edit's number, and its `key.ordinal` counts the calls. `finish_edit` applies or refuses the edit.

A token that starts with a prefix in `Policy.paid_before` names a payment that the customer makes at a checkout. A "sync"
reads the current state of the order's payments from the gateway.
"""

from collections.abc import Mapping

from orderwright.domain import outside
from orderwright.domain import payment as payments
from orderwright.domain.errors import Incident
from orderwright.domain.order.events import EditRefused, HoldReason
from orderwright.domain.payment.surcharge import ALREADY_USED, Surcharge, capture_id, capture_without_call, key_of
from orderwright.domain.process.core.context import Changes, Context, StepResult, after, on_payment
from orderwright.domain.process.core.jobs import JobKey
from orderwright.domain.process.core.order_view import OrderView
from orderwright.domain.process.core.pending_calls import external_call, unexpected_response
from orderwright.domain.process.edits import goods as edit_goods
from orderwright.domain.process.edits import rules as edits
from orderwright.domain.process.payments import sync
from orderwright.domain.process.payments.timing import sync_ordinal
from orderwright.domain.streams import order_stream, payment_stream
from orderwright.domain.values import Money, format_money, subtract_units

NOT_PAID_IN_TIME = "not_paid_in_time"


def finish_edit(view: OrderView, context: Context) -> Changes:
    """Apply the pending edit to the order, its parcels and the stock, or refuse all of it."""
    edit = view.order.editing
    stream = order_stream(view.order_id)
    action = "out_of_stock" if _has_new_shortage(view, context) else edits.next_action(view)
    assert edit is not None and action != "charge"  # noqa: S101, PT018 - otherwise the job is not scheduled
    surcharge = view.payment.surcharges.get(edit.number)
    # The customer may have paid at the checkout although the edit never used that payment. A sync finds the money.
    may_be_checkout = context.policy.reads_encrypted_tokens or edit.token.startswith(context.policy.paid_before)
    may_be_paid = surcharge is None and edit.token and may_be_checkout
    sync_request = sync.request_sync(view, "an edit did not use its payment", context) if may_be_paid else ()
    if action != "apply":
        code = surcharge.code if surcharge and action == "payment_failed" else ""
        refused = EditRefused(number=edit.number, reason=action, code=code, at=context.now)
        return ((stream, (refused,)), *_refund_surcharge(view, surcharge, context), *sync_request)
    return edit_goods.apply(view, edit, context) + sync_request


def conclude_sync(view: OrderView, key: JobKey, response: outside.Answer, context: Context) -> StepResult:
    """Record the provider's payment states, then refuse an edit whose payment they show to be in use."""
    result = sync.conclude_sync(view, key, response, context)
    is_outdated = key.ordinal != sync_ordinal(view)  # the payment has changed since the sync was scheduled
    if is_outdated or not isinstance(response, outside.PaymentStates):
        return result
    refusal = _refuse_used_payment(after(view, result.changes), response.states, context)
    return StepResult(changes=result.changes + refusal, again_after=result.again_after)


def _refuse_used_payment(view: OrderView, states: Mapping[str, outside.PaymentState], context: Context) -> Changes:
    """Refuse an edit whose token names a payment that the order already uses.

    `states` is keyed by the token or reference that the sync asked for. Two tokens can name one payment, as a Checkout
    Session and its PaymentIntent do, so this compares the references that the gateway returned.
    """
    edit = view.order.editing
    if edit is None or edit.number in view.payment.surcharges or edit.token not in states:
        return ()
    of_order_tokens = [states[token].reference for token in view.order.payment_tokens() if token in states]
    is_in_use = states[edit.token].reference in {*of_order_tokens, *view.payment.references()}
    if not is_in_use or edits.next_action(view) != "charge":
        return ()
    refused = EditRefused(number=edit.number, reason="payment_failed", code=ALREADY_USED, at=context.now)
    return ((order_stream(view.order_id), (refused,)),)


def _has_new_shortage(view: OrderView, context: Context) -> bool:
    """Return whether the pending edit could go on, but more of its units are out of stock than when it was requested.

    After a restore, the recorded stock proves nothing, and the edit may already have been applied.
    """
    edit = view.order.editing
    if edit is None or HoldReason.RECOVERY in view.order.holds or edits.next_action(view) not in {"apply", "charge"}:
        return False
    return bool(subtract_units(edit_goods.preview(view, edit, context).out_of_stock, edit.out_of_stock))


def _refund_surcharge(view: OrderView, surcharge: Surcharge | None, context: Context) -> Changes:
    """Return the money of a refused edit. During a dispute, that waits for the decision."""
    payment = view.payment
    if surcharge is None or surcharge.status != "captured" or payment.has_open_dispute():
        return ()
    currency = surcharge.amount.currency
    not_refunded = surcharge.amount.amount - payment.refunded_externally_on(surcharge.reference)
    amount = Money(amount=min(not_refunded, payment.most_refundable(currency)), currency=currency)
    refund = payments.PromiseRefund(
        amount=amount,
        reason=payments.RefundReason.NOT_SENT,
        by="payment",
        note="",
        at=context.now,
        excess=amount.amount,
    )
    return on_payment(view, refund) if amount.amount > 0 else ()


def begin_surcharge(view: OrderView, key: JobKey, context: Context) -> StepResult:
    """Authorize the payment, then capture it, or void it if the edit can no longer be applied."""
    edit = view.order.edits[key.part - 1].request
    surcharge = view.payment.surcharges.get(key.part)
    changes: Changes = ()
    has_pending_call = surcharge and surcharge.open  # it is repeated with the same idempotency key
    if not has_pending_call:
        if view.order.editing == edit and _has_new_shortage(view, context):
            changes = finish_edit(view, context)  # refuses the edit, so the next call voids any authorization
            if surcharge is None:
                return StepResult(changes=changes)
        changes += _record(view, _start_call(after(view, changes), key.part, surcharge, context))
    surcharge = after(view, changes).payment.surcharges[key.part]
    call = surcharge.open_key
    request: outside.Request
    match surcharge.open:
        case "authorize":
            request = outside.AuthorizePayment(
                key=call, order_id=view.order_id, amount=surcharge.amount, token=edit.token
            )
        case "capture":
            request = outside.CapturePayment(
                key=call, authorization=surcharge.reference, amount=surcharge.amount, last=True
            )
        case _:
            request = outside.VoidPayment(key=call, authorization=surcharge.reference)
    return external_call(changes, request, surcharge.open_since, context)


def _start_call(view: OrderView, number: int, surcharge: Surcharge | None, context: Context) -> payments.PaymentEvent:
    """Return the event that starts the next call for an edit's payment: its authorization, capture or void."""
    order_id = view.order_id
    now = context.now
    if surcharge is None:
        edit = view.order.edits[number - 1].request
        amount = view.money(edits.amount_due(view, edit))
        key = key_of(order_id, number, "authorize")
        return payments.AuthorizationStarted(key=key, ordinal=1, amount=amount, token=edit.token, at=now)
    is_pending = view.order.edits[number - 1].status == "pending"
    if surcharge.status == "authorized" and is_pending and edits.next_action(view) == "charge":
        return payments.CaptureStarted(
            key=key_of(order_id, number, "capture"),
            ordinal=1,
            fulfillment_id=capture_id(order_id, number),
            amount=surcharge.amount,
            last=True,
            at=now,
        )
    return payments.VoidStarted(key=key_of(order_id, number, "void"), ordinal=1, at=now)


def stop_waiting(view: OrderView, key: JobKey, pending: outside.Pending, context: Context) -> outside.Answer:
    """Treat an unfinished checkout as declined once the time to pay has passed or the edit is no longer possible.

    That is safe because a payment sync records or voids the payment if the customer completes it later.
    """
    edit = view.order.editing
    surcharge = view.payment.surcharges.get(key.part)
    policy = context.policy
    if not (edit and surcharge and surcharge.open == "authorize" and surcharge.open_since):
        return pending
    should_stop = context.now - surcharge.open_since >= policy.payment_answer or edits.next_action(view) == "too_late"
    is_checkout = isinstance(pending, outside.PendingCheckout) or edit.token.startswith(policy.paid_before)
    sync_finds_late_payment = policy.sync_payments and is_checkout
    if should_stop and sync_finds_late_payment:
        return outside.PaymentDeclined(code=NOT_PAID_IN_TIME, hard=False)
    return pending


def conclude_surcharge(view: OrderView, key: JobKey, response: outside.Answer, context: Context) -> StepResult:
    """Record the response to the pending call for an edit's payment. Ignore a response to an earlier call."""
    surcharge = view.payment.surcharges.get(key.part)
    if surcharge is None:
        raise unexpected_response(key, response)
    if surcharge.open is None or surcharge.calls != key.ordinal:
        return StepResult()
    call = surcharge.open_key
    now = context.now
    payment_id = capture_id(view.order_id, key.part)
    event: payments.PaymentEvent
    match surcharge.open, response:
        case "authorize", outside.PaymentAuthorized() | outside.PaymentCaptured():
            event = _authorization_result(view, surcharge, response, context)
        case "authorize", outside.PaymentDeclined(code=code, hard=hard):
            event = payments.AuthorizationDeclined(key=call, code=code, kind="hard" if hard else "soft", at=now)
        case "capture", outside.PaymentCaptured(reference=reference, amount=amount):
            _require_amount(surcharge, amount)
            event = payments.Captured(key=call, fulfillment_id=payment_id, reference=reference, amount=amount, at=now)
        case "capture", outside.Refused(code=code):
            event = payments.CaptureFailed(key=call, fulfillment_id=payment_id, code=code, at=now)
        case "void", outside.PaymentVoided(reference=reference):
            event = payments.Voided(key=call, reference=reference, amount=surcharge.amount, at=now)
        case "void", outside.Refused(code=code):
            event = payments.VoidFailed(key=call, code=code, at=now)
        case _:
            raise unexpected_response(key, response)
    changes = _record(view, event, *_captured_at_checkout(view.order_id, key.part, event))
    return StepResult(changes=changes + _sync_after_last_call(view, changes, context))


def _captured_at_checkout(order_id: str, number: int, event: payments.PaymentEvent) -> list[payments.PaymentEvent]:
    """Return the capture of a payment that the checkout has taken. As for a parcel, it needs no call."""
    if not (isinstance(event, payments.Authorized) and event.taken):
        return []
    return capture_without_call(order_id, number, reference=event.taken, amount=event.amount, at=event.at)


def _sync_after_last_call(view: OrderView, changes: Changes, context: Context) -> Changes:
    """Request a sync once no edit's payment needs another call.

    Syncs skip such a payment until then. This one finds its reviews, refunds and disputes before goods move.
    """
    view = after(view, changes)
    if view.payment.unsettled_surcharges():
        return ()
    return sync.request_sync(view, "the payment of an edit ended", context)


def _authorization_result(
    view: OrderView,
    surcharge: Surcharge,
    response: outside.PaymentAuthorized | outside.PaymentCaptured,
    context: Context,
) -> payments.PaymentEvent:
    """Accept the payment. One that the shop's checkout has captured counts with whatever amount it has."""
    key = surcharge.open_key
    now = context.now
    if response.reference in view.payment.references():  # counting it again would ship goods unpaid
        return payments.AuthorizationDeclined(key=key, code=ALREADY_USED, kind="soft", at=now)
    if isinstance(response, outside.PaymentCaptured):
        reference = response.reference
        return payments.Authorized(
            key=key, reference=reference, amount=response.amount, expires_at=now, at=now, taken=reference
        )
    _require_amount(surcharge, response.amount)
    return payments.Authorized(
        key=key, reference=response.reference, amount=response.amount, expires_at=response.expires_at, at=now
    )


def _require_amount(surcharge: Surcharge, amount: Money) -> None:
    if amount != surcharge.amount:
        raise Incident(
            f"the gateway reports {format_money(amount)} instead of {format_money(surcharge.amount)} "
            f"(key {surcharge.open_key})"
        )


def manual_response(view: OrderView, key: JobKey, reference: str, context: Context) -> outside.Answer:
    """Build the response to the pending call from the reference that an operator entered."""
    surcharge = view.payment.surcharges[key.part]
    if surcharge.open == "authorize":
        expires_at = context.now + context.policy.authorization_life
        return outside.PaymentAuthorized(reference=reference, amount=surcharge.amount, expires_at=expires_at)
    if surcharge.open == "capture":
        return outside.PaymentCaptured(reference=reference, amount=surcharge.amount)
    return outside.PaymentVoided(reference=reference)


def record_not_done(view: OrderView, key: JobKey, _reference: str, context: Context) -> Changes:
    """Record an operator's confirmation that the pending call had no effect. The edit is then refused."""
    surcharge = view.payment.surcharges[key.part]
    if surcharge.open is None:
        return ()
    changes = _record(view, payments.OperationNotDone(key=surcharge.open_key, operation=surcharge.open, at=context.now))
    return changes + _sync_after_last_call(view, changes, context)


def _record(view: OrderView, *events: payments.PaymentEvent) -> Changes:
    return ((payment_stream(view.order_id), events),)
