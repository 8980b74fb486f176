"""A model of the physical warehouses: each unit is on a shelf, in a packed parcel or with the carrier.

Staff act at random and tell Orderwright late, partly or not at all. The carrier's scans are read by the EasyPost
adapter, and a third of the tracking numbers have the scans of an earlier parcel.

`violations` compares the records with the goods.
"""

from collections import Counter
from contextlib import suppress
from dataclasses import dataclass
from datetime import timedelta
from random import Random

from msgspec.structs import replace

from orderwright import commands as c
from orderwright.application.projections.order_summary import fold_order
from orderwright.application.reconcile.stock import reconcile_stock
from orderwright.domain.bundles import Component, expand_lines
from orderwright.domain.errors import CommandRefused
from orderwright.domain.order import ShippingPolicy
from orderwright.domain.process.capture_amounts import gross_value
from orderwright.domain.process.goods_checks import questioned_units
from orderwright.domain.process.order_problems import Kind, order_items
from orderwright.domain.values import OrderLine, by_line
from orderwright.infrastructure.gateways.easypost import objects, tracking
from tests.returns.shop import WAREHOUSES, ReturnsShop

SKUS = ("cup", "pot")
SET = (Component(sku="pot", quantity=1), Component(sku="cup", quantity=2))
WITH_SETS = (
    OrderLine(number=1, sku="set", quantity=2, amount=3001),
    OrderLine(number=2, sku="cup", quantity=1, amount=999),
)
"""The lines of an order with two sets, whose components are lines 3 and 4. It has the total of the other orders."""
POLL_INTERVAL = timedelta(minutes=10)
GOODS_KINDS = {Kind.PARCEL_CHECK, Kind.STOCK_CHECK, Kind.SHIPPED_AFTER_CANCEL}


@dataclass
class Box:
    """A packed parcel. One that a count missed after its cancellation is at the loading dock, and will leave."""

    order_id: str
    number: int
    warehouse: str
    lines: Counter[int]
    tracking: str
    at_dock: bool = False
    left: bool = False
    reported: bool = False
    delivered: bool = False


class Carrier:
    """Give the shop's labels EasyPost trackers."""

    def __init__(self, shop, seed):
        self.now, self.shipments, self.earlier_outcomes = shop.store.now, {}, Random(seed)
        service = shop.world.services.carrier
        self._buy, service.buy_label, service.track = service.buy_label, self.buy_label, self.track

    def buy_label(self, request):
        label, now = self._buy(request), self.now()
        postage = objects.PostageLabel(created_at=now, label_url="label")
        self.shipments[label.tracking] = objects.Shipment(id="shp", created_at=now, postage_label=postage)
        if outcome := self.earlier_outcomes.choice(["delivered", "return_to_sender", *[None] * 4]):
            self.scan(label.tracking, outcome, age=timedelta(days=120))
        return replace(label, voidable=True)

    def scan(self, number, status, age=timedelta(0)):
        shipment, scan = self.shipments[number], objects.TrackingDetail(status=status, datetime=self.now() - age)
        scans = [*(shipment.tracker.tracking_details if shipment.tracker else ()), scan]
        tracker = objects.Tracker(status=status, tracking_details=scans)
        self.shipments[number] = shipment.model_copy(update={"tracker": tracker})

    def track(self, request):
        status = tracking.parcel_status(self.shipments[request.tracking], self.now(), POLL_INTERVAL)
        return replace(status, poll_after=POLL_INTERVAL)


class PhysicalWarehouse:
    def __init__(self, seed, *, bundles=False):
        self.random, self.shop = Random(seed), ReturnsShop()
        self.bundles = bundles
        self.shelves = Counter[tuple[str, str]]()
        self.orders, self.boxes, self.log, self.resolved = [], [], [], set()
        self.carrier = Carrier(self.shop, seed)

    def actions(self):
        actions = [self.submit, self.receive, self.count, self.lose, self.cancel, self.hold, self.unpack, self.scan]
        return [*actions, self.pack, self.pack, self.count, self.leave, self.report, self.charge]

    def run(self, steps):
        for action in [self.receive, self.receive, self.receive, self.submit]:
            action()
        for _ in range(steps):
            self.random.choice(self.actions())()
        for box in [box for box in self.boxes if not box.left]:
            self.unpack(box) if self.random.random() < 0.3 and not box.at_dock else self.leave(box)
        for box in [box for box in self.boxes if not box.reported]:
            self.report(box) if self.random.random() < 0.5 else self.scan(box)
        for box in self.boxes[::2]:
            self.scan(box, "delivered")

    # --- what people do ---

    def submit(self):
        self.orders.append(f"o{len(self.orders) + 1}")
        policy = self.random.choice(list(ShippingPolicy))
        self.log.append(f"submit {self.orders[-1]} {policy}")
        lines, bundles = expand_lines(WITH_SETS, {"set": SET}, 3)
        self.shop.submit(
            self.orders[-1], policy=policy, **({"lines": lines, "bundles": bundles} if self.bundles else {})
        )

    def receive(self):
        (warehouse, sku), quantity = self._shelf(), self.random.randint(1, 4)
        self.shelves[warehouse, sku] += quantity
        self._do(c.ReceiveStock(warehouse, sku, quantity, delivery=f"d{len(self.log)}"))

    def count(self):
        """Count one shelf, and overlook the packed parcels."""
        warehouse, sku = self._shelf()
        for box in self.boxes:
            box.at_dock |= (box.warehouse, box.left) == (warehouse, False) and self._parcel(box).stood_down
        if difference := self.shelves[warehouse, sku] - self.shop.stock(sku, warehouse).on_hand:
            self._do(c.AdjustStock(warehouse, sku, difference, reason="count"))

    def lose(self):
        warehouse, sku = self._shelf()
        if self.shelves[warehouse, sku] and self._do(c.AdjustStock(warehouse, sku, -1, reason="damaged")):
            self.shelves[warehouse, sku] -= 1

    def cancel(self):
        lines = self.random.choice([None, {1: 1}, {1: 2}, {2: 1}])
        self._do(c.CancelOrder(self.random.choice(self.orders), reason="customer", lines=lines))

    def hold(self):
        order_id = self.random.choice(self.orders)
        self._do(c.HoldOrder(order_id, reason="OTHER"))
        self._do(c.ReleaseOrder(order_id, reason="OTHER"))

    def charge(self):
        """Charge for cancelled goods that left. The item that this resolves has told staff to count their SKUs."""
        order_id = self.random.choice(self.orders)
        items = [item for item in order_items(self.shop.view(order_id)) if item.kind is Kind.SHIPPED_AFTER_CANCEL]
        if items and self._do(c.CollectPayment(order_id)):
            self.resolved |= self._listed_stock(self.shop.view(order_id), items)

    def pack(self):
        packed = {(box.order_id, box.number) for box in self.boxes}
        listed = [
            (order_id, number, parcel)
            for order_id in self.orders
            for number, parcel in self.shop.view(order_id).fulfillments.items()
            if parcel.picking and (order_id, number) not in packed
        ]
        if not listed:
            return
        order_id, number, parcel = self.random.choice(listed)
        box = Box(order_id, number, parcel.created.warehouse, by_line(parcel.units), parcel.tracking)
        on_shelf, missing = Counter(self.shelves), Counter()
        for units in parcel.units:
            taken = min(units.quantity, on_shelf[box.warehouse, units.sku])
            on_shelf[box.warehouse, units.sku] -= taken
            missing += Counter({units.line: units.quantity - taken})
        if missing:
            for other in self.boxes:  # a short pick also writes off the unallocated stock
                other.at_dock |= not other.left and self._parcel(other).stood_down
            self._do(c.ReportShortPick(order_id, parcel=number, lines=dict(missing), additional=True))
            return
        self._move(box, -1)
        self.boxes.append(box)
        self.log.append(f"pack {box}")

    def unpack(self, box=None):
        if box := box or self._choose(lambda box: not (box.left or box.at_dock)):
            self._move(box, +1)
            self.boxes.remove(box)
            self.log.append(f"unpack {box}")

    def leave(self, box=None):
        """Give a parcel to the carrier, whatever has happened to its order."""
        if box := box or self._choose(lambda box: not box.left):
            box.left = True
            self.log.append(f"leave {box}")

    def report(self, box=None):
        if box := box or self._choose(lambda box: box.left and not box.reported):
            lines = self.random.choice([None, dict(box.lines)])
            self._do(c.ShipParcel(box.order_id, parcel=box.number, lines=lines), may_fail=False)
            box.reported = True

    def scan(self, box=None, status="in_transit"):
        if box := box or self._choose(lambda box: box.left and not box.reported):
            self.carrier.scan(box.tracking, status)
            box.reported, box.delivered = True, status == "delivered"
            self.log.append(f"scan {box}")
            self.shop.store.clock.advance(POLL_INTERVAL)
            self.shop.work()

    # --- invariants ---

    def violations(self):
        found = [f"reconcile: {difference}" for difference in reconcile_stock(self.shop.store)]
        found += [f"dead letter: {job}" for job in self.shop.store.runs() if job.state == "dead"]
        sets = self.boxes if self.bundles else ()
        found += [f"partial: {box} has a part of a set" for box in sets if box.lines[4] != 2 * box.lines[3]]
        listed = set(self.resolved)
        for order_id in self.orders:
            view = self.shop.view(order_id)
            items = [item for item in order_items(view) if item.kind in GOODS_KINDS]
            listed |= self._listed_stock(view, items)
            found += self._order_violations(view, is_listed=bool(items))
        for warehouse in WAREHOUSES:
            for sku in SKUS:
                recorded, physical = self.shop.stock(sku, warehouse).on_hand, self.shelves[warehouse, sku]
                if recorded != physical and (warehouse, sku, recorded > physical) not in listed:
                    found.append(f"stock: {recorded} x {sku} recorded at {warehouse}, {physical} on the shelf")
        return found

    def _listed_stock(self, view, items):
        """Return (warehouse, SKU, whether too much is recorded) for the differences that the items explain."""
        return {
            (view.fulfillments[int(item.key.split("-")[1])].created.warehouse, sku, is_too_high)
            for item in items
            for sku in SKUS
            for is_too_high in ([False] if item.kind is Kind.SHIPPED_AFTER_CANCEL else [False, True])
            if sku in item.problem
        }

    def _order_violations(self, view, *, is_listed):
        order_id, placed = view.order_id, view.order.placed
        left = sum((box.lines for box in self.boxes if box.order_id == order_id), Counter())
        wanted = Counter({line.number: line.quantity for line in placed.lines}) - by_line(view.order.cancelled)
        listed = by_line(units for parcel in view.fulfillments.values() if parcel.picking for units in parcel.units)
        if (left + listed) - wanted and not is_listed:
            yield f"twice: {order_id} wants {wanted}, but {left} left and {listed} are on the pick list"
        if view.payment.captured_total() > gross_value(placed, (left + self._questioned_additions(view)) & wanted):
            yield f"overcharged: {order_id} paid {view.payment.captured_total()} for {left}"
        if placed.policy is ShippingPolicy.COMPLETE and listed and view.order.to_plan():
            yield f"incomplete: {order_id} has {listed} on the pick list"
        delivered = {box.tracking for box in self.boxes if box.delivered}
        for number, parcel in view.fulfillments.items():
            is_tracked = parcel.handed_over and parcel.followed
            if parcel.undelivered or (is_tracked and parcel.delivered != (parcel.tracking in delivered)):
                yield f"outcome: parcel {number} of {order_id} is recorded as {parcel.undelivered or parcel.delivered}"
        row = fold_order(sorted(self.shop.store.read_orders([order_id]), key=lambda recorded: recorded.position))
        shipped = by_line(
            units for parcel in view.fulfillments.values() if parcel.handed_over for units in parcel.units
        )
        if (row.units_shipped, row.units_cancelled) != (shipped.total(), by_line(view.order.cancelled).total()):
            yield f"summary: {row}"

    def _questioned_additions(self, view):
        """Return the added units that are recorded as shipped, and about which a person has been asked."""
        shipped = [number for number, parcel in view.fulfillments.items() if parcel.has_left()]
        return by_line(units for number in shipped for units in questioned_units(view, number, "addition"))

    def _do(self, command, *, may_fail=True):
        self.log.append(repr(command))
        with suppress(*([CommandRefused] if may_fail else [])):
            return self.shop.do(command)
        self.log[-1] += " (refused)"
        return None

    def _shelf(self):
        return self.random.choice(WAREHOUSES), self.random.choice(SKUS)

    def _choose(self, condition):
        boxes = [box for box in self.boxes if condition(box)]
        return self.random.choice(boxes) if boxes else None

    def _parcel(self, box):
        return self.shop.view(box.order_id).fulfillments[box.number]

    def _move(self, box, sign):
        for line in self.shop.view(box.order_id).order.placed.lines:
            self.shelves[box.warehouse, line.sku] += sign * box.lines[line.number]
