"""The physical model with warehouse services in place of the shop's own packers.

The services ship in several boxes, reject, hold and run short, and Orderwright learns of that only from their reports.
Every shipped parcel must be exactly one box, and a current report must leave no box or stop unrecorded. The rules of
`invariants.py` for the stock and the money apply too.
"""

from datetime import timedelta
from random import Random

from orderwright.adapters import PickAccepted, PickStoodDown, RequestRejected, Units
from orderwright.commands import CountStock
from orderwright.domain.process.core.warehouse_selection import WarehouseSetup
from orderwright.domain.values import by_line
from tests.kit.goods.shop import POLL_INTERVAL, WAREHOUSES
from tests.kit.goods.warehouse import ACTIONS, STEPS, Box, ViolationError, Warehouse
from tests.kit.warehouse_service import WarehouseService, goods_of, has_contents

FAST_POLLING = timedelta(seconds=20)
"""For this long, the worker polls a new pick every second. The model skips that time, in which nothing happens."""

_OFFICE_ACTIONS = (
    *("submit", "cancel", "change_address", "change_price", "swap", "add_or_remove", "request_return"),
    *("receive_return", "hold", "hold_briefly", "release", "finish_step", "receive", "receive_delivery", "count"),
    *("clerk", "refund", "refund_damaged", "lose_parcel", "find_parcel", "move_parcel"),
)
SERVICE_ACTIONS = {name: ACTIONS[name] for name in _OFFICE_ACTIONS} | {
    "send_box": 12,
    "ship": 1,
    "run_short": 2,
    "reject": 2,
    "put_on_hold": 2,
    "poll": 6,
    "report": 2,
}


class ServiceWarehouse(Warehouse):
    """A box has the number 0 until Orderwright has recorded it as a parcel."""

    def __init__(self, seed):
        super().__init__(seed)
        self.scans_boxes = False
        self.service = WarehouseService(Random(f"service {seed}"), self.shop.store.now, self._dispatch)
        self.faults = []  # the worker would catch an error that the adapter raises
        self._news = 0  # the number of responses with a box, a stop or a refused cancellation
        self._written_off = set()  # the references of the short picks that Orderwright has been told about
        setup = WarehouseSetup(sender="service", buys_label=self.random.random() < 0.5)
        self.shop.restart(sender="service", warehouse_setups=dict.fromkeys(WAREHOUSES, setup))
        self.log[0] = f"services ship; they buy labels: {setup.buys_label}; steps: {', '.join(self.shop.steps)}"
        port = self.shop.world.services.warehouse
        port.pick = self._accept
        port.follow = self._follow
        port.stand_down = self._stand_down

    def run(self, steps=STEPS, actions=SERVICE_ACTIONS):
        return super().run(steps, actions)

    # --- what happens at the services ---

    def send_box(self):
        if pick := self._open_pick():
            self.service.send_box(pick)
        return bool(pick)

    def ship(self):
        """Ship all the rest of a pick, and report that at once."""
        if not (pick := self._open_pick()):
            return False
        self.service.send_box(pick, is_last=True)
        return self.report()

    def run_short(self):
        if pick := self._open_pick():
            self.service.run_short(pick)
            self.log.append(f"{pick.reference} lacks {pick.missing}")
        return bool(pick)

    def reject(self):
        return self._stop("rejected")

    def put_on_hold(self):
        return self._stop("on_hold")

    def poll(self):
        """Wait for the next poll of every pick. Each may get an earlier state."""
        self.log.append("poll")
        self.was_disturbed = True
        self.shop.store.clock.advance(POLL_INTERVAL * 2)
        self.work()
        return True

    def report(self, _box=None):
        """Give every poll the current state. Orderwright must then know all that has happened."""
        self.service.is_current = True
        for _ in range(10):  # a report can lead to a cancellation, during which another box leaves
            known = len(self.boxes)
            self.poll()
            if len(self.boxes) == known:
                break
        self.service.is_current = False
        self.require(f"missing: {box} has left, but is not recorded" for box in self.boxes if not box.reported)
        self.require(self._unrecorded_stops())
        return True

    def count(self):
        """Compare the records with a service's stock report, which must change nothing."""
        self.report()
        shelf = self._shelf()
        if error := self.stock_error(shelf):
            raise ViolationError(f"stock: the records of {shelf} are wrong by {error:+}")
        return self.recount(*shelf)

    def count_now(self, shelf):
        """A service does not count the boxes that have left, even if Orderwright has yet to learn of them.

        A count below the units in open picks is refused, and is repeated after their reports.
        """
        clock = self.shop.store.clock
        clock.advance(timedelta(seconds=1))
        count = CountStock(*shelf, self.shelves[shelf], packed_included=True, confirm=True)
        allocated = self.shop.stock(count.sku, count.warehouse).allocated
        result = self._execute(count, may_fail=count.quantity < min(allocated, self.on_hand(shelf)))
        clock.advance(timedelta(milliseconds=1))  # the next box leaves after the count
        if result is None:
            self.report()
            return self.count_now(shelf)
        return result

    def find_parcel(self):
        """The customer also keeps a replacement whose pick the service does not cancel in time."""
        replaced = [box for box in self.boxes if box.is_lost and box.resolution and self._can_stop(box.replacement)]
        result = super().find_parcel()
        for box in replaced:
            is_picked = any(pick.order_id == box.replacement for pick in self.service.open_picks())
            if not box.is_lost and (is_picked or not self._can_stop(box.replacement)):
                self.paid_purchase(box.order_id).found += box.goods
        return result

    def work(self):
        if not self.is_worker_paused:
            self.shop.work()
        self.require(self._match_boxes())
        super().work()
        self.require(self._match_boxes())

    # --- the adapter ---

    def _accept(self, request):
        if any(pick.request.fulfillment_id == request.fulfillment_id for pick in self.service.open_picks()):
            self.faults.append(f"twice: {request.fulfillment_id} is requested while its earlier pick is open")
        if request.tracking in self.service.sent:
            self.faults.append(f"label: {request.key} offers a label that has left on another box")
        self.service.accept(request, request.key, self._bundles_in(request))
        self.log.append(f"    {request.key} asks {request.warehouse} for {dict(by_line(request.units))}")
        return PickAccepted(reference=request.key)

    def _follow(self, request):
        pick = self.service.picks[request.reference]
        if self.shop.store.now() - pick.reports[0].at < FAST_POLLING:
            self.shop.store.clock.advance(FAST_POLLING)
        report = self.service.report(pick)
        if report.status == "short" and pick.reference not in self._written_off:
            # The units of a short pick that is cancelled before its first report turn up again.
            self._written_off.add(pick.reference)
            self._put(pick.request.warehouse, goods_of(report.missing), sign=-1)
            self.backorders.is_checked = False  # the rule does not cover an order that avoids a warehouse
        if report.boxes or report.status != "picking":
            self.was_disturbed = True
            self._news += 1
            self.log.append(f"    {pick.reference} reports {report.status} with {len(report.boxes)} boxes")
        return report

    def _stand_down(self, request):
        pick = self.service.picks[request.reference]
        is_cancelled = self.service.cancel(pick)
        self.was_disturbed = True
        self._news += bool(pick.boxes) or not is_cancelled
        self.effects["cancellation with boxes" if is_cancelled else "cancellation refused"] += bool(pick.boxes)
        self.log.append(f"    {pick.reference} is cancelled: {is_cancelled}")
        if not is_cancelled:
            return RequestRejected(code="too_late")
        return PickStoodDown(reference=pick.reference, boxes=pick.boxes)

    def _dispatch(self, pick, units, uses_label):
        tracking = pick.request.tracking if uses_label else self.carrier.register(f"own-{len(self.boxes)}")
        box = Box(pick.order_id, 0, pick.request.warehouse, units, tracking, left=True)
        self._put(box.warehouse, box.goods, sign=-1)
        if any(self.shelves[box.warehouse, sku] < 0 for sku in box.goods):
            self.faults.append(f"stock: {pick.reference} asks for goods that the warehouse does not have")
        self.boxes.append(box)
        self.log.append(f"{pick.reference} sends {dict(by_line(units))} as {tracking}, by line: {pick.names_lines}")
        return tracking

    def _bundles_in(self, request):
        requested = by_line(request.units)
        bundles = []
        for bundle in self.shop.view(request.order_id).placed.bundles:
            parts = enumerate(bundle.components, bundle.first)
            piece = tuple(Units(line=line, sku=part.sku, quantity=part.quantity) for line, part in parts)
            bundles += [piece] * min(requested[units.line] // units.quantity for units in piece)
        return bundles

    # --- checks ---

    def _match_boxes(self):
        """Find the box of each newly shipped parcel by its tracking number."""
        yield from self.faults
        boxes = {box.tracking: box for box in self.boxes}
        for order_id, view in self.shop.views().items():
            for number, parcel in view.fulfillments.items():
                if not (parcel.has_left() and parcel.warehouse()) or self.box_of(order_id, number):
                    continue
                name = f"parcel {number} of {order_id}"
                box = boxes.get(parcel.tracking)
                if box is None or box.order_id != order_id:
                    yield f"missing: {name} is recorded as shipped with {parcel.tracking}, but no such box left"
                elif box.reported:
                    yield f"twice: {name} repeats {box}"
                elif parcel.sent or not has_contents(self.service.sent[box.tracking][1], parcel.units):
                    yield f"box: {name} is recorded with {parcel.units}, but {box.units} left"
                else:
                    box.number = number
                    box.units = parcel.units  # only Orderwright can choose the lines for a report by SKU
                    box.reported = True

    def _unrecorded_stops(self):
        """No parcel may wait for a pick that has ended. If a pick is on hold, so is its order."""
        for view in self.shop.views().values():
            for parcel in view.fulfillments.values():
                pick = self.service.picks.get(parcel.pick) if parcel.picking else None
                if pick and not pick.is_open():
                    yield f"stuck: {view.order_id} waits for {pick.reference}, which is {pick.status}"
                elif pick and pick.status == "on_hold" and not self.shop.items(view.order_id):
                    yield f"stuck: {pick.reference} is on hold, and no item says so"

    # --- helpers ---

    def _stop(self, status):
        if pick := self._open_pick():
            self.service.stop(pick, status)
            self.log.append(f"{pick.reference} is {status}")
        return bool(pick)

    def _open_pick(self):
        picks = self.service.open_picks()
        return self.random.choice(picks) if picks else None

    def _work_with_interference(self):
        """A box or a stop that is reported during an edit disturbs it, as the actions of people do."""
        news = self._news
        return super()._work_with_interference() or self._news > news

    def _interferences(self):
        return [[self.send_box], [self.cancel], [self.reject], [self.send_box, self.run_short]]

    def _empty_the_docks(self):
        self.report()
        super()._empty_the_docks()
