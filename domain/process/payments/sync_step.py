"""The step that fetches the current status of an order's payments from the payment provider.

This module also decides which other steps must wait for that status. If Orderwright records a change to the payment
while the request is in progress, the provider's response may be outdated. The worker then discards the response and
fetches the status again.
"""

from datetime import timedelta

from orderwright.domain import outside
from orderwright.domain import payment as payments
from orderwright.domain.errors import Poison
from orderwright.domain.process.core.context import Changes, Context, StepResult, on_payment, unexpected_response
from orderwright.domain.process.core.jobs import AUTHORIZATION, LIST_RECHECK, JobKey, Step
from orderwright.domain.process.core.order_view import OrderView
from orderwright.domain.process.core.pending_calls import is_open
from orderwright.domain.process.core.processing_settings import Policy
from orderwright.domain.process.payments.sync import compare
from orderwright.domain.process.payments.timing import ended_unseen, sync_ordinal

MAX_AUTHORIZATION_AGE = timedelta(minutes=15)
"""If an authorization is older than this when a parcel is dispatched, the worker first rechecks the payment."""
MAX_SYNC_AGE = timedelta(hours=1)
"""A job that requested a sync longer ago than this requests another before it starts."""


def begin_sync(view: OrderView, key: JobKey, context: Context) -> StepResult:
    if not context.policy.sync_payments:  # turned off since the request
        return StepResult(changes=compare(view, {}, context.now))
    return StepResult(request=outside.ReadPayments(order_id=key.order_id, references=_references(view, context)))


def conclude_sync(view: OrderView, key: JobKey, response: outside.Answer, context: Context) -> StepResult:
    """Record the provider's states, unless the payment changed during the request. A missing payment is an error."""
    if not isinstance(response, outside.PaymentStates):
        raise unexpected_response(key, response)
    if key.ordinal != sync_ordinal(view):  # every payment event changes the ordinal
        return StepResult()
    current = view.payment.reference
    if view.payment.holds_money() and view.has_unshipped_goods() and current not in response.states:
        raise Poison(
            f"the payment provider has no payment {current} for this order: check the account and its mode "
            "(test or live)"
        )
    return StepResult(changes=compare(view, response.states, context.now))


def request_sync(view: OrderView, reason: str, context: Context) -> Changes:
    """Request a sync, if the gateway supports it."""
    if not context.policy.sync_payments:
        return ()
    return on_payment(view, payments.RequestSync(reason=reason, at=context.now))


def sync_first(view: OrderView, key: JobKey, context: Context) -> StepResult | None:
    """Return a sync request if the job must not start without the provider's current state, otherwise None."""
    if not _needs_sync(view, key, context) or is_open(view, key) or not _references(view, context):
        return None  # a job that `is_open` has already started its external call
    if key.step is Step.SHIP:
        # Unlike the other jobs, this one stays scheduled during a sync, so it must say when it continues.
        return StepResult(changes=request_sync(view, "still being picked", context), again_after=timedelta(seconds=1))
    # The job starts again after the sync, and recognizes its own request by this stored text. A new hold changes the
    # text, because the payment may have changed during the hold.
    holds = view.order.holds_placed
    reason = f"before {key.step} {key.part}/{key.ordinal}" + (f", after hold {holds}" if holds else "")
    requested_at = view.payment.sync_requests.get(reason)
    if requested_at is not None and context.now - requested_at < MAX_SYNC_AGE:
        return None
    return StepResult(changes=request_sync(view, reason, context))


def _needs_sync(view: OrderView, key: JobKey, context: Context) -> bool:  # noqa: PLR0911 - one case per step
    """Return whether the step would act on a payment that staff or the customer may have changed at the provider."""
    order = view.order
    payment = view.payment
    match key.step:
        case Step.HAND_OVER | Step.PICK:
            return _has_waited(view, context)
        case Step.ALLOCATE:  # the first allocation delivers the digital lines
            has_digital = any(line.digital for line in view.placed.lines)
            return not order.plans and has_digital and _has_waited(view, context)
        case Step.SHIP:  # picking can take days, so check the payment at intervals
            since = view.fulfillments[key.part].picking_since or context.now
            checked_at = max(since, payment.synced_at or since)
            return not payment.sync_requested and context.now - checked_at >= LIST_RECHECK
        case Step.AUTHORIZE:  # the customer may have paid since an earlier attempt, or with an earlier token
            return bool(payment.authorizations or order.former_tokens) or ended_unseen(view, context.policy)
        case Step.EXPIRE:  # the customer may have paid since the decline, and then the order must not be cancelled
            is_hold_timer = key.part != AUTHORIZATION
            return is_hold_timer and payment.declined is not None
        case Step.VOID:  # staff who cancel an order may also have voided, captured or refunded its payment
            return bool(order.cancelled) and payment.remainder() > 0
        case Step.CLOSE:  # each of these can leave an unused checkout payment, which must be returned
            return bool(order.cancelled or order.former_tokens or payment.decline_codes or order.edits)
        case Step.SURCHARGE:  # its first call is the authorization, whose amount depends on the money that is held
            return key.ordinal == 1
        case _:
            return False


def _has_waited(view: OrderView, context: Context) -> bool:
    """Return whether the order was delayed after its authorization, so that the payment may have changed since."""
    order = view.order
    authorized_at = view.payment.authorized_at or context.now
    if order.holds_placed or order.plans > 1 or view.placed.not_before:  # a hold, a second allocation, or a preorder
        return True
    return context.now - authorized_at > MAX_AUTHORIZATION_AGE


def _references(view: OrderView, context: Context) -> tuple[str, ...]:
    """Return every payment that the order has used, and the checkout payments that it or its edits were given."""
    tokens = [token for token in view.order.payment_tokens() if token.startswith(context.policy.paid_before)]
    failed = [item.reference for item in view.payment.surcharges.values() if item.status == "failed" and item.reference]
    return tuple(dict.fromkeys([*view.payment.references(), *tokens, *failed, *_edit_tokens(view, context.policy)]))


def _edit_tokens(view: OrderView, policy: Policy) -> list[str]:
    """Return the tokens of the edits that name a checkout payment. `paid_before` lists the prefixes of such tokens."""
    return [edit.request.token for edit in view.order.edits if edit.request.token.startswith(policy.paid_before)]
