"""Two fake external services: one scores an order's risk of fraud, and the other simulates sending email."""

import json

from orderwright.infrastructure.simulator.call_types import OperationResult, RequestContext, rejection, success
from orderwright.infrastructure.simulator.request_bodies import Assessment, Message


def assess(context: RequestContext, body: Assessment) -> OperationResult:
    decision, score, reasons = _verdict(context, body.order_id)
    context.record("add_risk_answer", order_id=body.order_id, decision=decision, score=score)
    return success("assessed", decision=decision, score=score, reasons=reasons)


def notify(context: RequestContext, body: Message) -> OperationResult:
    if context.chance(context.behavior.refused_mail_share, "mail", body.customer_id):
        return rejection("address_unknown")
    message_id = context.reference("msg")
    context.record(
        "add_mail",
        message_id=message_id,
        order_id=body.order_id,
        customer_id=body.customer_id,
        template=body.template,
        facts=json.dumps(body.facts, ensure_ascii=False),
    )
    return success("sent", message_id=message_id)


def _verdict(context: RequestContext, order_id: str) -> tuple[str, int, list[str]]:
    draw, reject = context.draw("risk", order_id), context.behavior.reject_share
    if draw < reject:
        return "reject", 95, ["known_fraud_pattern"]
    if draw < reject + context.behavior.review_share:
        return "review", 70, ["unusual_amount"]
    return "approve", int(draw * 50), []
