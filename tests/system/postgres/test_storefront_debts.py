"""After a failover, a running worker moves the storefront's open debts to staff, without an operator's command."""

from contextlib import closing, suppress
from threading import Thread

import pytest

from orderwright import commands as c
from orderwright.application.pipeline.settings.loader import load
from orderwright.domain.errors import StoreUnavailable
from orderwright.domain.process.payments.money_owed import money_owed, needs_review
from orderwright.entrypoints.bootstrap import Runtime, processes
from orderwright.entrypoints.bootstrap.order_intake import intake
from orderwright.infrastructure.gateways.inprocess import InProcessServices
from orderwright.infrastructure.postgres import migrate
from tests.kit.postgres.projections import catch_up, execute
from tests.kit.shop.bundles import CUP, submission
from tests.kit.waiting import await_that

SETTINGS = {"repaid_by": "storefront", "broker_url": "pgmq://", "accept_data_loss": True, "lease_s": 5}


@pytest.fixture
def runtime(pair, tmp_path):
    """Return a runtime whose worker is running."""
    migrate.up(pair.dsn)
    services = InProcessServices()
    settings, _ = load({**SETTINGS, "database_url": pair.dsn, "data_dir": tmp_path})
    with Runtime(settings) as runtime, Runtime(settings) as own, closing(services.simulator.ledger):
        process = processes.step_worker(own, gateways=services.gateways())
        thread = Thread(target=process.run)
        thread.start()
        yield runtime
        process.stop()
        thread.join()


def cancel_paid_order(runtime, order_id):
    """Return once the order has no job left, because a job would request the recovery check itself."""
    order = submission(
        CUP, order_id=order_id, shipping=0, total=1200, payment=None, settled=[{"by": "Card", "amount": 1200}]
    )
    intake(runtime, "broker").accept([order])
    runtime.handler().execute(c.CancelOrder(order_id), actor="test")
    await_that(lambda: not runtime.storage.store().runs())


def payers(runtime, order_id):
    """Return who is told to pay, according to the order's events."""
    with suppress(StoreUnavailable):
        view = runtime.handler().load_view(order_id)
        [item] = money_owed(view)
        told = {"storefront": not needs_review(view), "staff": "Do not pay it yourself" not in item.action}
        return [name for name, is_told in told.items() if is_told]
    return None


def test_staff_repay_the_debts_that_were_open_at_a_failover(pair, runtime):
    cancel_paid_order(runtime, "listed #1")
    catch_up(pair.dsn)
    cancel_paid_order(runtime, "unlisted")  # the needs-attention list lags
    old = ["listed%20%231", "unlisted"]
    assert [payers(runtime, order_id) for order_id in old] == [["storefront"]] * 2
    pair.await_replica()
    pair.cut_replica()
    [item] = money_owed(runtime.handler().load_view("unlisted"))
    runtime.handler().execute(c.SettleMoneyOwed("unlisted", item=item.key, note="card"), actor="test")

    pair.kill_primary()
    pair.promote()

    await_that(lambda: [payers(runtime, order_id) for order_id in old] == [["staff"]] * 2)
    catch_up(pair.dsn)
    listed = execute(pair.dsn, "SELECT action FROM attention_items_v1")
    assert ["may already have repaid" in action for (action,) in listed] == [True, True]
    cancel_paid_order(runtime, "new")
    assert payers(runtime, "new") == ["storefront"]
