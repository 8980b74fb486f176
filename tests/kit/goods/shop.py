"""The pipeline of the physical model: three warehouses, a bundle, custom steps and the EasyPost tracker."""

from collections import defaultdict
from datetime import timedelta
from random import Random

from msgspec import structs

from orderwright import StepResult
from orderwright.domain import stock as stocks
from orderwright.domain.fulfillment import UnitsRenumbered
from orderwright.domain.process.core.order_view import OrderView, extend, with_originals
from orderwright.domain.streams import fulfillment_number, is_stock_stream, order_id_of, warehouse_and_sku
from orderwright.infrastructure.gateways.easypost import objects, tracking
from orderwright.models import BundleComponent
from tests.kit.goods.providers import SimulatedGateway, Stripe
from tests.kit.goods.purchase import BUNDLES
from tests.kit.shop.restorable import STRIPE
from tests.kit.shop.shop import STAFF_SHIP, Shop

WAREHOUSES = ("north", "south", "west")
POLL_INTERVAL = timedelta(minutes=10)
PROVIDERS = {"stripe": 3, "stripe with multicapture": 1, "simulator": 1}
STEPS = {"credit": "authorize", "erp": "allocate", "engraving": "dispatch"}


class Carrier:
    """Give the shop's labels EasyPost trackers. A third of the tracking numbers have the scans of an earlier parcel."""

    def __init__(self, shop, seed):
        self.now, self.shipments, self.earlier_outcomes = shop.store.now, {}, Random(seed)
        service = shop.world.services.carrier
        self._buy, service.buy_label, service.track = service.buy_label, self.buy_label, self.track

    def buy_label(self, request):
        label = self._buy(request)
        self.register(label.tracking)
        if outcome := self.earlier_outcomes.choice(["delivered", "return_to_sender", *[None] * 4]):
            self.scan(label.tracking, outcome, age=timedelta(days=120))
        return structs.replace(label, voidable=True)

    def register(self, number):
        postage = objects.PostageLabel(created_at=self.now(), label_url="label")
        self.shipments[number] = objects.Shipment(id="shp", created_at=self.now(), postage_label=postage)
        return number

    def scan(self, number, status, age=timedelta(0)):
        shipment, scan = self.shipments[number], objects.TrackingDetail(status=status, datetime=self.now() - age)
        scans = [*(shipment.tracker.tracking_details if shipment.tracker else ()), scan]
        tracker = objects.Tracker(status=status, tracking_details=scans)
        self.shipments[number] = shipment.model_copy(update={"tracker": tracker})

    def track(self, request):
        schedule = tracking.PollSchedule(interval=POLL_INTERVAL)
        status = tracking.parcel_status(self.shipments[request.tracking], self.now(), schedule)
        return structs.replace(status, poll_after=POLL_INTERVAL)


class GoodsShop(Shop):
    """The model reads the state after every command, so `view` and `stock` fold only the new events."""

    def __init__(self, seed, provider):
        self.has_stripe = provider != "simulator"
        policy = STRIPE if self.has_stripe else STAFF_SHIP
        super().__init__(structs.replace(policy, sender="person", has_custom_steps=True), WAREHOUSES)
        if self.has_stripe:
            self.provider = Stripe(self.stripe, has_multicapture=provider == "stripe with multicapture")
        else:
            self.provider = SimulatedGateway(self)
        random = Random(seed)
        self._position = 0
        self._views = {}
        self.renumberings = []
        self._stock = defaultdict(stocks.Stock)
        recipes = {
            name: [BundleComponent(sku=sku, quantity=quantity, price_weight=1) for sku, quantity in parts.items()]
            for name, parts in BUNDLES.items()
        }
        self.catalog.set(recipes, actor="staff")

        def run_step():
            return StepResult.pending() if random.random() < 0.15 else StepResult.done()

        for name in random.sample(sorted(STEPS), random.randint(1, 2)):
            self.add_step(name, STEPS[name], run_step)

    def view(self, order_id):
        return with_originals(self.views()[order_id], self._views.get)

    def views(self):
        """Return all orders by ID, oldest first."""
        self._catch_up()
        return self._views

    def stock(self, sku="cup", warehouse="north"):
        self._catch_up()
        return self._stock[warehouse, sku]

    def _catch_up(self):
        if self._position == self.store.head():
            return
        for row in self.store.read_all(after=self._position, limit=100_000):
            self._position = row.position
            if is_stock_stream(row.stream):
                shelf = warehouse_and_sku(row.stream)
                self._stock[shelf] = stocks.evolve(self._stock[shelf], row.event)
            elif order_id := order_id_of(row.stream):
                if isinstance(row.event, UnitsRenumbered):
                    self.renumberings.append((order_id, fulfillment_number(row.stream), row.event))
                view = self._views.get(order_id) or OrderView(order_id=order_id)
                self._views[order_id] = extend(view, row.stream, [row.event])
