"""Fake fraud risk and email services."""

import json

from orderwright.infrastructure.simulator.request_bodies import Assessment, Message
from orderwright.infrastructure.simulator.request_context import Answer, RequestContext, done, refused


def assess(context: RequestContext, body: Assessment) -> Answer:
    decision, score, reasons = _verdict(context, body.order_id)
    context.ledger.run(
        "add_risk_answer", key=context.key, order_id=body.order_id, decision=decision, score=score, at=context.now_ms
    )
    return done("assessed", decision=decision, score=score, reasons=reasons)


def notify(context: RequestContext, body: Message) -> Answer:
    if context.chance(context.behaviour.refused_mail_share, "mail", body.customer_id):
        return refused("address_unknown")
    message_id = context.reference("msg")
    context.ledger.run(
        "add_mail",
        message_id=message_id,
        key=context.key,
        order_id=body.order_id,
        customer_id=body.customer_id,
        template=body.template,
        facts=json.dumps(body.facts, ensure_ascii=False),
        at=context.now_ms,
    )
    return done("sent", message_id=message_id)


def _verdict(context: RequestContext, order_id: str) -> tuple[str, int, list[str]]:
    draw, reject = context.draw("risk", order_id), context.behaviour.reject_share
    if draw < reject:
        return "reject", 95, ["known_fraud_pattern"]
    if draw < reject + context.behaviour.review_share:
        return "review", 70, ["unusual_amount"]
    return "approve", int(draw * 50), []
