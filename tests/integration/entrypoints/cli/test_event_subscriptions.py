"""Test how an operator learns of a blocked or lagging subscription, and moves its checkpoint."""

import psycopg
import pytest

from orderwright import Subscription
from orderwright.entrypoints.bootstrap.doctor import health_checks
from orderwright.workers.alerts.scanner import select_alerts


@pytest.fixture
def subscription(operator):
    """A subscription with two unread holds, each after an event of another type."""
    with Subscription.connect("erp", types=["HoldPlaced"], url=operator.database) as subscription:
        for order_id in ("a", "b"):
            operator.place(order_id)
            operator.run(f"orders hold {order_id}")
            operator.run(f"orders release {order_id}")
        yield subscription


def findings(operator):
    return list(health_checks(operator.runtime).data["subscriptions"]())


def audited(operator):
    return [what for _, _, what in operator.runtime.queries.audit_log.tables.accesses(None, None)]


def test_a_failing_handler_raises_an_alert_whose_advice_skips_only_that_event(operator, subscription):
    with pytest.raises(ZeroDivisionError):
        subscription.catch_up(lambda _: 1 / 0)
    skip = select_alerts(findings(operator))["subscription erp"].fix.split("`")[1].replace("...", "obsolete")

    assert "would skip HoldPlaced of order a" in operator.run(f"{skip} --dry-run").stderr
    assert audited(operator) == []
    operator.run(skip)
    assert "already passed" in operator.run(skip, code=3).stderr

    assert select_alerts(findings(operator)) == {}
    assert audited(operator) == [f"subscription erp: skipped HoldPlaced at position {skip.split()[4]}: obsolete"]
    handled = []
    subscription.catch_up(handled.append)
    assert [envelope.order_id for envelope in handled] == ["b"]


@pytest.mark.parametrize(
    ("is_scheduled", "age", "alerts"),
    [(False, "2 min", {"subscription erp"}), (True, "24 h", set()), (True, "26 h", {"subscription erp"})],
)
def test_a_lagging_subscription_raises_an_alert(operator, subscription, is_scheduled, age, alerts):
    consume = subscription.catch_up if is_scheduled else subscription.run
    consume(lambda _: subscription.stop())
    operator.runtime.open_feed().create_subscription("shop:main", 0)
    with psycopg.connect(operator.database) as connection:
        connection.execute("SET session_replication_role = replica")  # disables the append-only trigger
        connection.execute("UPDATE events SET recorded_at = recorded_at - %s::interval", [age])
    assert set(select_alerts(findings(operator))) == alerts


def test_an_invalid_move_is_refused_with_its_reason(operator, subscription):
    for arguments, code, message in [
        ("skip erp 999999999999999999999", 3, "only its next event"),
        ("skip other 1", 3, "no subscription 'other'"),
        ("rewind shop:main --after 0", 3, "manages subscription"),
        ("rewind erp --after 999", 3, "choose an earlier"),
        ("rewind erp", 2, "either"),
        ("rewind erp --after 0 --since 1h", 2, "either"),
    ]:
        assert message in operator.run(f"subscriptions {arguments} --reason test", code=code).stderr
    assert audited(operator) == []
    assert subscription.catch_up(print) == 2
