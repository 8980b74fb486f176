"""Follow the upgrade step for orders that release 0.5.0 left without a job after it refused their edit."""

import pytest

from tests.kit.docs.page import run
from tests.kit.postgres.backups import count_events
from tests.kit.program import Program, order_line
from tests.kit.waiting import await_that
from tests.system.upgrade.releases import RELEASE_0_5_0, await_event, checkout_release

pytestmark = pytest.mark.night

LOST_REPLY = {"drop_after": 1.0}


def stop_order(old, simulator, number):
    """Lose an edit's stock during its authorization, and then lose the reply to the void."""
    order = f"A-{number}"
    run(old, f"stock receive MAIN VASE 1 --delivery V-{number}")
    assert old.call("submit", "-", stdin=order_line(number)).code == 0
    await_event(old, "Authorized", f"payment-{order}")
    simulator.behave(faults_of={"authorize": LOST_REPLY, "inquire": LOST_REPLY})
    run(old, f"orders edit {order} --swap 1:VASE:25.00 --payment tok_2")
    await_that(lambda: count_events(old.environment["DATABASE_URL"], "AuthorizationStarted") == 2 * number, within_s=60)
    run(old, "stock adjust MAIN VASE -1 --reason broken")
    simulator.behave(faults_of={"void": LOST_REPLY})
    await_event(old, "Voided", f"payment-{order}")


def test_rebuilding_the_jobs_resumes_the_stopped_orders_that_are_not_held(empty_database, simulator, tmp_path):
    environment = {"DATABASE_URL": empty_database, "ORDERWRIGHT_GATEWAY_URL": simulator.url}
    old = checkout_release(RELEASE_0_5_0, tmp_path / "old", environment)
    new = Program(tmp_path, environment)
    run(old, "migrate up")
    run(old, "stock receive MAIN TEA 2 --delivery D-1")
    run(old, "settings set paused=allocate --reason test")
    with old.running("worker") as worker:
        stop_order(old, simulator, 1)
        stop_order(old, simulator, 2)
        worker.stop()
    run(old, "settings unset paused --reason test")

    run(new, "migrate up")
    audit = "jobs audit --json"
    assert [row["order_id"] for row in run(new, audit, code=1).json()] == ["A-1", "A-2"]
    with new.running("worker") as worker:
        run(new, "orders hold A-1")
        run(new, "jobs rebuild")
        await_event(new, "OrderClosed", "order-A-2")
        worker.stop()

    assert run(new, audit).json() == []
    assert simulator.summary()["captured"] == {"EUR": 500}
    assert count_events(empty_database, "HandedOver") == 1
