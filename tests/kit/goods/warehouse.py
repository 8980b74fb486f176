"""A model of the physical warehouses: each unit is on a shelf, in a box, on a truck or with a customer.

Customers, suppliers and staff act at random, and tell Orderwright late or partly. A seed also decides how staff work:

- Staff who scan record every box that they pack or unpack. They enter counts late, and units go missing unnoticed.
- Other staff record no box, and their counts overlook the packed parcels.

A seed also chooses the payment provider, and each customer chooses a way of paying (see `providers.py`). The carrier
loses and finds parcels, and staff refund money at any time.

Staff can give a box to the carrier whatever has happened to its order. At the end, a clerk clears the
needs-attention list and staff ship all that is still wanted. `invariants.py` compares the records with the goods.
"""

from collections import Counter
from contextlib import suppress
from dataclasses import dataclass
from datetime import date, timedelta
from itertools import product
from random import Random

from orderwright import commands as c
from orderwright.application.back_office.custom_steps.queries import order_steps
from orderwright.application.back_office.shipping.batch_shipping import BatchShipper, Shipment
from orderwright.application.back_office.shipping.packer_question import question_for_packer
from orderwright.application.back_office.shipping.packing import ShipCheckedParcel
from orderwright.domain import outside
from orderwright.domain.bundles import ordered_lines
from orderwright.domain.errors import CommandRefused, StoreUnavailable
from orderwright.domain.order import ShippingPolicy
from orderwright.domain.order.cancellation import open_units
from orderwright.domain.process.core.attention_item import Kind
from orderwright.domain.process.returns.eligibility import returnable_units, shipped_units, units_of
from orderwright.domain.process.shipping.goods_checks import open_checks
from orderwright.domain.returns import ReturnStatus
from orderwright.domain.streams import fulfillment_id
from orderwright.domain.values import Units, by_line
from tests.kit.goods import invariants
from tests.kit.goods.advice import Desk
from tests.kit.goods.backorders import Backorders
from tests.kit.goods.batch_shipping import ship_plan
from tests.kit.goods.purchase import DOWNLOAD, SHIPPING, SKUS, Edit, Line, Purchase, by_sku, ordered
from tests.kit.goods.shop import POLL_INTERVAL, PROVIDERS, WAREHOUSES, Carrier, GoodsShop
from tests.kit.orders import as_submission, order_document
from tests.kit.repetitions import execute_again_if_asked
from tests.kit.shop.faulty_stores import AFTER, BEFORE

STEPS = 60
GOODWILL = 3  # far below every price, because a refund near the price of cancelled goods waits for a decision
STAFF_HOLDS = ("OTHER", "OTHER", "HIGH_RISK_OF_FRAUD")
PRODUCTS = ("cup", "cup", "pot", "pot", "set", DOWNLOAD)
ACTIONS = {
    "submit": 5,
    "cancel": 2,
    "change_address": 1,
    "change_price": 2,
    "swap": 4,
    "add_or_remove": 2,
    "request_return": 1,
    "receive_return": 2,
    "hold": 1,
    "release": 2,
    "finish_step": 4,
    "receive": 2,
    "receive_delivery": 2,
    "expect": 1,
    "transfer": 2,
    "unload": 2,
    "unload_elsewhere": 1,
    "count_returned_transfer": 1,
    "give_up": 1,
    "lose": 1,
    "misplace": 1,
    "count": 3,
    "enter_count": 2,
    "pack": 7,
    "unpack": 1,
    "repack": 1,
    "leave": 3,
    "report": 2,
    "scan": 1,
    "clerk": 2,
    "ship_batch": 2,
    "hold_briefly": 1,
    "mistype_receipt": 1,
    "ship_checked": 4,
    "ship": 2,
    "refund": 3,
    "refund_damaged": 1,
    "lose_parcel": 3,
    "find_parcel": 2,
    "move_parcel": 3,
}
"""The methods of `Warehouse` that a seed chooses from, with their weights. Each returns whether it took effect."""


class ViolationError(AssertionError):
    """Ends a history at its first violations, which are the arguments."""


@dataclass
class Box:
    """A packed parcel. One that a count missed after its cancellation is at the loading dock, and will leave."""

    order_id: str
    number: int
    warehouse: str
    units: tuple[Units, ...]
    tracking: str
    at_dock: bool = False
    left: bool = False
    reported: bool = False
    delivered: bool = False
    is_lost: bool = False
    resolution: str = ""  # the action that the clerk took about the loss
    replacement: str | None = None

    @property
    def goods(self):
        return by_sku(self.units)

    def __str__(self):
        return f"parcel {self.number} of {self.order_id} at {self.warehouse} with {dict(self.goods)}"


@dataclass
class Truck:
    """The units of a delivery that have not been unloaded. A transfer has an `origin`, and can turn up after a loss."""

    delivery: str
    warehouse: str
    sku: str
    units: int
    origin: str = ""
    parts: int = 0
    is_written_off: bool = False
    day: date | None = None


@dataclass
class CountSheet:
    """A count that is not entered yet. At its time, the records were `excess` too high, with `unnoticed` losses."""

    count: c.CountStock
    unnoticed: int
    excess: int

    @property
    def shelf(self):
        return self.count.warehouse, self.count.sku


class Warehouse:
    """The goods, and the people who move them.

    `unnoticed` is the net loss of each shelf that nobody has reported. `corrected` is the part that counts covered.
    With `tokens_only`, every customer pays the whole order with a token of the simulator.
    """

    def __init__(self, seed, *, tokens_only=False):
        self.random = Random(seed)
        self.money_random = Random(f"money {seed}")  # its draws leave the movements of the goods unchanged
        self.tokens_only = tokens_only
        self.shop = GoodsShop(seed, "simulator" if tokens_only else self._choose(PROVIDERS))
        self.carrier = Carrier(self.shop, seed)
        self.scans_boxes = self.random.random() < 0.5
        self.purchases: dict[str, Purchase] = {}
        self.boxes: list[Box] = []
        self.trucks: list[Truck] = []
        self.shelves = Counter[tuple[str, str]]()
        self.unnoticed = Counter[tuple[str, str]]()
        self.corrected = Counter[tuple[str, str]]()
        self.count_sheets = []
        self.last_counted = {}
        self.is_worker_paused = False
        self.was_disturbed = False
        self.backorders = Backorders()
        self.effects = Counter[str]()
        self.log = [f"staff {'scan' if self.scans_boxes else 'do not scan'} boxes; steps: {', '.join(self.shop.steps)}"]
        self.log.append(f"payments go through {self.shop.provider}")
        self.desk = Desk(self)
        self._call_service = self.shop.world.call
        self.shop.world.call = self._price_and_call

    def run(self, steps=STEPS, actions=ACTIONS):
        """Play a history and return its violations. Each seed stresses some actions, and has more or less stock."""
        weights = [weight * self.random.choice([1, 1, 3]) for weight in actions.values()]
        opening = ["receive_delivery"] * self.random.randint(1, 4) + ["submit"]
        try:
            for name in opening + self.random.choices(list(actions), weights, k=steps):
                self.effects[name] += bool(getattr(self, name)())
                self.require(invariants.after_action(self))
            self._empty_the_docks()
            self._finish_orders()
            self.require(invariants.at_the_end(self))
        except AssertionError as error:
            return [*map(str, error.args or [repr(error)]), *invariants.of_the_log(self.shop)]
        return invariants.of_the_log(self.shop)

    def require(self, violations):
        if found := list(violations):
            raise ViolationError(*found)

    # --- customers ---

    def submit(self):
        return bool(self._submit())

    def _submit(self, lines=(), **fields):
        order_id = f"o{len(self.purchases) + 1}"
        policy = self.random.choice([*ShippingPolicy, ShippingPolicy.PARTIAL, ShippingPolicy.COMPLETE])
        lines = lines or [self._new_line(self.random.choice(PRODUCTS)) for _ in range(self.random.randint(1, 3))]
        purchase = Purchase(order_id, policy, dict(enumerate(lines, 1)))
        purchase.approved = sum(line.amount for line in lines) + SHIPPING
        document = order_document(
            order_id,
            *(vars(line) | {"digital": line.sku == DOWNLOAD} for line in lines),
            shipping=SHIPPING,
            shipping_policy=policy.value,
            ship_to={"name": "Test Customer", "street": "1 Test Street", "city": "Oslo", "country": "NO"},
        )
        self._pay(purchase, document)
        self.log.append(f"submit {order_id} {policy} {lines}: {purchase.way}, {purchase.paid_elsewhere} paid elsewhere")
        self.purchases[order_id] = purchase
        [outcome] = self.shop.intake.accept([as_submission(document | fields)])
        self.work()
        return outcome

    def cancel(self):
        if not (purchase := self._open_purchase()):
            return False
        unshipped = self.unshipped(purchase)
        number = self.random.choice(sorted(unshipped))
        lines = self.random.choice([None, {number: 1}, {number: 1}, {number: unshipped[number]}])
        purchase.may_cancel += Counter(lines or unshipped)
        return self.do(c.CancelOrder(purchase.order_id, reason="customer", lines=lines))

    def change_address(self):
        address = c.Address(name="Test Customer", street=f"{len(self.log)} Test Street", city="Leeds", country="GB")
        purchase = self._open_purchase()
        return purchase and self.do(c.ChangeAddress(purchase.order_id, address=address))

    def change_price(self):
        """Swap units for the same SKU, which is the only way to change their price."""
        if not (purchase := self._open_purchase()):
            return False
        number = self.random.choice(sorted(self.unshipped(purchase)))
        swap = self._swap(purchase, number, purchase.lines[number].sku, self.random.choice([100, 901, 5000]))
        return self._edit(purchase, swap=[swap])

    def swap(self):
        """Swap between goods, bundles and downloads. Orderwright knows a download only from the order's own lines."""
        if not (purchase := self._open_purchase()):
            return False
        number = self.random.choice(sorted(self.unshipped(purchase)))
        known = [*SKUS, "set", *(line.sku for line in purchase.lines.values() if line.sku == DOWNLOAD)]
        sku = self.random.choice([sku for sku in known if sku != purchase.lines[number].sku])
        swap = self._swap(purchase, number, sku, self.random.choice([None, None, 100, 5000]))
        return self._edit(purchase, swap=[swap], add=self.random.choice([[], [], [self._addition()]]))

    def add_or_remove(self):
        if not (purchase := self._open_purchase()):
            return False
        add = [self._addition()]
        remove = {self.random.choice(sorted(self.unshipped(purchase))): 1}
        return self._edit(
            purchase, **self.random.choice([{"add": add}, {"remove": remove}, {"add": add, "remove": remove}])
        )

    def request_return(self):
        candidates = [
            (purchase, number) for purchase in self.purchases.values() for number in self._to_return(purchase)
        ]
        if not candidates:
            return False
        purchase, number = self.random.choice(candidates)
        return self.do(c.CreateReturn(purchase.order_id, lines={number: 1}, approve=self.random.random() < 0.7))

    def receive_return(self):
        """Let the goods of an approved return arrive at any warehouse. Staff may leave the settlement to the clerk."""
        candidates = [
            (view, number, item)
            for view in self.shop.views().values()
            for number, item in view.returns.by_number.items()
            if item.status is ReturnStatus.APPROVED and self._returning(view, item)
        ]
        if not candidates:
            return False
        view, number, item = self.random.choice(candidates)
        lines = self._returning(view, item)
        goods = by_sku(units_of(view, lines))
        warehouse = self.random.choice(WAREHOUSES)
        restock = self.random.random() < 0.8
        resolution = self.random.choice([None, "refund", "replace"])
        if item.is_unbilled() or not self._is_captured(view.order_id):
            resolution = None
        self.purchases[view.order_id].returned += goods
        if restock:
            self._put(warehouse, goods)
        receipt = c.ReceiveReturn(
            view.order_id,
            number=number,
            lines=dict(lines),
            restock=restock,
            warehouse=warehouse,
            resolution=resolution,
            earlier_refunds="ignore" if resolution else None,
        )
        return self.do(receipt, may_fail=False)

    # --- the office ---

    def hold(self):
        purchase = self._open_purchase()
        reason = self.random.choice(STAFF_HOLDS)
        return purchase and self.do(c.HoldOrder(purchase.order_id, reason=reason))

    def hold_briefly(self):
        """Hold and release an order several times. The worker runs after only some of these commands."""
        if not (purchase := self._open_purchase()):
            return False
        for _ in range(self.random.randint(1, 3)):
            for command in (c.HoldOrder, c.ReleaseOrder):
                self.is_worker_paused = self.random.random() < 0.5
                self.do(command(purchase.order_id, reason="OTHER"))
        self.is_worker_paused = False
        self.work()
        return True

    def release(self):
        holds = [
            (view.order_id, hold.reason)
            for view in self.shop.views().values()
            for hold in view.order.holds.values()
            if hold.by == "staff" and hold.reason in STAFF_HOLDS and not view.order.closed
        ]
        if not holds:
            return False
        order_id, reason = self.random.choice(holds)
        return self.do(c.ReleaseOrder(order_id, reason=reason))

    def finish_step(self):
        """Report the result of a custom step that waits. The clerk deals with a refusal."""
        steps = [step for view in self.shop.views().values() for step in order_steps(view) if step.status == "waiting"]
        if not steps:
            return False
        step = self.random.choice(steps)
        refused = self.random.choice([None, None, None, "out of order"])
        return self.do(c.CompleteStep(step.order_id, name=step.name, parcel=step.parcel, refused=refused))

    def refund(self):
        """Refund a small amount or the shipping as goodwill, whether or not anything has shipped."""
        purchases = [p for p in self.purchases.values() if not (p.paid or p.goodwill or p.is_shipping_refunded)]
        if not purchases:
            return False
        purchase = self.random.choice(purchases)
        fields = self.random.choice([{"amount": GOODWILL}, {"shipping": True}])
        command = c.RefundOrder(purchase.order_id, outside_gateway=self._wants_store_credit(), **fields)
        if not self.do(command):
            return False
        purchase.goodwill = command.amount or 0
        purchase.is_shipping_refunded = command.shipping
        return True

    def refund_damaged(self):
        """Deliver an order's parcels, and refund a unit that the customer keeps. Later parcels can have the same line."""
        if not (box := self._box(self._is_in_transit)):
            return False
        purchase = self.purchases[box.order_id]
        boxes = [other for other in self.boxes if other.order_id == box.order_id and other.left and not other.delivered]
        if not all(map(self._is_in_transit, boxes)):
            return False
        for other in boxes:
            self.scan(other, "delivered")
        lines = {self.random.choice(box.units).line: 1}
        command = c.RefundOrder(
            box.order_id,
            lines=lines,
            reason="damaged",
            earlier_refunds="ignore",
            outside_gateway=self._wants_store_credit(),
        )
        if not self.do(command):
            return False
        purchase.refunded += units_of(self.shop.view(box.order_id), lines)
        purchase.damaged += purchase.goods(lines)
        return True

    def clerk(self):
        return sum(self.desk.follow_an_item() for _ in range(3))

    # --- deliveries and transfers ---

    def receive(self):
        shelf = self._shelf()
        quantity = self.random.randint(1, 3)
        self.shelves[shelf] += quantity
        return self.do(c.ReceiveStock(*shelf, quantity, delivery=f"d{len(self.log)}"), may_fail=False)

    def receive_delivery(self, most=3):
        """Receive several SKUs in one transaction."""
        warehouse = self.random.choice(WAREHOUSES)
        goods = {sku: self.random.randint(1, most) for sku in self.random.sample(SKUS, len(SKUS))}
        self._put(warehouse, goods)
        items = [(warehouse, sku, quantity) for sku, quantity in goods.items()]
        return self.do(c.ReceiveDelivery(f"d{len(self.log)}", items), may_fail=False)

    def expect(self):
        truck = Truck(f"po{len(self.log)}", *self._shelf(), self.random.randint(1, 6))
        truck.day = self.shop.store.now().date() + timedelta(days=self.random.randint(0, 9))
        return self._announce(truck)

    def mistype_receipt(self):
        """Receive all of a delivery although only one unit has arrived, and correct that as the manual says."""
        if not (trucks := [truck for truck in self.trucks if truck.day and truck.units > 1]):
            return False
        truck = self.random.choice(trucks)
        rest = Truck(f"{truck.delivery}-rest", truck.warehouse, truck.sku, truck.units - 1, day=truck.day)
        self.is_worker_paused = True
        self._unload(truck, truck.warehouse, truck.units)
        self.shelves[rest.warehouse, rest.sku] -= rest.units
        self.do(c.AdjustStock(rest.warehouse, rest.sku, -rest.units, reason="mistyped"), may_fail=False)
        self.is_worker_paused = False
        return self._announce(rest)

    def transfer(self):
        if not (stocked := sorted(+self.shelves)):
            return False
        origin, sku = self.random.choice(stocked)
        destination = self.random.choice([name for name in WAREHOUSES if name != origin])
        units = self.random.randint(1, min(3, self.shelves[origin, sku]))
        truck = Truck(f"t{len(self.log)}", destination, sku, units, origin)
        if not self._retry(c.TransferStock(origin, sku, units, destination=destination, delivery=truck.delivery)):
            return False
        self.shelves[origin, sku] -= units
        self.trucks.append(truck)
        return True

    def unload(self):
        """Receive a part of a delivery, all of it, or a supplier's surplus."""
        if not (truck := self._truck()):
            return False
        units = self.random.randint(1, truck.units + (not truck.origin))
        return self._unload(truck, truck.warehouse, units)

    def unload_elsewhere(self):
        """Receive a transfer at its origin or at a third warehouse."""
        if not (truck := self._truck(is_transfer=True)):
            return False
        warehouse = self.random.choice([name for name in WAREHOUSES if name != truck.warehouse])
        return self._unload(truck, warehouse, self.random.randint(1, truck.units))

    def count_returned_transfer(self):
        """Let a count find a transfer that came back, before staff report its return."""
        if not (truck := self._truck(is_transfer=True)) or truck.is_written_off:
            return False
        self.recount(truck.origin, truck.sku)  # a loss would otherwise hide the units from the next count
        self.shelves[truck.origin, truck.sku] += truck.units
        self.recount(truck.origin, truck.sku)
        truck.units = 0
        return self._cancel_delivery(truck, lost=False)

    def give_up(self):
        """Cancel a delivery. A transfer is lost, or back at its origin."""
        if not (truck := self._truck()) or truck.is_written_off:
            return False
        lost = self.random.choice([True, False]) if truck.origin else None
        self._cancel_delivery(truck, lost=lost)
        if lost is False:
            self.shelves[truck.origin, truck.sku] += truck.units
        if not lost:
            truck.units = 0
        return True

    # --- losses and counts ---

    def lose(self):
        shelf = self._shelf()
        result = self.shelves[shelf] and self.do(c.AdjustStock(*shelf, -1, reason="damaged"))
        if not result:
            return False
        if "CheckRequested" in result.events and "ShortPicked" not in result.events:
            raise ViolationError(f"false check: the write-off at {shelf} took no unit from a parcel")
        self.shelves[shelf] -= 1
        return True

    def misplace(self):
        """Let units go missing or turn up unnoticed."""
        if not self.scans_boxes:
            return False
        shelf = self._shelf()
        lost = min(self.shelves[shelf], self.random.choice([-1, 1, 2]))
        self.shelves[shelf] -= lost
        self.unnoticed[shelf] += lost
        self.log.append(f"misplace {lost} of {shelf}")
        return lost

    def count(self):
        shelf = self._shelf()
        if self.scans_boxes:
            return self._write_down_count(shelf)
        self._overlook_cancelled_boxes(shelf[0])
        difference = self.shelves[shelf] - self.recorded(shelf)
        return difference and self.do(c.CountStock(*shelf, self.shelves[shelf], confirm=True))

    def enter_count(self):
        """Enter a count that staff wrote down earlier. Only the latest applies, unless too few units remain."""
        if not self.count_sheets:
            return False
        sheet = self.count_sheets.pop(self.random.randrange(len(self.count_sheets)))
        count = sheet.count
        shelf = sheet.shelf
        is_latest = shelf not in self.last_counted or count.at > self.last_counted[shelf]
        applies = is_latest and sheet.excess <= self.recorded(shelf)
        if self._retry(count) != applies:
            raise ViolationError(f"stock: {count} was wrongly {'refused' if applies else 'applied'}")
        if applies:
            self.last_counted[shelf] = count.at
            self.corrected[shelf] = sheet.unnoticed
            for other in self.count_sheets:
                if other.shelf == shelf:
                    other.excess -= sheet.excess
        return applies

    def recount(self, warehouse, sku):
        result = self.count_now((warehouse, sku))
        self.work()
        return result

    def count_now(self, shelf):
        """Count a shelf and its packed parcels, and enter the count at once. The worker does not run afterward."""
        self.shop.store.clock.advance(timedelta(seconds=1))
        self.last_counted[shelf] = self.shop.store.now()
        self.corrected[shelf] = self.unnoticed[shelf]
        count = c.CountStock(*shelf, self.on_hand(shelf), packed_included=True, confirm=True)
        return self._execute(count, may_fail=False)

    # --- parcels ---

    def pack(self, order_id=None, number=None):
        """Pack a parcel of the pick list, or report the units that its shelves lack."""
        if order_id is None:
            if not (unpacked := self._unpacked_parcels()):
                return False
            order_id, number = self.random.choice(unpacked)
        parcel = self.shop.view(order_id).fulfillments[number]
        warehouse = parcel.created.warehouse
        box = Box(order_id, number, warehouse, parcel.units, parcel.tracking)
        if any(self.shelves[warehouse, sku] < units for sku, units in box.goods.items()):
            return self._report_short_pick(box, parcel)
        if self.scans_boxes and not self.do(c.PackParcel(order_id, parcel=number, lines=dict(by_line(box.units)))):
            return False
        self._put(warehouse, box.goods, sign=-1)
        self.boxes.append(box)
        self.log.append(f"pack {box}")
        return True

    def unpack(self, box=None):
        if not (box := box or self._box(lambda box: not (box.left or box.at_dock))):
            return False
        self.empty(box)
        if self.scans_boxes:
            self.do(c.UnpackParcel(box.order_id, parcel=box.number), may_fail=False)
        return True

    def empty(self, box):
        self._put(box.warehouse, box.goods)
        self.boxes.remove(box)
        self.log.append(f"unpack {box}")

    def repack(self):
        box = self._box(lambda box: not (box.left or box.at_dock) and self.parcel(box).needs_repacking())
        if not box:
            return False
        self.unpack(box)
        return self.parcel(box).picking and self.pack(box.order_id, box.number)

    def move_parcel(self):
        """Move a parcel, whether or not its box is packed or has left. The other warehouse may get its goods first."""
        parcels = [
            (order_id, number, parcel)
            for order_id, view in self.shop.views().items()
            for number, parcel in view.fulfillments.items()
            if not (parcel.stood_down or parcel.has_left())
        ]
        if not parcels:
            return False
        order_id, number, parcel = self.random.choice(parcels)
        destination = self.random.choice([name for name in WAREHOUSES if name != parcel.warehouse()])
        if self.random.random() < 0.5:
            goods = by_sku(parcel.units)
            self._put(destination, goods)
            items = [(destination, sku, quantity) for sku, quantity in goods.items()]
            self.do(c.ReceiveDelivery(f"d{len(self.log)}", items), may_fail=False)
        return self.do(c.MoveParcel(order_id, parcel=number, destination=destination))

    def leave(self, box=None):
        """Give a box to the carrier, whatever has happened to its order."""
        if not (box := box or self._box(lambda box: not box.left)):
            return False
        box.left = True
        self.log.append(f"leave {box}")
        return True

    def ship(self):
        """Pack the first parcel of the pick list, give it to the carrier and report that at once."""
        for order_id, number in self._unpacked_parcels()[:1]:
            self.pack(order_id, number)
            if box := self.box_of(order_id, number):
                self.leave(box)
                self.report(box)
            return True
        return False

    def ship_batch(self):
        """Ship all boxes in one batch without looking into them. The batch must skip those with wrong contents."""
        boxes = [box for box in self.boxes if not box.left]
        shipper = BatchShipper(handler=self.shop.handler, actor="staff")
        plans = shipper.plan([Shipment(order_id=box.order_id, parcel=box.number) for box in boxes])
        for box, plan in zip(boxes, plans, strict=True):
            self.log.append(f"batch with {box}: {plan.skipped or plan.result.status}")
            if plan.result.applied:
                self.require(invariants.of_batch_shipment(box, self.parcel(box)))
                ship_plan(shipper, plan)
                box.left = True
                box.reported = True
        self.was_disturbed = True
        self.work()
        return any(box.left for box in boxes)

    def ship_checked(self):
        """Answer the question about a changed parcel truthfully, and ship it. It may change again before the click."""
        asked = [
            (view, number, question)
            for view in self.shop.views().values()
            for number in view.fulfillments
            if (question := question_for_packer(view, number))
        ]
        if not asked:
            return False
        view, number, question = self.random.choice(asked)
        seen = view.fulfillments[number]
        shipper = BatchShipper(handler=self.shop.handler, actor="staff", asks_packer=True)
        [preview] = shipper.plan([Shipment(order_id=view.order_id, parcel=number)])
        self.random.choice([self.swap, self.cancel, self.count, *[lambda: None] * 5])()

        box = Box(view.order_id, number, seen.created.warehouse, seen.units, seen.tracking, left=True, reported=True)
        old_boxes = [old for other in (number, *question.replaced) if (old := self.box_of(view.order_id, other))]
        in_reach = sum(
            (old.goods for old in old_boxes), Counter({sku: self.shelves[box.warehouse, sku] for sku in SKUS})
        )
        if any(old.left or old.at_dock for old in old_boxes) or box.goods - in_reach:
            return False
        self.log.append(f"confirm {box}: {question}")
        if self.random.random() < 0.5:
            result = self._execute(ShipCheckedParcel(view.order_id, parcel=number, answered=question.revision))
        else:
            [plan] = shipper.plan([Shipment(order_id=view.order_id, parcel=number, previewed=preview.digest)])
            result = None if plan.skipped else ship_plan(shipper, plan)
        if not (result and result.applied):
            return False
        for old in old_boxes:
            self.empty(old)
        self._put(box.warehouse, box.goods, sign=-1)
        self.boxes.append(box)
        self.require(invariants.of_checked_shipment(box, self.shop.view(view.order_id), question))
        self.work()
        return True

    def report(self, box=None):
        if not (box := box or self._box(lambda box: box.left and not box.reported)):
            return False
        lines = self.random.choice([None, dict(by_line(box.units))])
        box.reported = True
        self.do(c.ShipParcel(box.order_id, parcel=box.number, lines=lines), may_fail=False)
        return True

    def scan(self, box=None, status="in_transit"):
        """Let the carrier scan a box, and wait for the worker's next poll."""
        if not (box := box or self._box(lambda box: box.left and not box.reported)):
            return False
        self.carrier.scan(box.tracking, status)
        box.reported = True
        box.delivered = status == "delivered"
        self.log.append(f"scan {box}: {status}")
        self.shop.store.clock.advance(POLL_INTERVAL)
        self.work()
        return True

    def lose_parcel(self):
        """Let the carrier lose a parcel. The clerk refunds or replaces it, at once or later."""
        if not any(map(self._is_in_transit, self.boxes)):
            self.ship()
        if not (box := self._box(self._is_in_transit)):
            return False
        box.is_lost = True
        self.do(c.RecordDelivery(box.order_id, parcel=box.number, outcome="lost"), may_fail=False)
        self.require(invariants.after_action(self))
        if self.random.random() < 0.6:
            self.desk.clerk.work_through(box.order_id, {Kind.UNDELIVERED})
        return True

    def find_parcel(self):
        """Deliver a lost parcel. The customer keeps a refund, and a replacement that staff have already packed."""
        if not (box := self._box(lambda box: box.is_lost)):
            return False
        box.is_lost = False
        box.delivered = True
        box.tracking = self.parcel(box).tracking  # staff report the parcel, even if its box has an earlier label
        if box.resolution and not self._can_stop(box.replacement):
            self.paid_purchase(box.order_id).found += box.goods
        correction = c.RecordDelivery(box.order_id, parcel=box.number, outcome="delivered", correct=True)
        return self.do(correction, may_fail=False)

    # --- facts ---

    def paid_purchase(self, order_id):
        """Return the purchase itself, or the one that was paid for if it is a replacement."""
        return self.purchases[self.purchases[order_id].paid or order_id]

    def parcel(self, box):
        return self.shop.view(box.order_id).fulfillments[box.number]

    def box_of(self, order_id, number):
        return next((box for box in self.boxes if (box.order_id, box.number) == (order_id, number)), None)

    def recorded(self, shelf):
        warehouse, sku = shelf
        return self.shop.stock(sku, warehouse).on_hand

    def in_boxes(self, shelf):
        """Return the units in the packed parcels that are still in the warehouse."""
        warehouse, sku = shelf
        return sum(box.goods[sku] for box in self.boxes if box.warehouse == warehouse and not box.left)

    def on_hand(self, shelf):
        """Return the units that the records should show. A box counts until its shipment is reported."""
        warehouse, sku = shelf
        boxes = [box for box in self.boxes if box.warehouse == warehouse and not box.reported]
        return self.shelves[shelf] + sum(box.goods[sku] for box in boxes)

    def stock_error(self, shelf):
        """Return by how much the records are too high, apart from the losses that nobody has noticed."""
        return self.recorded(shelf) - self.on_hand(shelf) - (self.unnoticed[shelf] - self.corrected[shelf])

    def unshipped(self, purchase):
        view = self.shop.view(purchase.order_id)
        return ordered(view, open_units(view.order, view.handed_over()))

    def sent_units(self, order_id):
        return [units for box in self.boxes if box.left and box.order_id == order_id for units in box.units]

    def sent(self, order_id):
        return by_sku(self.sent_units(order_id))

    def with_customer(self, purchase):
        lost = [box.goods for box in self.boxes if box.is_lost and box.order_id == purchase.order_id]
        return self.sent(purchase.order_id) - purchase.returned - sum(lost, Counter())

    # --- commands ---

    def do(self, command, *, may_fail=True, **options):
        """Run a command and the worker. Return the result, or None after a refusal."""
        result = self._execute(command, may_fail=may_fail, **options)
        self.work()
        return result

    def work(self):
        """Run the jobs that are due now, and check who got stock."""
        if not self.is_worker_paused:
            self.shop.work()
            self._confirm_goodwill()
        for view in self.shop.views().values():
            if view.order_id not in self.purchases:
                self._add_replacement(view)
            self.purchases[view.order_id].follow(view)
        while self.shop.renumberings:
            self._renumber(*self.shop.renumberings.pop(0))
        if self.is_worker_paused:
            self.was_disturbed = True
            return
        before = str(self.backorders)
        violations = self.backorders.observe(self.shop, is_one_change=not self.was_disturbed)
        self.was_disturbed = False
        if (after := str(self.backorders)) != before:
            self.log.append(f"    {after}")
        self.require(violations)

    def _confirm_goodwill(self):
        """Answer that the goodwill was for no goods, if an automatic refund of exactly its amount waits.

        Goodwill can leave too little at the gateway for a later refund. An edit's payment then covers the missing part.
        """
        for order_id in [purchase.order_id for purchase in self.purchases.values() if purchase.goodwill]:
            view = self.shop.view(order_id)
            for number, refund in view.payment.refunds.items():
                is_same_amount = refund.automatic and refund.may_repeat == refund.amount() == GOODWILL
                if is_same_amount and (item := f"refund-{number}") in self.shop.items(order_id):
                    self._execute(c.DecideRefund(order_id, item=item, earlier_refunds="ignore"), may_fail=False)
                    self.shop.work()

    def _execute(self, command, *, may_fail=True, **options):
        self.log.append(_describe(command))
        try:
            result = execute_again_if_asked(self.shop.handler, command, actor="staff", **options)
        except CommandRefused as error:
            self.log[-1] += f" -> refused: {error}"
            if error.field == "payment":
                raise ViolationError(f"amount: the model's prices disagree with {self.log[-1]}") from error
            if not may_fail:
                raise ViolationError(f"refused: {self.log[-1]}") from error
            return None
        self.log[-1] += f" -> {result.status}"
        return result

    def _retry(self, command):
        """Run a command, which may crash before or after its commit, and repeat it. Return whether it took effect."""
        key = f"k{len(self.log)}"
        if fault := self.random.choice([BEFORE, AFTER, None]):
            self.shop.store.faults.queued["transaction"] = [fault]
            with suppress(StoreUnavailable):
                self._execute(command, key=key)
            self.log[-1] += f" (crash {fault} the commit)"
            self.shop.store.faults.queued.clear()
            self.work()
        result = self.do(command, key=key)
        return result is not None and result.status != "no_change"

    # --- payments ---

    def _pay(self, purchase, document):
        """Choose how the customer pays, and add that to the order."""
        purchase.way = "token" if self.tokens_only else self._choose(self.shop.provider.ways)
        self.effects[f"pay: {purchase.way}"] += 1
        total = document["total"]
        if purchase.way == "elsewhere":
            purchase.paid_elsewhere = total
            document["settled"] = [{"by": "Marketplace", "amount": total}]
            if self.money_random.random() < 0.4:
                self.effects["pay: by invoice"] += 1
                purchase.unrecorded = total
                document["settled"] = [{"by": "Invoice", "amount": total, "paid_later": True}]
            del document["payment"]
            return
        if not self.tokens_only and self.random.random() < 0.2:
            self.effects["pay: partly by gift card"] += 1
            purchase.has_gift_card = True
            purchase.paid_elsewhere = self.random.choice([700, total - 700])
            document["settled"] = [{"by": "Gift card", "amount": purchase.paid_elsewhere}]
        token = self.shop.provider.token(purchase.order_id, purchase.way, total - purchase.paid_elsewhere)
        document["payment"] = {"token": token}

    def _wants_store_credit(self):
        return self.money_random.random() < 0.25

    def _is_captured(self, order_id):
        """Return whether all shipped goods can be refunded. A single capture waits for the last parcel."""
        view = self.shop.view(self.paid_purchase(order_id).order_id)
        shipped = [number for number, parcel in view.fulfillments.items() if parcel.handed_over]
        return all(fulfillment_id(view.order_id, number) in view.payment.captured for number in shipped)

    # --- edits ---

    def _new_line(self, sku):
        quantity = self.random.randint(1, 3 if sku == "cup" else 2)
        return Line(sku, quantity, self.random.choice([1000, 1501, 3000]))

    def _addition(self):
        sku = self.random.choice([*SKUS, *SKUS, "set"])
        return c.NewLine(sku=sku, quantity=self.random.randint(1, 2), amount=self.random.choice([0, 701]))

    def _swap(self, purchase, number, sku, amount):
        return c.Swap(line=number, sku=sku, quantity=self.random.choice([None, 1]), amount=amount)

    def _edit(self, purchase, swap=(), add=(), remove=None):
        """Request an edit, with a second payment if the model's prices call for one."""
        before = self.shop.view(purchase.order_id)
        edit = self._price_edit(purchase, before, swap, add, remove)
        payment = {}
        if edit.due:
            token = self.shop.provider.second_token(purchase.order_id)
            payment = self.random.choice([{"payment": token}, {"paid_by": "Cash"}])
        edit.is_cash = "paid_by" in payment
        if not self._execute(c.EditOrder(purchase.order_id, swap=swap, add=add, remove=remove, **payment)):
            return False
        purchase.request(edit)
        self.require(invariants.of_requested_edit(self.shop.view(purchase.order_id), edit))
        is_disturbed = self._work_with_interference()
        after = self.shop.view(purchase.order_id)
        is_applied = after.order.edits[edit.number - 1].status == "applied"
        is_price_change = not add and [item.sku for item in swap] == [purchase.lines[n].sku for n in edit.removed]
        if not is_disturbed:
            self.require(invariants.of_waiting_payment(before, after, edit))
        if is_applied and is_price_change and not is_disturbed:
            self.require(invariants.of_price_change(before, after))
        return is_applied

    def _price_and_call(self, request, **options):
        """Forward a call of the worker. The model takes only the moment from a payment call, and never its amount."""
        if not isinstance(request, outside.AuthorizePayment | outside.CapturePayment | outside.VoidPayment):
            return self._call_service(request, **options)
        order_id = request.key.partition(":")[0].partition("+")[0]
        if not self.purchases[order_id].is_approval_known():
            return self._call_service(request, **options)
        is_for_edit = ":surcharge-" in request.key
        if is_for_edit and not isinstance(request, outside.VoidPayment):
            operation = "authorize" if isinstance(request, outside.AuthorizePayment) else "capture"
            self.purchases[order_id].price_payment(self.shop.view(order_id), operation)
        elif isinstance(request, outside.AuthorizePayment):
            self.purchases[order_id].authorize(self.shop.view(order_id))
        answer = self._call_service(request, **options)
        if isinstance(answer, outside.PaymentVoided) and not is_for_edit:
            [void] = [row for row in self.shop.ledger("voids") if row["key"] == request.key]
            self.purchases[order_id].approved -= void["amount"]
        return answer

    def _price_edit(self, purchase, view, swaps, additions, remove):
        """Work out an edit's lines and price. Without a new amount, the swapped units keep their price."""
        removed = Counter(remove)
        added = []
        for swap in swaps:
            line = purchase.lines[swap.line]
            kept = purchase.kept(view)[swap.line]
            quantity = swap.quantity or self.unshipped(purchase)[swap.line]
            old_price = line.price(kept) - line.price(kept - quantity)
            added.append(Line(swap.sku, quantity, old_price if swap.amount is None else swap.amount))
            removed[swap.line] += quantity
        added += [Line(line.sku, line.quantity, line.amount) for line in additions]
        first = max(view.order.placed.lines_by_number()) + 1
        edit = Edit(len(view.order.edits) + 1, removed, dict(enumerate(added, first)))
        if purchase.paid or purchase.is_approval_known():
            edit.due = purchase.due_for(view, edit)
            return edit
        with suppress(CommandRefused):  # staff read the amount from the preview, and `money.py` checks the result
            command = c.EditOrder(view.order_id, swap=swaps, add=additions, remove=remove, paid_by="Cash")
            preview = execute_again_if_asked(self.shop.handler, command, actor="staff", dry_run=True)
            edit.due = min(preview.effect.settled.amount, purchase.increase(view, edit))
        return edit

    def _work_with_interference(self):
        """Let people act before the worker starts, or while it waits for a service. Return whether they did."""
        has_acted = False

        def interfere():
            nonlocal has_acted
            has_acted = True
            self.is_worker_paused = True
            for action in self.random.choice(self._interferences()):
                action()
            self.is_worker_paused = False

        calls = [outside.AuthorizePayment, outside.CapturePayment, outside.AssessRisk]
        if call := self.random.choice([*calls, None, None, None]):
            self.shop.world.after_call[call] = interfere
        elif self.random.random() < 0.3:
            interfere()
        self.work()
        self.shop.world.after_call.clear()
        return has_acted

    def _interferences(self):
        """Return the sequences of actions that people may take during an edit."""
        return [[self.leave, self.report], [self.cancel], [self.count], [self.pack]]

    # --- the end of a history ---

    def _empty_the_docks(self):
        for box in [box for box in self.boxes if not box.left]:
            if self.random.random() < 0.3 and not box.at_dock:
                self.unpack(box)
            else:
                self.leave(box)
        for box in [box for box in self.boxes if not box.reported]:
            self.random.choice([self.report, self.scan])(box)
        while self.count_sheets:
            self.enter_count()
        self.require(invariants.after_action(self))
        self.require(invariants.unlisted_stock_errors(self))

    def _finish_orders(self):
        """Follow all advice, and carefully ship what is still wanted. None of that may send goods twice."""
        self.log.append("--- the clerk and careful staff finish all orders ---")
        excess = invariants.excess_goods(self) | invariants.excess_lines(self)
        earlier_boxes = len(self.boxes)
        steps = (self.clerk, self.finish_step, self.release, self.receive_return, self.ship, self._restock)
        for _ in range(100):
            if not any(step() for step in steps):
                break
            self.require(invariants.after_action(self))
        shipped = Counter((box.order_id, sku) for box in self.boxes[earlier_boxes:] for sku in box.goods.elements())
        if more := (invariants.excess_goods(self) - excess) & shipped:  # the clerk can also cancel goods that have left
            raise ViolationError(f"twice: following the advice shipped {dict(more)} too many")
        for box in self.boxes[::2]:
            if not box.is_lost:
                self.carrier.scan(box.tracking, "delivered")
                box.delivered = True
        self.shop.store.clock.advance(POLL_INTERVAL)
        self.work()

    def _restock(self):
        return any(view.order.waits() for view in self.shop.views().values()) and self.receive_delivery(most=12)

    # --- helpers ---

    def _renumber(self, order_id, number, event):
        """Follow an edit that has given the goods in a box other line numbers."""
        if box := self.box_of(order_id, number):
            box.units = event.apply_to(box.units)

    def _add_replacement(self, view):
        placed = view.order.placed
        lines = {line.number: Line(line.sku, line.quantity, 0) for line in ordered_lines(placed.lines, placed.bundles)}
        self.purchases[view.order_id] = Purchase(view.order_id, placed.policy, lines, paid=view.paid_order_id())

    def _to_return(self, purchase):
        """Return the lines of which the customer can send back a unit. Their boxes lacked nothing."""
        view = self.shop.view(purchase.order_id)
        sent = ordered(view, self.sent_units(view.order_id))
        shipped = ordered(view, units_of(view, shipped_units(view)))
        returnable = ordered(view, units_of(view, returnable_units(view)))
        awaited = [item for item in view.returns.by_number.values() if item.status in {"requested", "approved"}]
        at_home = self.with_customer(purchase) - by_sku(units for item in awaited for units in item.opened.units)
        lines = view.placed.lines_by_number()
        refunded = {lines[units.line].bundle or units.line for units in purchase.refunded}
        returnable = [number for number in returnable if number not in refunded]
        complete = [number for number in returnable if number in purchase.lines and sent[number] >= shipped[number]]
        return [number for number in complete if Counter() < purchase.goods({number: 1}) <= at_home]

    def _returning(self, view, item):
        """Return the units that the customer can send for a return. An unpaid box may have lacked recorded units."""
        if not item.is_unbilled():
            return item.outstanding()
        sent = by_line(self.sent_units(view.order_id))
        charged = shipped_units(view) - sum(map(view.returns.claimed, view.fulfillments), Counter())
        back = [other.received() for other in view.returns.by_number.values() if other.is_unbilled()]
        accounted = charged + sum(back, Counter())
        returning = item.outstanding() & (sent - accounted)
        # A unit that was packed under a replaced line can count as its successor, which leaves another one unpaid.
        reported = [box for box in self.boxes if box.reported and box.order_id == view.order_id]
        unpaid = sum((box.goods for box in reported), Counter()) - by_sku(units_of(view, accounted + returning))
        for units in units_of(view, item.outstanding() - returning):
            quantity = min(units.quantity, unpaid[units.sku])
            returning[units.line] += quantity
            unpaid[units.sku] -= quantity
        return +returning

    def _is_in_transit(self, box):
        """Return whether the carrier has a box whose contents are recorded correctly, and are in no return."""
        if not box.reported or box.delivered or box.is_lost:
            return False
        view = self.shop.view(box.order_id)
        parcel = self.parcel(box)
        is_recorded = parcel.handed_over and not parcel.sent and by_line(parcel.units) == by_line(box.units)
        has_return = any(not item.claim for item in view.returns.by_number.values())
        return is_recorded and not has_return and not any(open_checks(view, box.number))

    def _can_stop(self, replacement):
        """Return whether this is a replacement that staff have neither packed nor compensated."""
        is_packed = any(box.order_id == replacement for box in self.boxes)
        return replacement and not is_packed and not self.shop.view(replacement).returns.by_number

    def _choose(self, weights):
        return self.random.choices(list(weights), list(weights.values()))[0]

    def _open_purchase(self):
        purchases = [purchase for purchase in self.purchases.values() if self.unshipped(purchase)]
        return self.random.choice(purchases) if purchases else None

    def _unpacked_parcels(self):
        return [
            (view.order_id, number)
            for view in self.shop.views().values()
            for number, parcel in view.fulfillments.items()
            if parcel.picking and not self.box_of(view.order_id, number)
        ]

    def _report_short_pick(self, box, parcel):
        """Report missing units. That also writes off the unallocated stock, so staff who scan then count the shelf."""
        on_shelf = Counter({sku: self.shelves[box.warehouse, sku] for sku in SKUS})
        missing = Counter()
        for units in parcel.units:
            taken = min(units.quantity, on_shelf[units.sku])
            on_shelf[units.sku] -= taken
            missing[units.line] = units.quantity - taken
        self._overlook_cancelled_boxes(box.warehouse)
        result = self.do(c.ReportShortPick(box.order_id, parcel=box.number, lines=dict(+missing)))
        for sku in sorted({units.sku for units in parcel.units if missing[units.line]}) if self.scans_boxes else ():
            self.recount(box.warehouse, sku)
        return result

    def _overlook_cancelled_boxes(self, warehouse):
        """Orderwright cannot know of a cancelled box that was never scanned, unless the box leaves."""
        for box in self.boxes:
            if not self.scans_boxes and box.warehouse == warehouse and self.parcel(box).stood_down:
                box.at_dock = True

    def _write_down_count(self, shelf):
        """Staff can include the packed parcels only if they have reported all that have left."""
        is_all_reported = all(box.reported for box in self.boxes if box.left)
        packed_included = is_all_reported and self.random.random() < 0.5
        units = self.shelves[shelf] + (self.in_boxes(shelf) if packed_included else 0)
        self.shop.store.clock.advance(timedelta(seconds=1))
        count = c.CountStock(*shelf, units, at=self.shop.store.now(), packed_included=packed_included, confirm=True)
        self.shop.store.clock.advance(timedelta(seconds=1))
        self.count_sheets.append(CountSheet(count, self.unnoticed[shelf], self.recorded(shelf) - self.on_hand(shelf)))
        self.log.append(f"write down {_describe(count)}")
        return True

    def _announce(self, truck):
        self.trucks.append(truck)
        return self._retry(
            c.ExpectStock(truck.warehouse, truck.sku, truck.units, delivery=truck.delivery, date=truck.day)
        )

    def _cancel_delivery(self, truck, *, lost):
        truck.is_written_off = bool(lost)
        return self._retry(c.CancelIncomingStock(truck.warehouse, truck.sku, delivery=truck.delivery, lost=lost))

    def _unload(self, truck, warehouse, units):
        truck.parts += 1
        truck.units = max(0, truck.units - units)
        self.shelves[warehouse, truck.sku] += units
        return self._retry(c.ReceiveStock(warehouse, truck.sku, units, delivery=truck.delivery, part=f"{truck.parts}"))

    def _put(self, warehouse, goods, sign=1):
        for sku, units in goods.items():
            self.shelves[warehouse, sku] += sign * units

    def _shelf(self):
        """Choose a shelf. Those with stock or boxes are more likely."""
        shelves = list(product(WAREHOUSES, SKUS))
        weights = [1 + 2 * bool(self.shelves[shelf]) + 3 * bool(self.in_boxes(shelf)) for shelf in shelves]
        return self.random.choices(shelves, weights)[0]

    def _box(self, condition):
        boxes = [box for box in self.boxes if condition(box)]
        return self.random.choice(boxes) if boxes else None

    def _truck(self, *, is_transfer=False):
        trucks = [truck for truck in self.trucks if truck.units and (truck.origin or not is_transfer)]
        return self.random.choice(trucks) if trucks else None


def _describe(command):
    arguments = ", ".join(
        f"{name}={value}"
        for name, value in vars(command).items()
        if value not in (None, "", ()) and name not in {"address", "notify", "correct"}
    )
    return f"{type(command).__name__}({arguments})"
