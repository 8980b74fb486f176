"""A `Shop` that can change its payment gateway and its carrier. Its worker knows the providers without a comparison."""

from orderwright import commands as c
from orderwright.domain.process.core.providers import CARRIER, PAYMENT, CurrentProvider
from orderwright.infrastructure.gateways.inprocess import InProcessServices
from orderwright.infrastructure.gateways.router import GatewayRouter
from orderwright.infrastructure.simulator.settings import Behavior
from tests.kit.shop.shop import STAFF_SHIP, Shop

OLD = 0
NEW = 1


class KnownProviders:
    """A replacement for `ProviderTracker`."""

    def __init__(self):
        self.numbers = {PAYMENT: OLD, CARRIER: OLD}
        self.since = {}

    def for_orders(self, _views):
        return {
            service: CurrentProvider(
                name=f"provider {number}",
                numbers=frozenset({number}),
                others=frozenset({OLD, NEW} - {number}),
                since=self.since.get(service),
            )
            for service, number in self.numbers.items()
        }

    def refresh(self, before_change): ...

    def invalidate(self): ...


class TwoProviderShop(Shop):
    def __init__(self, policy=STAFF_SHIP):
        self.provider_tracker = KnownProviders()
        behavior = Behavior(authorization_ttl_s=30 * 86_400)
        super().__init__(policy, ["north"], behavior=behavior)
        self.providers = (self.world.services, InProcessServices(behavior, seed=1, clock=self.clock))

    def change(self, service, number):
        """Use this provider, and let enough time pass for every open order to notice."""
        self.connect(service, number)
        self.advance(days=1)

    def connect(self, service, number):
        numbers = self.provider_tracker.numbers
        numbers[service] = number
        self.provider_tracker.since[service] = self.store.now()
        old = self.providers[OLD]
        payments = self.providers[numbers[PAYMENT]].payments
        carrier = self.providers[numbers[CARRIER]].carrier
        self.use(GatewayRouter(risk=old.risk, payments=payments, carrier=carrier, mail=old.mail))

    def waits(self):
        return [key for key in self.items() if key.startswith("provider-")]

    def dismiss(self):
        self.do(c.DismissItem("o1", item=self.waits()[0], note="done at the former provider"))
        self.advance(minutes=1)

    def per_provider(self, table, aggregate="total(amount)"):
        """Return a total of this table for the old and the new provider."""
        query = f"SELECT {aggregate} FROM {table}"
        return [value for services in self.providers for (value,) in services.simulator.ledger.sql(query)]
