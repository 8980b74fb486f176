"""Test the user-defined rules that put orders on hold and choose warehouses, with a real worker."""

import asyncio
import sys
from types import SimpleNamespace
from unittest.mock import Mock

import pytest
from msgspec.structs import replace

from orderwright import Misconfigured
from orderwright.application.back_office.orders.business_rules import HoldRule, WarehouseRule, check_rule
from orderwright.application.pipeline.feed.envelope import from_recorded
from orderwright.commands import HoldOrder, ReleaseOrder
from orderwright.domain.order import HoldPlaced, HoldReason
from orderwright.domain.outside import AssessRisk, AuthorizePayment
from orderwright.domain.process.attention.hold_descriptions import hold_cause
from orderwright.domain.process.attention.order_problems import order_items
from orderwright.domain.process.core.warehouse_selection import Warehouse
from tests.kit.shop.pipeline import drive


@pytest.fixture
def rules(monkeypatch):
    module = SimpleNamespace(hold=lambda _order: None, rank=lambda _order, warehouses: warehouses)
    monkeypatch.setitem(sys.modules, "rules_under_test", module)
    return module


@pytest.fixture
def worker(shop, rules):
    shop.receive("cup")
    shop.receive("pot")
    policy = replace(
        shop.policy, hold_rule=HoldRule("rules_under_test:hold"), warehouse_rule=WarehouseRule("rules_under_test:rank")
    )
    return shop.worker(policy=policy, warehouses=(Warehouse(id="north"), Warehouse(id="south")))


def test_a_hold_stops_the_order_before_payment_until_it_is_released(shop, rules, worker):
    rules.hold = lambda order: f"Inspect the {order.lines[0].sku}"
    shop.place("o1")
    drive(shop, shop.is_idle, wake_ready_jobs=True)
    assert hold_cause(shop.view("o1"), HoldReason.BUSINESS_RULE) == "Inspect the cup"
    assert not shop.world.requests(AuthorizePayment)
    shop.handler.execute(ReleaseOrder("o1"), actor="operator")
    drive(shop, lambda: shop.closed("o1"), wake_ready_jobs=True)
    assert shop.event_types("o1").count("HoldPlaced") == 1


def test_an_operators_concurrent_hold_does_not_hide_the_rules_reason(shop, rules, worker):
    rules.hold = lambda _order: "Inspect"
    hold = HoldOrder("o1", reason=HoldReason.BUSINESS_RULE)
    shop.world.after_call[AssessRisk] = lambda: shop.handler.execute(hold, actor="operator")
    shop.place("o1")
    drive(shop, lambda: shop.is_idle() and not len(worker.loop.in_flight), wake_ready_jobs=True)
    shop.handler.execute(ReleaseOrder("o1", name="BUSINESS_RULE"), actor="operator")
    drive(shop, shop.is_idle, wake_ready_jobs=True)
    assert hold_cause(shop.view("o1"), HoldReason.BUSINESS_RULE) == "Inspect"


def test_each_reason_of_a_rule_is_a_hold_that_needs_its_own_release(shop, rules, worker):
    rules.hold = lambda _order: ["Send to the ERP", "Inspect", "Inspect"]
    shop.place("o1")
    for remaining in (["Send to the ERP", "Inspect"], ["Inspect"]):
        drive(shop, shop.is_idle, wake_ready_jobs=True)
        assert [hold.rule_reason for hold in shop.view("o1").order.holds.values()] == remaining
        shop.handler.execute(ReleaseOrder("o1", name=next(iter(shop.view("o1").order.holds))), actor="operator")
    drive(shop, lambda: shop.closed("o1"), wake_ready_jobs=True)


def test_a_subscriber_sees_the_rules_reasons_and_releases_only_its_own_hold(shop, rules, worker):
    rules.hold = lambda _order: {"erp": "Send to the ERP", "export": "Check the import rules"}
    shop.place("o1")
    drive(shop, shop.is_idle, wake_ready_jobs=True)
    shop.handler.execute(HoldOrder("o1", name="support", note="The customer called"), actor="operator")
    events = [from_recorded(row).event for row in shop.store.read_orders(["o1"]) if type(row.event) is HoldPlaced]
    assert [(event.name, event.note) for event in events] == [*rules.hold(None).items(), ("support", "[redacted]")]
    shop.handler.execute(ReleaseOrder("o1", name="erp"), actor="erp")
    drive(shop, shop.is_idle, wake_ready_jobs=True)
    assert [(item.problem, item.command) for item in order_items(shop.view("o1"))] == [
        ("On hold (export: business rule): Check the import rules", "orderwright orders release o1 --name export"),
        ("On hold (support: other)", "orderwright orders release o1 --name support"),
    ]
    assert not shop.world.requests(AuthorizePayment)


def test_the_first_warehouse_with_stock_ships_and_an_omitted_one_never_does(shop, rules, worker):
    rules.rank = lambda order, _warehouses: ["south"] if order.order_id == "only" else ["south", "north"]
    shop.place("only", "fallback")
    drive(shop, lambda: shop.closed("fallback") and shop.view("only").order.waits(), wake_ready_jobs=True)
    shop.receive("cup", warehouse="south")
    shop.receive("pot", warehouse="south")
    shop.place("preferred")
    drive(shop, lambda: shop.closed("only", "preferred"), wake_ready_jobs=True)
    shipped_from = [shop.view(name).order.assignments[0].warehouse for name in ("fallback", "only", "preferred")]
    assert shipped_from == ["north", "south", "south"]


@pytest.mark.parametrize(
    ("name", "invalid"),
    [
        ("hold", [True, False, "", "a\0b", "\ud800", "x" * 201, ["a", None], {"ERP": "a"}, {"erp": ""}]),
        ("rank", [None, [], "north", ["west"], [["north"]]]),
    ],
)
def test_a_failing_rule_stops_only_its_order(shop, rules, worker, monkeypatch, name, invalid):
    log = Mock()
    monkeypatch.setattr("orderwright.workers.step_worker.loop.log", log)
    results = {
        f"bad{n}": result
        for n, result in enumerate([*invalid, KeyError("a@example.com"), SystemExit(1), asyncio.CancelledError()])
    }
    default = getattr(rules, name)

    def rule(order, *arguments):
        result = results.get(order.order_id, default(order, *arguments))
        if isinstance(result, BaseException):
            raise result
        return result

    setattr(rules, name, rule)
    shop.place(*results, "good")
    drive(shop, lambda: shop.closed("good") and len(shop.store.dead_letters()) == len(results), wake_ready_jobs=True)
    reasons = [record.reason for record in shop.store.dead_letters()]
    assert all(f"rules_under_test:{name}" in reason for reason in reasons)
    assert any(
        "raised KeyError at test_business_rules.py" in reason and "a@example.com" in reason for reason in reasons
    )
    assert "raised KeyError" in repr(log.mock_calls)
    assert "a@example.com" not in repr(log.mock_calls)
    assert not any(shop.view(order_id).order.assignments for order_id in results)


@pytest.mark.parametrize(
    "path", ["no_such_module:f", "rules_under_test:typo", "rules_under_test:rank", "asyncio:sleep"]
)
def test_an_unusable_rule_is_reported_at_startup(rules, path):
    with pytest.raises(Misconfigured, match=f"hold_rule: .*{path}"):
        check_rule("hold_rule", path)
