"""Wrappers around the simulator's operations: they inject seeded business outcomes and report duplicated effects."""

from dataclasses import replace
from typing import TYPE_CHECKING

from orderwright.domain.outside import MUST_ACT
from orderwright.infrastructure.simulator import carrier, payments, warehouse
from orderwright.infrastructure.simulator import request_bodies as bodies
from orderwright.infrastructure.simulator.call_types import (
    Call,
    OperationResult,
    RequestContext,
    StatusLookup,
    rejection,
    success,
)
from orderwright.infrastructure.simulator.ledger import iso_timestamp
from tests.faults.simulation.edit_model import surcharge_number
from tests.kit.checker.evidence import is_upfront
from tests.kit.faults.service_faults import authorize_and_capture, with_behaviour

if TYPE_CHECKING:
    from tests.faults.simulation.box_reports import BoxReports
    from tests.faults.simulation.external_services import ExternalServices

PICK_S = (0.1, 5.0, 60.0, 30_000.0)
OWN_LABEL_SHARE = 0.3


class Outcomes:
    """A method that has the name of an operation wraps that operation. The methods of `boxes` take precedence."""

    def __init__(self, services: "ExternalServices", boxes: "BoxReports | None") -> None:
        self._boxes = boxes
        self._services, self._records = services, services.records
        self._active_picks: dict[str, str] = {}  # reference -> fulfillment ID
        self._packed: set[str] = set()
        self._own_tracking: dict[str, str] = {}

    def intercept(self, call: Call) -> Call:
        wrapper = getattr(self._boxes, call.operation, None) or getattr(self, call.operation, None)
        return call if wrapper is None or isinstance(call, StatusLookup) else replace(call, perform=wrapper)

    def authorize(self, context: RequestContext, body: bodies.Authorization) -> OperationResult:
        services = self._services
        if services.faults_stopped:  # the customer has supplied a card again
            context.ledger.sql("DELETE FROM used_tokens")
        if code := services.decline_code(body.order_id, context.key):
            return OperationResult(status=402, body={"result": "declined", "code": code, "hard": code == "stolen_card"})
        if services.rejects("decline", context.key):
            hard = services.is_sampled(0.3, "hard", body.order_id)
            code = "stolen_card" if hard else MUST_ACT
            return OperationResult(status=402, body={"result": "declined", "code": code, "hard": hard})
        held = self._records.held(body.order_id)
        response = (authorize_and_capture if services.is_prepaid(body.order_id) else payments.authorize)(context, body)
        if held and response.status == 200 and not surcharge_number(context.key):
            services.report(body.order_id, "is authorized twice")
        return replace(response, body=response.body | {"one_capture": context.behavior.one_capture})

    def capture(self, context: RequestContext, body: bodies.Capture) -> OperationResult:
        parcel = context.key.partition(":")[0]
        if is_upfront(parcel) and self._services.rejects("capture", context.key):
            return rejection("capture_declined")
        response = payments.capture(context, body)
        if sum(transfer.key.startswith(f"{parcel}:") for transfer in self._records.captures) > 1:
            self._services.report(parcel, "is captured twice")
        return response

    def refund(self, context: RequestContext, body: bodies.Refund) -> OperationResult:
        response, refund = payments.refund(context, body), context.key.rpartition(":")[0]
        if response == rejection("amount_exceeds_captured"):
            self._services.report(context.key, "more is refunded than was captured")
        if sum(transfer.key.startswith(f"{refund}:") for transfer in self._records.refunds) > 1:
            self._services.report(context.key, "is refunded twice")
        return response

    def label(self, context: RequestContext, body: bodies.Label) -> OperationResult:
        if self._services.rejects("label", context.key):
            context = with_behaviour(context, refused_label_share=1.0)
        return carrier.buy_label(context, body)

    def hand_over(self, context: RequestContext, body: bodies.HandOver) -> OperationResult:
        return (
            rejection("badly_packed")
            if self._services.rejects("scan", context.key)
            else carrier.hand_over(context, body)
        )

    def pick(self, context: RequestContext, body: bodies.Pick) -> OperationResult:
        services = self._services
        if services.rejects("pick", context.key):
            return rejection("too_heavy")
        short = services.rejects("shelf", context.key) or services.rejects("missing", context.key)
        response = warehouse.pick(with_behaviour(context, short_share=float(short)), body)
        if response.body["result"] == "accepted":
            if body.fulfillment_id in self._active_picks.values():
                services.report(body.fulfillment_id, "is picked twice")
            reference = str(response.body["reference"])
            self._active_picks[reference] = body.fulfillment_id
            if not short and services.rejects("packed", context.key):
                self._packed.add(reference)
            delay_s = PICK_S[int(len(PICK_S) * services.number("pick", context.key))]
            services.after(
                delay_s, "warehouse", f"finishes {context.key}", lambda: self._finish(reference, body, short)
            )
        return response

    def stand_down(self, context: RequestContext, body: bodies.StandDown) -> OperationResult:
        response = rejection("too_late") if body.reference in self._packed else warehouse.stand_down(context, body)
        if response.status == 200:
            self._active_picks.pop(body.reference, None)
        return response

    def follow(self, context: RequestContext, reference: str) -> OperationResult:
        response = warehouse.pick_status(context, reference)
        if response.body.get("error") == "stood_down":  # a stale status
            return success("picking", at=iso_timestamp(context.now_ms))
        if tracking := self._own_tracking.get(reference):
            return replace(response, body=response.body | {"tracking": tracking, "carrier": "van"})
        return response

    def _finish(self, reference: str, body: bodies.Pick, short: bool) -> None:
        """Complete a pick now. The simulator alone would ship it only when the pipeline polls."""
        if reference not in self._active_picks:
            return
        services, tracking = self._services, body.tracking
        if short:
            del self._active_picks[reference]
        elif not body.buy_label and self._records.labels[tracking].refunded:
            services.report(body.fulfillment_id, "leaves with a refunded label")
        elif body.buy_label or services.is_sampled(OWN_LABEL_SHARE, "own label", reference):
            tracking = self._own_tracking[reference] = services.own_label(body.fulfillment_id)
        context = services.context(reference)
        context.ledger.sql(
            "UPDATE picks SET ready_at = ?, tracking = ? WHERE reference = ?", context.now_ms, tracking, reference
        )
        warehouse.pick_status(context, reference)
