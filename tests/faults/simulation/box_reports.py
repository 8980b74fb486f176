"""Let the modelled warehouse service ship the picks of a simulation, and compare its boxes with the recorded parcels.

Picks and cancellations still pass through the simulator, which keeps their idempotency keys and may answer `Pending`.
"""

from collections import Counter
from collections.abc import Callable, Iterator
from datetime import datetime
from random import Random
from types import SimpleNamespace
from typing import TYPE_CHECKING, Any

from msgspec.structs import replace

from orderwright.adapters import PickStoodDown, Units
from orderwright.infrastructure.simulator import request_bodies as bodies
from orderwright.infrastructure.simulator import warehouse
from orderwright.infrastructure.simulator.call_types import OperationResult, RequestContext, rejection
from tests.faults.simulation.oracle import Oracle
from tests.faults.simulation.trace import Trace
from tests.kit.warehouse_service import Pick, WarehouseService, goods_of, has_contents

if TYPE_CHECKING:
    from tests.faults.simulation.external_services import ExternalServices

STEP_S = (0.1, 0.1, 1.0, 1.0, 5.0, 5.0, 20.0, 300.0)
STEPS = {"box": 6, "last box": 1, "short": 1, "rejected": 1, "on_hold": 1}


class BoxReports:
    """`pick` and `stand_down` wrap the simulator's operations, as the methods of `Outcomes` do."""

    def __init__(self, services: "ExternalServices", rng: Random, now: Callable[[], datetime], trace: Trace) -> None:
        self.service = WarehouseService(rng, now, self._dispatch)
        self._services = services
        self._rng = rng
        self._trace = trace

    def adapter(self, simulated: Any) -> Any:
        """Return the simulator's adapter, with the modelled service's boxes in its responses."""
        picks = self.service.picks

        def with_boxes(response: Any) -> Any:
            is_cancellation = isinstance(response, PickStoodDown)
            return replace(response, boxes=picks[response.reference].boxes) if is_cancellation else response

        return SimpleNamespace(
            pick=simulated.pick,
            follow=lambda request: self.service.report(picks[request.reference]),
            stand_down=lambda request: with_boxes(simulated.stand_down(request)),
            inquire=lambda request: with_boxes(simulated.inquire(request)),
        )

    def pick(self, context: RequestContext, body: bodies.Pick) -> OperationResult:
        services = self._services
        if services.rejects("pick", context.key):
            return rejection("too_heavy")
        if any(pick.request.fulfillment_id == body.fulfillment_id for pick in self.service.open_picks()):
            services.report(body.fulfillment_id, "is picked twice")
        if body.tracking in self.service.sent:
            services.report(body.fulfillment_id, "is requested with a label that has left on another box")
        response = warehouse.pick(context, body)
        pick = self.service.accept(body, str(response.body["reference"]))
        self._schedule(pick, may_stop=not services.faults_stopped)
        return response

    def stand_down(self, context: RequestContext, body: bodies.StandDown) -> OperationResult:
        pick = self.service.picks[body.reference]
        if not self.service.cancel(pick):
            return rejection("too_late")
        if pick.boxes:
            self._trace.fault("cancellation after a box", "warehouse", pick.request.fulfillment_id)
        return warehouse.stand_down(context, body)

    def final_findings(self, oracle: Oracle) -> Iterator[tuple[str, str]]:
        """Check that each box is one shipped parcel, and that the orders and the stock agree with the boxes."""
        for tracking, (pick, box) in self.service.sent.items():
            parcels = [p for p in oracle.orders[pick.order_id].parcels.values() if p.tracking == tracking]
            if [+Counter(parcel.units) for parcel in parcels if parcel.is_shipped()] != [goods_of(box.units)]:
                yield pick.order_id, f"the box {tracking} with {box.units} is recorded as {parcels}"
            elif parcels[0].is_box and not has_contents(box, parcels[0].lines):
                yield pick.order_id, f"the box {tracking} with {box.units} is recorded with {parcels[0].lines}"
        for pick in self.service.open_picks():
            if not oracle.orders[pick.order_id].holds:
                yield pick.order_id, f"is not held, and {pick.reference} is still {pick.status}"
        if self.service.picks:
            yield from self._check_write_offs(oracle)

    def _check_write_offs(self, oracle: Oracle) -> Iterator[tuple[str, str]]:
        """A cancellation can overtake the report of a short pick, so those units may stay in stock."""
        least = Counter[str]()
        most = Counter[str]()
        for pick in self.service.picks.values():
            for sku, quantity in goods_of(pick.missing).items():
                stream = f"stock-{pick.request.warehouse}+{sku}"
                most[stream] += quantity
                least[stream] += quantity if pick.status == "short" else 0
        for stream, stock in sorted(oracle.stocks.items()):
            if not least[stream] <= stock.short_at_service <= most[stream]:
                yield stream, f"wrote off {stock.short_at_service}, but the service lacked {most[stream]}"

    def _schedule(self, pick: Pick, *, may_stop: bool) -> None:
        steps = STEPS if may_stop else {"box": 1, "last box": 1}
        [step] = self._rng.choices(list(steps), list(steps.values()))
        description = f"{pick.request.fulfillment_id} {pick.reference}: {step}"
        self._services.after(
            self._rng.choice(STEP_S), "warehouse", description, lambda: self._act(pick, step, may_stop)
        )

    def _act(self, pick: Pick, step: str, may_stop: bool) -> None:
        if not pick.is_open():
            return
        self._trace.fault(f"pick: {step}", "warehouse", pick.request.fulfillment_id)
        if step == "short":
            self.service.run_short(pick)
        elif step in {"rejected", "on_hold"}:
            self.service.stop(pick, step)
        else:
            self.service.send_box(pick, is_last=step == "last box")
        waits_for_shop = pick.status == "on_hold" and pick.can_cancel and self._rng.random() < 0.7
        if pick.is_open() and not waits_for_shop:
            self._schedule(pick, may_stop=may_stop)

    def _dispatch(self, pick: Pick, units: tuple[Units, ...], uses_label: bool) -> str:
        services = self._services
        parcel = pick.request.fulfillment_id
        tracking = pick.request.tracking if uses_label else services.own_label(parcel)
        if services.records.labels[tracking].refunded:
            services.report(parcel, "leaves with a refunded label")
        services.hand_over(tracking)
        self._trace.note("warehouse", f"{parcel} sends {units} as {tracking}")
        return tracking
