"""Dashboard URLs and form fields of earlier releases keep working."""

import pytest

from orderwright.domain import outside
from orderwright.domain.errors import OutcomeUnknown, Poison
from orderwright.entrypoints.web.dashboard.roles import Role
from tests.kit.postgres.projections import catch_up
from tests.kit.shop.dead_letters import create_dead_letters
from tests.kit.web.browser import Browser, ParsedPage
from tests.kit.web.users import PASSWORD, add_users


def test_legacy_urls_show_the_same_pages(shop, database, admin):
    create_dead_letters(shop, outside.AssessRisk, Poison("invalid"), "o1")
    catch_up(database)
    for old, new in {
        "/letters": "/dead-letters",
        "/letter/1?open=1": "/dead-letter/1?reveal=1",
        "/people": "/users",
        "/orders?article=none": "/orders?sku=none",
        "/orders?begins=none": "/orders?id_prefix=none",
        "/static/pages.css": "/static/dashboard.css",
        "/static/pages.js": "/static/dashboard.js",
    }.items():
        assert admin.page(old).text == admin.page(new).text, old


def test_order_ids_are_not_rewritten(shop, admin):
    shop.place("letters")
    assert "Order letters" in admin.page("/order/letters").text


def test_legacy_bulk_form(shop, admin):
    create_dead_letters(shop, outside.AssessRisk, Poison("invalid"), "o1")
    admin.post("/letters", {"verb": "discard", "note": "test order", "count": "1"})
    assert shop.store.sql("SELECT state FROM dead_letters") == [("discarded",)]


def test_legacy_resolve_form(shop, admin):
    create_dead_letters(shop, outside.AuthorizePayment, OutcomeUnknown("timeout"), "o1")
    form = {"happened": "yes", "taken": "on", "reference": "auth_1", "note": "verified"}
    assert "Resolved manually" in admin.follow(admin.post("/conclude/1", form))
    assert shop.store.sql("SELECT data->>'taken' FROM events WHERE type = 'Authorized'") == [("auth_1",)]


@pytest.mark.parametrize("defaults", [{}, {"scope": "all"}])
def test_legacy_partial_cancellation_stays_partial(shop, admin, defaults):
    shop.place("o1")
    admin.post("/cancel/o1", {**defaults, "id": "0" * 32, "reason": "staff", "what": "lines", "line-1": "1"})
    [event] = [row.event for row in shop.store.read_orders(["o1"]) if hasattr(row.event, "units")]
    assert [(units.line, units.quantity) for units in event.units] == [(1, 1)]


@pytest.mark.parametrize(
    ("path", "old", "new", "value"),
    [("/collect/o1", "how", "resolution", "elsewhere"), ("/parcel/1/o1", "fate", "outcome", "lost")],
)
def test_legacy_choice_fields_are_parsed(shop, admin, path, old, new, value):
    shop.place("o1")
    legacy, current, missing = (
        ParsedPage(admin.post(path, {"id": "0" * 32, name: value}).text).text for name in (old, new, "other")
    )
    assert legacy == current != missing


def test_legacy_sign_in_form_and_role_checks(database, dashboard, monkeypatch):
    monkeypatch.setattr("orderwright.application.diagnostics.logs.configure", lambda **_: None)
    add_users(database, Role.LOOK)
    browser = Browser(dashboard)
    assert browser.get("/letters").status_code == 401
    response = browser.post("/sign-in", {"name": "look", "password": PASSWORD, "wanted": "/stock"})
    assert response.headers["Location"] == "/stock"
    assert browser.get("/people").status_code == 403
    assert browser.post("/letters").status_code == 403
