"""Test that `orderwright doctor` reports stuck orders and closed orders with an open payment authorization."""

from collections.abc import Iterator

import pytest

from orderwright.application.pipeline.dead_letters import DeadLetterManager
from orderwright.application.pipeline.engine.job_queue_repair import audit
from orderwright.application.pipeline.settings.loader import load
from orderwright.entrypoints.bootstrap import Runtime
from orderwright.entrypoints.bootstrap.doctor import health_checks
from tests.integration.application.pipeline.dead_letters.manager import ADA, dead_order, find_one
from tests.kit.postgres.projections import catch_up, execute
from tests.kit.shop.pipeline import PostgresPipeline, drive


@pytest.fixture
def runtime(database: str) -> Iterator[Runtime]:
    with Runtime(load({"database_url": database}, environment={})[0]) as runtime:
        yield runtime


def problems(runtime: Runtime) -> list[tuple[str, str, str]]:
    return [
        (finding.state, finding.check, finding.promise)
        for finding in (*health_checks(runtime).data["orders"](), *health_checks(runtime).data["attention"]())
        if finding.state != "ok" and finding.check != "dead letters"
    ]


def finish(shop: PostgresPipeline) -> None:
    """Place an order and process it until it closes."""
    shop.receive("cup")
    shop.receive("pot")
    shop.place("o1")
    shop.wake(shop.worker(), "o1")
    drive(shop, lambda: shop.closed("o1"))


@pytest.mark.parametrize("projected", [True, False])
def test_discarded_dead_letter_is_a_warning_with_a_remedy(
    shop: PostgresPipeline, manager: DeadLetterManager, runtime: Runtime, database: str, *, projected: bool
) -> None:
    dead_order(shop)
    if projected:
        catch_up(database)
    assert problems(runtime) == []
    manager.discard([find_one(manager).id], ADA)
    assert problems(runtime) == [("warn", "discarded dead letters", "")]
    [stuck] = audit(shop.store, shop.policy, runtime.storage.diagnosis().missing)
    assert stuck.why == (
        "the dead letter of o1/risk/0/1 was discarded: "
        "orderwright dlq restore --all-matching order=o1 --reason ..., or orderwright orders cancel o1"
    )
    assert [finding.state for finding in health_checks(runtime).full_scans["missing jobs"]()] == ["ok"]
    manager.restore([find_one(manager, "state=discarded").id], ADA)
    assert problems(runtime) == []


@pytest.mark.parametrize("projected", [True, False])
def test_order_with_a_missing_job_fails_the_check(
    shop: PostgresPipeline, runtime: Runtime, database: str, *, projected: bool
) -> None:
    shop.place("o1", "o2")
    if projected:
        catch_up(database)
    shop.store.sql("DELETE FROM step_runs WHERE order_id = 'o2'")
    [lost] = [finding for finding in health_checks(runtime).data["orders"]() if finding.state == "fail"]
    assert (lost.promise, lost.why) == ("P26", "these orders are stuck because a job is missing from the job queue: o2")


def test_closed_order_is_not_reported_when_the_read_model_lags(
    shop: PostgresPipeline, runtime: Runtime, database: str
) -> None:
    shop.place("o1")
    catch_up(database)
    shop.receive("cup")
    shop.receive("pot")
    shop.wake(shop.worker(), "o1")
    drive(shop, lambda: shop.closed("o1"))
    assert problems(runtime) == []


def test_open_authorization_of_a_closed_order_is_reported_until_it_expires(
    shop: PostgresPipeline, runtime: Runtime, database: str
) -> None:
    finish(shop)
    catch_up(database)
    assert problems(runtime) == []
    execute(database, "UPDATE order_summary_v1 SET captured = captured - 1")
    assert problems(runtime) == [("fail", "open authorizations", "P12")]
    execute(
        database,
        "INSERT INTO events (stream, version, type, schema, data, meta) "
        "VALUES ('payment-o1', 99, 'VoidFailed', 1, '{}', '{}')",
    )
    assert problems(runtime) == [("warn", "open authorizations", "P12")]
    execute(
        database,
        "SET session_replication_role = replica; "
        'UPDATE events SET data = data || \'{"expires_at": "2020-01-01T00:00:00Z"}\'',
    )
    assert problems(runtime) == []
