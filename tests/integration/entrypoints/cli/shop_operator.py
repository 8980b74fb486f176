"""The `operator` fixture, which runs CLI commands on a shop with the example order."""

import shlex

import pytest
from msgspec.structs import replace
from typer.testing import CliRunner

from orderwright.application.pipeline.settings.loader import load
from orderwright.domain.personal import CustomerIdentity, Person
from orderwright.domain.process.core.jobs import Step
from orderwright.entrypoints.bootstrap import Runtime
from orderwright.entrypoints.bootstrap.doctor import health_checks
from orderwright.entrypoints.cli.registry import app
from orderwright.infrastructure.encryption.decrypting_gateway import DecryptingGateway
from orderwright.workers.alerts.scanner import select_alerts
from tests.kit.orders import OSLO, an_order
from tests.kit.postgres.projections import catch_up
from tests.kit.shop.pipeline import drive, order_placed_request


class Operator:
    """Runs commands on a shop whose example order has cups for 10.00, a pot for 30.00 and shipping for 4.99."""

    def __init__(self, shop, database, runtime):
        self.shop, self.database, self.runtime = shop, database, runtime

    def run(self, line, code=0):
        result = CliRunner().invoke(app, shlex.split(line.removeprefix("orderwright ")))
        assert result.exit_code == code, result.output
        return result

    def items(self):
        catch_up(self.database)
        return self.runtime.queries.attention.page().items

    def alerts(self):
        return set(select_alerts(health_checks(self.runtime).data["attention"]()))

    def place(self, order_id="o1", customer_id="c1", **changes):
        keys = self.runtime.storage.key_store()
        [key] = keys.get_or_create_keys([CustomerIdentity(customer_id=customer_id)])
        person = key.encrypt_person(Person(customer_id=customer_id, ship_to=OSLO))
        placed = replace(an_order(order_id=order_id), customer=person.owner, person=person, **changes)
        self.shop.store.append([order_placed_request(placed, self.shop.store, self.shop.policy)])

    def work(self, *, skip=None):
        shop = self.shop
        keys = self.runtime.storage.key_store()
        keys._cache.keys.clear()
        shop.world._outside = DecryptingGateway(shop.world.services.gateways(), keys)
        worker = shop.worker(steps=set(Step) - {skip})
        drive(
            shop,
            lambda: all(r.state == "dead" or r.key.step is skip for r in shop.store.runs()),
            worker,
            wake_ready_jobs=True,
        )
        catch_up(self.database)


@pytest.fixture
def operator(shop, database, monkeypatch, tmp_path):
    monkeypatch.setenv("DATABASE_URL", database)
    monkeypatch.setenv("ORDERWRIGHT_LOG_LEVEL", "error")
    monkeypatch.setenv("ORDERWRIGHT_DATA_DIR", str(tmp_path))
    monkeypatch.setattr("orderwright.application.pipeline.intake.accept.KEY_TTL_S", 0)
    shop.receive("cup")
    shop.receive("pot")
    with Runtime(load({})[0]) as runtime:
        yield Operator(shop, database, runtime)
