"""Wrappers around the simulator's operations: they inject seeded business outcomes and report duplicated effects."""

from dataclasses import replace
from typing import TYPE_CHECKING

from orderwright.domain.outside import MUST_ACT
from orderwright.infrastructure.simulator import carrier, payments, warehouse
from orderwright.infrastructure.simulator import request_bodies as bodies
from orderwright.infrastructure.simulator.calls import Call, Inquiry
from orderwright.infrastructure.simulator.request_context import Answer, RequestContext, done, moment, refused
from tests.support.service_faults import authorize_and_capture, with_behaviour

if TYPE_CHECKING:
    from tests.simulation.outside import Outside

PICK_S = (0.1, 5.0, 60.0, 30_000.0)
OWN_LABEL_SHARE = 0.3


class Outcomes:
    """A method that has the name of an operation wraps that operation."""

    def __init__(self, world: "Outside") -> None:
        self._world, self._books = world, world.books
        self._active_picks: dict[str, str] = {}  # reference -> fulfillment ID
        self._packed: set[str] = set()
        self._own_tracking: dict[str, str] = {}

    def intercept(self, call: Call) -> Call:
        wrapper = getattr(self, call.operation, None)
        return call if wrapper is None or isinstance(call, Inquiry) else replace(call, perform=wrapper)

    def authorize(self, context: RequestContext, body: bodies.Authorization) -> Answer:
        world = self._world
        if world.mended:  # the customer has supplied a card again
            context.ledger.sql("DELETE FROM used_tokens")
        if world.refuses("decline", context.key):
            hard = world.drawn(0.3, "hard", body.order_id)
            code = "stolen_card" if hard else MUST_ACT
            return Answer(status=402, body={"result": "declined", "code": code, "hard": hard})
        held = self._books.held(body.order_id)
        answer = (authorize_and_capture if world.was_taken(body.order_id) else payments.authorize)(context, body)
        if held and answer.status == 200:
            world.find(body.order_id, "is authorized twice")
        return replace(answer, body=answer.body | {"one_capture": context.behaviour.one_capture})

    def capture(self, context: RequestContext, body: bodies.Capture) -> Answer:
        answer, parcel = payments.capture(context, body), context.key.partition(":")[0]
        if sum(one.key.startswith(f"{parcel}:") for one in self._books.captures) > 1:
            self._world.find(parcel, "is captured twice")
        return answer

    def refund(self, context: RequestContext, body: bodies.Refund) -> Answer:
        answer, refund = payments.refund(context, body), context.key.rpartition(":")[0]
        if answer == refused("amount_exceeds_captured"):
            self._world.find(context.key, "more is refunded than was captured")
        if sum(one.key.startswith(f"{refund}:") for one in self._books.refunds) > 1:
            self._world.find(context.key, "is refunded twice")
        return answer

    def label(self, context: RequestContext, body: bodies.Label) -> Answer:
        if self._world.refuses("label", context.key):
            context = with_behaviour(context, refused_label_share=1.0)
        return carrier.buy_label(context, body)

    def hand_over(self, context: RequestContext, body: bodies.HandOver) -> Answer:
        return refused("badly_packed") if self._world.refuses("scan", context.key) else carrier.hand_over(context, body)

    def pick(self, context: RequestContext, body: bodies.Pick) -> Answer:
        world = self._world
        if world.refuses("pick", context.key):
            return refused("too_heavy")
        short = world.refuses("shelf", context.key) or world.refuses("missing", context.key)
        answer = warehouse.pick(with_behaviour(context, short_share=float(short)), body)
        if answer.body["result"] == "accepted":
            if body.fulfillment_id in self._active_picks.values():
                world.find(body.fulfillment_id, "is picked twice")
            reference = str(answer.body["reference"])
            self._active_picks[reference] = body.fulfillment_id
            if not short and world.refuses("packed", context.key):
                self._packed.add(reference)
            delay_s = PICK_S[int(len(PICK_S) * world.number("pick", context.key))]
            world.after(delay_s, "warehouse", f"finishes {context.key}", lambda: self._finish(reference, body, short))
        return answer

    def stand_down(self, context: RequestContext, body: bodies.StandDown) -> Answer:
        answer = refused("too_late") if body.reference in self._packed else warehouse.stand_down(context, body)
        if answer.status == 200:
            self._active_picks.pop(body.reference, None)
        return answer

    def follow(self, context: RequestContext, reference: str) -> Answer:
        answer = warehouse.follow(context, reference)
        if answer.body.get("error") == "stood_down":  # a stale status
            return done("picking", at=moment(context.now_ms))
        if tracking := self._own_tracking.get(reference):
            return replace(answer, body=answer.body | {"tracking": tracking, "carrier": "van"})
        return answer

    def _finish(self, reference: str, body: bodies.Pick, short: bool) -> None:
        """Complete a pick now. The simulator alone would ship it only when the pipeline polls."""
        if reference not in self._active_picks:
            return
        world, tracking = self._world, body.tracking
        if short:
            del self._active_picks[reference]
        elif self._books.labels[tracking].refunded:
            world.find(body.fulfillment_id, "leaves with a refunded label")
        elif world.drawn(OWN_LABEL_SHARE, "own label", reference):
            tracking = self._own_tracking[reference] = world.own_label(body.fulfillment_id)
        context = world.context(reference)
        context.ledger.sql(
            "UPDATE picks SET ready_at = ?, tracking = ? WHERE reference = ?", context.now_ms, tracking, reference
        )
        warehouse.follow(context, reference)
