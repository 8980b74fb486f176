"""What the doctor says of orders that nothing moves, and of money that closed orders hold: the truth, and the way out."""

from collections.abc import Iterator

import pytest

from orderwright.application.dead_letters import DeadLetterManager
from orderwright.application.engine.job_queue_repair import audit
from orderwright.application.settings.model import load
from orderwright.entrypoints.bootstrap import Runtime
from orderwright.entrypoints.bootstrap.doctor import health_checks
from tests.application.dead_letters.conftest import ADA, only
from tests.application.dead_letters.test_run_decisions import dead_order
from tests.infrastructure.postgres.projections.read_side import catch_up, execute
from tests.support.shop import PostgresShop, drive


@pytest.fixture
def runtime(database: str) -> Iterator[Runtime]:
    with Runtime(load({"database_url": database}, environment={})[0]) as runtime:
        yield runtime


def troubles(runtime: Runtime) -> list[tuple[str, str, str]]:
    return [(one.state, one.check, one.promise) for one in health_checks(runtime).orders() if one.state != "ok"]


def finish(shop: PostgresShop) -> None:
    """Bring an order to its end."""
    shop.receive("cup")
    shop.receive("pot")
    shop.place("o1")
    shop.wake(shop.worker(), "o1")
    drive(shop, lambda: shop.closed("o1"))


@pytest.mark.parametrize("projected", [True, False])
def test_an_order_whose_dead_letter_was_discarded_is_a_warning_with_the_way_out(
    shop: PostgresShop, review: DeadLetterManager, runtime: Runtime, database: str, *, projected: bool
) -> None:
    dead_order(shop)
    if projected:
        catch_up(database)
    assert troubles(runtime) == []
    review.discard([only(review).id], ADA)
    assert troubles(runtime) == [("warn", "discarded letters", "")]
    [told] = audit(shop.store, shop.policy, runtime.storage.diagnosis().missing)
    assert told.why == (
        "the dead letter of o1/risk/0/1 was discarded: "
        "orderwright dlq restore --all-matching order=o1 --reason ..., or orderwright orders cancel o1"
    )
    assert [one.state for one in health_checks(runtime).audit()] == ["ok"]
    review.restore([only(review, "state=discarded").id], ADA)
    assert troubles(runtime) == []


@pytest.mark.parametrize("projected", [True, False])
def test_an_order_that_lost_its_work_breaks_a_promise(
    shop: PostgresShop, runtime: Runtime, database: str, *, projected: bool
) -> None:
    shop.place("o1", "o2")
    if projected:
        catch_up(database)
    shop.store.sql("DELETE FROM step_runs WHERE order_id = 'o2'")
    [lost] = [one for one in health_checks(runtime).orders() if one.state == "fail"]
    assert (lost.promise, lost.why) == ("P26", "nothing will move o2")


def test_an_order_that_was_closed_since_the_read_model_looked_is_accounted_for(
    shop: PostgresShop, runtime: Runtime, database: str
) -> None:
    shop.place("o1")
    catch_up(database)
    shop.receive("cup")
    shop.receive("pot")
    shop.wake(shop.worker(), "o1")
    drive(shop, lambda: shop.closed("o1"))
    assert troubles(runtime) == []


def test_money_that_a_closed_order_holds_is_found_while_its_authorization_lives(
    shop: PostgresShop, runtime: Runtime, database: str
) -> None:
    finish(shop)
    catch_up(database)
    assert troubles(runtime) == []
    execute(database, "UPDATE order_summary_v1 SET captured = captured - 1")
    assert troubles(runtime) == [("fail", "held money", "P12")]
    execute(
        database,
        "INSERT INTO events (stream, version, type, schema, data, meta) VALUES ('payment-o1', 99, 'VoidFailed', 1, '{}', '{}')",
    )
    assert troubles(runtime) == [("warn", "held money", "P12")]
    execute(
        database,
        'SET session_replication_role = replica; UPDATE events SET data = data || \'{"expires_at": "2020-01-01T00:00:00Z"}\'',
    )
    assert troubles(runtime) == []
