"""Inject outcomes into the fake external services that the simulator's settings cannot produce."""

from dataclasses import replace
from typing import NoReturn

from orderwright.domain.errors import Unavailable
from orderwright.infrastructure.simulator import payments
from orderwright.infrastructure.simulator.call_types import Call, OperationResult, RequestContext, success
from orderwright.infrastructure.simulator.request_bodies import Authorization, Capture


def unreachable(call: Call) -> NoReturn:
    raise Unavailable(f"the service was not reached for {call.operation}")


def with_behaviour(context: RequestContext, **changes: object) -> RequestContext:
    """Override settings for one call."""
    return replace(context, behavior=context.behavior.model_copy(update=changes))


def authorize_and_capture(context: RequestContext, body: Authorization) -> OperationResult:
    """Simulate a payment that was captured at checkout. Authorization and capture share one reference."""
    response = payments.authorize(context, body)
    if response.body["result"] != "authorized":
        return response
    reference = str(response.body["reference"])
    payments.capture(context, Capture(authorization=reference, amount=body.amount, currency=body.currency))
    context.ledger.sql("UPDATE captures SET reference = authorization WHERE authorization = ?", reference)
    return success("captured", reference=reference, amount=body.amount, currency=body.currency)
