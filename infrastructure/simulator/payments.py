"""Fake payment gateway that authorizes, captures, voids and refunds payments.

Authorizations expire after a time limit. A capture can be for less than the authorized amount.
"""

from orderwright.infrastructure.simulator.ledger import Row
from orderwright.infrastructure.simulator.request_bodies import Authorization, Capture, Refund, Void
from orderwright.infrastructure.simulator.request_context import (
    OperationResult,
    RequestContext,
    iso_timestamp,
    rejection,
    success,
)


def authorize(context: RequestContext, body: Authorization) -> OperationResult:
    decline = _decline(context, body)
    if decline is not None:
        code, hard = decline
        context.record(
            "add_decline", order_id=body.order_id, amount=body.amount, currency=body.currency, code=code, hard=int(hard)
        )
        return OperationResult(status=402, body={"result": "declined", "code": code, "hard": hard})
    reference = context.reference("auth")
    expires_ms = context.now_ms + int(context.behavior.authorization_ttl_s * 1000)
    context.record(
        "add_authorization",
        reference=reference,
        order_id=body.order_id,
        amount=body.amount,
        currency=body.currency,
        expires_at=expires_ms,
    )
    capabilities = {}
    if context.behavior.one_use:
        context.ledger.run("use", order_id=body.order_id, token=body.token)
        capabilities = {"one_use": True, "one_capture": context.behavior.one_capture}
    return success(
        "authorized",
        reference=reference,
        amount=body.amount,
        currency=body.currency,
        expires_at=iso_timestamp(expires_ms),
        **capabilities,
    )


def capture(context: RequestContext, body: Capture) -> OperationResult:
    row = _find_authorization(context, body.authorization)
    if row is None:
        return rejection("unknown_authorization")
    order_id, amount, currency, captured, *_ = row
    if (code := _rejection_code(context, row)) is not None:
        return rejection(code)
    if body.currency != currency:
        return rejection("currency_mismatch")
    if captured + body.amount > amount:
        return rejection("amount_exceeds_authorized")
    reference = context.reference("cap")
    context.record(
        "add_capture",
        reference=reference,
        authorization=body.authorization,
        order_id=order_id,
        amount=body.amount,
        currency=currency,
    )
    context.ledger.run("take_from_authorization", reference=body.authorization, amount=body.amount)
    if context.behavior.one_capture:
        context.ledger.run("free_authorization", reference=body.authorization, at=context.now_ms)
    return success("captured", reference=reference, amount=body.amount, currency=currency)


def void(context: RequestContext, body: Void) -> OperationResult:
    row = _find_authorization(context, body.authorization)
    if row is None:
        return rejection("unknown_authorization")
    order_id, amount, currency, captured, *_ = row
    if (code := _rejection_code(context, row)) is not None:
        return rejection(code)
    if captured == amount:
        return rejection("nothing_to_void")
    reference = context.reference("void")
    context.record(
        "add_void",
        reference=reference,
        authorization=body.authorization,
        order_id=order_id,
        amount=amount - captured,
        currency=currency,
    )
    context.ledger.run("free_authorization", reference=body.authorization, at=context.now_ms)
    return success("voided", reference=reference)


def refund(context: RequestContext, body: Refund) -> OperationResult:
    row = context.ledger.row("find_capture", reference=body.capture, authorization=body.authorization)
    if row is None:
        return rejection("unknown_capture")
    order_id, amount, currency, refunded = row
    if body.currency != currency:
        return rejection("currency_mismatch")
    if refunded + body.amount > amount:
        return rejection("amount_exceeds_captured")
    if context.chance(context.behavior.refused_refund_share, "refund", context.key):
        return rejection("refund_not_possible")
    reference = context.reference("ref")
    context.record(
        "add_refund",
        reference=reference,
        capture=body.capture,
        order_id=order_id,
        amount=body.amount,
        currency=currency,
    )
    return success("refunded", reference=reference, amount=body.amount, currency=currency)


def _find_authorization(context: RequestContext, reference: str) -> Row | None:
    """Return the authorization, after recording its expiry if that has passed."""
    context.ledger.run("add_expiry", reference=reference, now=context.now_ms)
    return context.ledger.row("find_authorization", reference=reference)


def _rejection_code(context: RequestContext, row: Row) -> str | None:
    *_, voided_at, expires_ms = row
    if voided_at is not None:
        return "authorization_voided"
    return "authorization_expired" if context.now_ms >= expires_ms else None


def _decline(context: RequestContext, body: Authorization) -> tuple[str, bool] | None:
    """Return (decline code, is hard) or None. Declines are per order; a soft one may succeed with a later key."""
    behavior, order_id = context.behavior, body.order_id
    if behavior.one_use and context.ledger.row("is_used", order_id=order_id, token=body.token):
        return "no_stored_payment_method", False
    if context.chance(behavior.hard_decline_share, "hard", order_id):
        return "stolen_card", True
    if not context.chance(behavior.soft_decline_share, "soft", order_id):
        return None
    declined_before = context.ledger.row("has_declined", order_id=order_id) is not None
    if declined_before and context.chance(behavior.soft_recovery_share, "recovery", context.key):
        return None
    return "insufficient_funds", False
