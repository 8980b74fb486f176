"""A rule that fails for one order becomes that order's item, and affects no other rule, order or page."""

import pytest
from msgspec.structs import replace

from orderwright.application.pipeline.projections import order_problems as projection
from orderwright.domain.process.attention import hold_descriptions, order_problems
from orderwright.domain.process.attention.order_problems import failure_item
from orderwright.domain.process.core.attention_item import Action, ActionName, Item, Kind
from orderwright.domain.process.orders import attention as order_rules
from orderwright.domain.values import Money
from orderwright.infrastructure.postgres.projections.comparison import verify
from tests.kit.fixtures.dashboard import make_dashboard  # noqa: F401 - a fixture
from tests.kit.web.browser import Browser

SHOW = Action(ActionName.SHOW_ORDER, "bad")
ITEM = Item(kind=Kind.EDIT, key="edit-1", tag="tag", problem="Problem", action="Advice.", actions=(SHOW,))
PERSONAL = "customer@example.com"


@pytest.fixture(autouse=True)
def _held_orders(operator, monkeypatch):
    monkeypatch.setattr(order_problems, "failure_item", failure_item)  # in other tests, a rule's exception propagates
    for order_id in ("bad", "good"):
        operator.place(order_id)
        operator.run(f"orders hold {order_id} --reason AWAITING_PAYMENT")


def listed(operator):
    return sorted(f"{item.order_id} {item.kind}" for item in operator.items())


def add_item(monkeypatch, item):
    monkeypatch.setattr(order_rules, "failed_email_items", lambda view: [item] if view.order_id == "bad" else [])


def test_an_exception_is_listed_and_shown_until_the_rule_succeeds(operator, monkeypatch, make_dashboard):  # noqa: F811
    def describe(view):
        if view.order_id == "bad":
            raise KeyError(PERSONAL)
        return "declined"

    monkeypatch.setattr(hold_descriptions, "_payment_failure", describe)
    assert listed(operator) == ["bad internal_error", "good hold"]
    assert operator.alerts() == {"holds", "internal errors"}
    assert verify(operator.database, ["attention"], page=2) == []
    dashboard = make_dashboard()
    browser = Browser(dashboard).open_startup_link(dashboard)
    pages = [browser.get(path).text for path in ("/attention", "/order/bad")]
    for text in (*pages, operator.run("attention list").stdout, operator.run("orders show bad").stdout):
        assert "KeyError" in text
        assert PERSONAL not in text
    assert [browser.get(path).status_code for path in ("/today", "/orders")] == [200, 200]

    operator.run("orders release bad --reason AWAITING_PAYMENT")
    assert listed(operator) == ["good hold"]


@pytest.mark.parametrize(
    "changes",
    [
        {"problem": "a\0b"},
        {"tag": "\ud800"},
        {"key": "".join(map(str, range(9_000)))},
        {"amount": Money(amount=2**63, currency="EUR")},
        {"actions": ()},
        {"actions": (SHOW, replace(SHOW, reason="\0"))},
        {"actions": (SHOW, replace(SHOW, number=None))},
        {"action": None},
    ],
)
def test_an_item_that_cannot_be_stored_or_read_back_is_listed_as_a_failure(operator, monkeypatch, changes):
    add_item(monkeypatch, replace(ITEM, **changes))
    assert listed(operator) == ["bad hold", "bad internal_error", "good hold"]


def test_the_first_rule_keeps_a_key_that_two_rules_use(operator, monkeypatch):
    add_item(monkeypatch, replace(ITEM, key="hold-1"))
    assert listed(operator) == ["bad hold", "good hold"]


def test_a_history_that_cannot_be_applied_is_listed_as_a_failure(operator, monkeypatch):
    view_of = projection.view_of
    monkeypatch.setattr(projection, "view_of", lambda order_id, events: {"good": view_of}[order_id](order_id, events))
    assert listed(operator) == ["bad internal_error", "good hold"]
