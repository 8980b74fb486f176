"""The part of `Shop` for warehouses of different kinds: staff, a logistics provider and a supplier."""

from dataclasses import replace

from orderwright.application.pipeline.settings.loader import load
from orderwright.domain.process.core.warehouse_selection import WarehouseSetup
from orderwright.entrypoints.bootstrap.process_config import policy, warehouses
from orderwright.infrastructure.gateways.inprocess import InProcessServices
from orderwright.infrastructure.simulator.settings import Behavior
from tests.kit.shop.restorable import FOREVER_S

STAFF = {"id": "staff", "service": "manual"}
LOGISTICS = {"id": "logistics", "service": "https://logistics.example"}
SUPPLIER = {
    "id": "supplier",
    "service": "https://supplier.example",
    "buys_labels": True,
    "track_stock": False,
    "skus": ["cup", "pot"],
}
NEVER_MS = 86_400_000_000


class Warehouses:
    """Each external warehouse has its own simulator in `remote`. Its picks take until `finish_picks`."""

    def _connect_warehouses(self):
        behavior = Behavior(inquiry_ttl_s=FOREVER_S, pick_ms=NEVER_MS)
        for seed, name in enumerate(("logistics", "supplier"), 1):
            self.remote[name] = InProcessServices(behavior, seed=seed, clock=self.clock)

    def configure(self, *entries, **values):
        """Restart the worker with these warehouses."""
        settings, _ = load({"warehouses": entries, **values}, environment={})
        self.policy = policy(settings)
        self.warehouses = warehouses(settings)
        own = {item.id: self.remote[item.id].warehouse for item in settings.warehouses if item.has_external_service}
        self.use(replace(self.router, own_warehouses=own))
        self.restart()

    def supply(self, warehouse, *skus):
        """Stop tracking the warehouse's stock, and let it supply these SKUs."""
        setups = {warehouse: WarehouseSetup(sender="person", untracked=True, skus=frozenset(skus))}
        self.restart(warehouse_setups=setups)

    def stock_up(self, warehouse):
        self.receive("cup", 10, warehouse)
        self.receive("pot", 10, warehouse)

    def picks(self, name):
        return [key for (key,) in self.remote[name].simulator.ledger.sql("SELECT key FROM picks")]

    def finish_picks(self, name):
        """Let the service ship its accepted picks."""
        self.remote[name].simulator.ledger.sql("UPDATE picks SET ready_at = at")
        self.advance(minutes=11)

    def parcel_warehouses(self, order_id="o1"):
        """Return the warehouse of each parcel that is not cancelled."""
        return [p.created.warehouse for p in self.view(order_id).fulfillments.values() if not p.stood_down]
