"""Fake payment gateway that authorizes, captures, voids and refunds payments.

Authorizations expire after a time limit. A capture can be for less than the authorized amount.

The gateway also has a paginated transaction list, used for reconciliation. The list is grouped by transaction type:
first authorizations, then captures, then voids, then refunds. The pagination cursor `capture:42` means that the next
page starts after the capture with row ID 42. The gateway only ever appends rows, so a cursor stays valid.
"""

import re
from datetime import datetime
from typing import Any

from orderwright.infrastructure.simulator.call_types import OperationResult, RequestContext, rejection, success
from orderwright.infrastructure.simulator.ledger import Ledger, Row, iso_timestamp
from orderwright.infrastructure.simulator.request_bodies import Authorization, Capture, Refund, Void

TRANSACTIONS_PATH = "/payments/movements/"
PAGE_SIZE = 1000

_OPERATIONS = ("authorize", "capture", "void", "refund")
_CURSOR = re.compile(r"(authorize|capture|void|refund):([0-9]{1,18})")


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
    if context.chance(context.behavior.prepaid_share, "prepaid", body.order_id):
        money = {"amount": body.amount, "currency": body.currency}
        context.record("add_capture", reference=reference, authorization=reference, order_id=body.order_id, **money)
        context.ledger.run("take_from_authorization", reference=reference, amount=body.amount)
        return success("captured", reference=reference, **money)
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
    row = _open_authorization(context, body.authorization)
    if isinstance(row, OperationResult):
        return row
    order_id, amount, currency, captured, *_ = row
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
    row = _open_authorization(context, body.authorization)
    if isinstance(row, OperationResult):
        return row
    order_id, amount, currency, captured, *_ = row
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


def list_transactions(ledger: Ledger, cursor: str, since: str | None = None) -> dict[str, Any] | None:
    """Return the transactions after `cursor` (initially `start`) and the next cursor, or None if it is invalid.

    Transactions before the ISO 8601 time `since` are left out. Raises `ValueError` if it is not a time.
    """
    since_ms = datetime.fromisoformat(since).timestamp() * 1000 if since else 0
    match = _CURSOR.fullmatch("authorize:0" if cursor == "start" else cursor)
    if match is None:
        return None
    operation, after = match[1], int(match[2])
    rows = ledger.rows(f"page_{operation}", after=after, since=since_ms, limit=PAGE_SIZE)
    movements = [
        {
            "key": key,
            "operation": operation,
            "reference": reference,
            "amount": amount,
            "currency": currency,
            "at": iso_timestamp(at),
        }
        for _, key, reference, amount, currency, at in rows
    ]
    return {"movements": movements, "next": _next_cursor(operation, rows)}


def _open_authorization(context: RequestContext, reference: str) -> Row | OperationResult:
    """Return the authorization, or the rejection if it is unknown or has ended. Record an expiry that has passed."""
    context.ledger.run("add_expiry", reference=reference, now=context.now_ms)
    row = context.ledger.row("find_authorization", reference=reference)
    if row is None:
        return rejection("unknown_authorization")
    *_, voided_at, expires_ms = row
    if voided_at is not None:
        return rejection("authorization_voided")
    return rejection("authorization_expired") if context.now_ms >= expires_ms else row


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


def _next_cursor(operation: str, rows: list[Row]) -> str | None:
    if len(rows) == PAGE_SIZE:
        return f"{operation}:{rows[-1][0]}"
    remaining = _OPERATIONS[_OPERATIONS.index(operation) + 1 :]
    return f"{remaining[0]}:0" if remaining else None
