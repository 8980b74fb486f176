"""A warehouse service that ships the boxes which a test names, for the in-memory `Shop`."""

from dataclasses import replace

from msgspec import structs

from orderwright.adapters import PickAccepted, PickStatus, PickStoodDown, ShippedBox, Units
from orderwright.domain.process import Policy
from orderwright.domain.process.core.warehouse_selection import WarehouseSetup


class BoxService:
    """Ships for the shop's warehouse `north`. The boxes get the tracking numbers `T1`, `T2` and so on."""

    def __init__(self, shop, *, buys_label=True, policy=None):
        self.shop = shop
        self.requests = []
        self.boxes = {}
        self.status = "picking"
        self.missing = ()
        shop.use(replace(shop.router, warehouse=self, own_warehouses={"north": self}))
        setup = WarehouseSetup(sender="service", own_service=True, buys_label=buys_label)
        shop.policy = policy or Policy()
        shop.restart(warehouse_setups={"north": setup})

    def send(self, *contents, **fields):
        """Let a box leave for each of the `contents`, which are quantities by SKU. Orderwright does not know yet."""
        for quantities in contents:
            name = f"T{sum(map(len, self.boxes.values())) + 1}"
            box = ShippedBox(id=name, units=_units(quantities), tracking=name, carrier="DHL")
            self.boxes[self.requests[-1].key].append(structs.replace(box, **fields))

    def ship(self, *contents, **fields):
        """Send the boxes, and wait for the next poll."""
        self.send(*contents, **fields)
        self.shop.advance(hours=1)

    def lack(self, **quantities):
        self.status, self.missing = "short", _units(quantities)
        self.shop.advance(hours=1)

    def requested(self):
        """Return the quantities by SKU of the latest request."""
        quantities = {}
        for units in self.requests[-1].units:
            quantities[units.sku] = quantities.get(units.sku, 0) + units.quantity
        return quantities

    # --- the adapter ---

    def pick(self, request):
        self.requests.append(request)
        self.boxes[request.key] = []
        self.status, self.missing = "picking", ()
        return PickAccepted(reference=request.key)

    def follow(self, request):
        boxes = tuple(self.boxes[request.reference])
        return PickStatus(status=self.status, at=self.shop.clock.now, boxes=boxes, missing=self.missing)

    def stand_down(self, request):
        return PickStoodDown(reference=request.reference, boxes=tuple(self.boxes[request.reference]))

    def inquire(self, _request):
        return None


def _units(quantities):
    return tuple(Units(line=0, sku=sku, quantity=quantity) for sku, quantity in quantities.items())
