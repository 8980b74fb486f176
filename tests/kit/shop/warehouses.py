"""A pipeline in memory with three warehouses: staff, a logistics provider and a supplier.

Its order `o1` has 3 cups (EUR 10), a pot (EUR 30) and shipping (EUR 4.99).
"""

from dataclasses import replace
from datetime import timedelta

from orderwright.application.settings.startup_settings import load
from orderwright.domain.outside import NotifyCustomer
from orderwright.entrypoints.bootstrap.process_config import policy, warehouses
from orderwright.infrastructure.gateways.inprocess import InProcessServices
from orderwright.infrastructure.simulator.settings import Behavior
from tests.kit.shop.restorable import FOREVER_S, RestorableShop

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


class MixedShop(RestorableShop):
    """Each external warehouse has its own simulator in `remote`. Its picks take until `finish_picks`."""

    def __init__(self, *entries, **settings):
        super().__init__(drop_offs=True, pick_ms=NEVER_MS)
        behavior = Behavior(inquiry_ttl_s=FOREVER_S, pick_ms=NEVER_MS)
        self.remote = {
            name: InProcessServices(behavior, seed=seed, clock=self.clock)
            for seed, name in enumerate(("logistics", "supplier"), 1)
        }
        self.configure(*entries, **settings)

    def configure(self, *entries, **values):
        """Restart the worker with these warehouses."""
        settings, _ = load({"warehouses": entries, **values}, environment={})
        self.policy, self.warehouses = policy(settings), warehouses(settings)
        own = {item.id: self.remote[item.id].warehouse for item in settings.warehouses if item.has_external_service}
        self.use(replace(self.router, own_warehouses=own))
        self._start()

    def stock_up(self, warehouse):
        self.receive("cup", 10, warehouse)
        self.receive("pot", 10, warehouse)

    def picks(self, name):
        return [key for (key,) in self.remote[name].simulator.ledger.sql("SELECT key FROM picks")]

    def finish_picks(self, name):
        """Let the service ship its accepted picks."""
        self.remote[name].simulator.ledger.sql("UPDATE picks SET ready_at = at")
        self.pass_time(minutes=11)

    def pass_time(self, **duration):
        self.clock.advance(timedelta(**duration))
        self.work()

    def parcels(self, order_id="o1"):
        """Return the warehouse of each parcel that is not cancelled."""
        return [p.created.warehouse for p in self.view(order_id).fulfillments.values() if not p.stood_down]

    def emails(self):
        return [(request.template, dict(request.facts)) for request, _ in self.world.requests(NotifyCustomer)]
