"""Dashboard authentication, authorization and security headers."""

from collections.abc import Callable
from typing import Any

import pytest

from orderwright.entrypoints.web.dashboard.roles import Role
from orderwright.entrypoints.web.dashboard.routes import ROUTES
from orderwright.entrypoints.web.dashboard.views import Route
from tests.kit.postgres.projections import catch_up
from tests.kit.shop.pipeline import PostgresPipeline
from tests.kit.web.browser import Browser
from tests.kit.web.users import PASSWORD, add_users, users

SAME_ORIGIN = {"Sec-Fetch-Site": "same-origin"}


@pytest.fixture(autouse=True)
def _keep_logging_config(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("orderwright.application.support.diagnostics.logs.configure", lambda **_: None)


def example_path(route: Route) -> str:
    """Return a concrete path that matches the route."""
    return route.path.replace("<key:order_id>", "o1").replace("<int:dead_letter_id>", "1").replace("<int:number>", "1")


def test_startup_key_grants_local_access_until_a_user_exists(database: str, dashboard: Any, admin: Browser) -> None:
    assert "No users yet" in admin.page("/orders").text
    assert admin.get("/orders", **{"X-Forwarded-For": "10.0.0.9"}).status_code == 401
    assert admin.post("/hold/o1", **SAME_ORIGIN, Origin="https://shop.example").status_code == 401
    add_users(database, Role.LOOK)
    assert admin.get("/orders").status_code == 401
    assert dashboard.startup_path() == "/"


def test_access_without_users_requires_the_startup_key_and_a_local_client(dashboard: Any) -> None:
    """A local reverse proxy may forward remote requests without adding proxy headers."""
    key = dashboard.startup_path()
    for browser in (
        Browser(dashboard),
        Browser(dashboard, address="10.0.0.9"),
        Browser(dashboard, host="evil.example"),
    ):
        assert "Sign in" in browser.page("/orders", 401).text
        assert browser.get("/?key=guessed").status_code == 401
        assert browser.get("/?key=").status_code == 401
    assert Browser(dashboard, address="10.0.0.9").get(key).status_code == 401
    assert Browser(dashboard, host="evil.example").get(key).status_code == 401


def test_every_route_enforces_its_required_role(shop: PostgresPipeline, database: str, dashboard: Any) -> None:
    shop.place("o1")
    catch_up(database)
    add_users(database, *Role)
    for role in Role:
        browser = Browser(dashboard, address="10.0.0.9")
        assert browser.sign_in(role, PASSWORD).status_code == 303
        for route in ROUTES:
            response = browser.get(example_path(route)) if route.method == "GET" else browser.post(example_path(route))
            assert (response.status_code == 403) is not role.includes(route.required_role), (
                role,
                route.path,
                response.text,
            )
            assert response.status_code < 500, (role, route.path, response.text)


def test_look_role_sees_no_personal_data_and_no_actions(shop: PostgresPipeline, database: str, dashboard: Any) -> None:
    shop.place("o1", note="ring twice")
    add_users(database, Role.LOOK, Role.OPERATE)
    viewer, operator = Browser(dashboard), Browser(dashboard)
    viewer.sign_in("look", PASSWORD)
    operator.sign_in("operate", PASSWORD)
    page = viewer.page("/order/o1")
    assert not [link for link in page.links if link.endswith("/o1")]
    assert viewer.get("/orders?reveal=1").status_code == 409
    assert "requires the operate role" in viewer.follow(viewer.post("/search", {"search": "ada@example.com"}))
    assert viewer.get("/order/o1?reveal=1").status_code == 409
    for text in (viewer.get("/order/o1?events=all").text, operator.get("/order/o1?events=all").text):
        assert "Oslo" not in text
        assert "ring twice" not in text
    assert "Oslo" in operator.page("/order/o1?reveal=1").text
    opened = "SELECT who, what FROM web_openings WHERE what NOT LIKE 'user %%'"
    assert shop.store.sql(opened) == [("web:operate", "order o1")]


def test_the_customer_filter_treats_an_email_address_like_the_search(
    shop: PostgresPipeline, database: str, dashboard: Any
) -> None:
    add_users(database, Role.LOOK, Role.OPERATE)
    for role, status in (("look", 409), ("operate", 200)):
        browser = Browser(dashboard)
        browser.sign_in(role, PASSWORD)
        for path in ("/orders", "/orders.csv"):
            assert browser.get(f"{path}?customer=ada@example.com").status_code == status
    logged = shop.store.sql("SELECT who FROM web_openings WHERE what = 'orders by e-mail address'")
    assert logged == [("web:operate",)] * 2


def test_sign_in_attempts_are_rate_limited(database: str, dashboard: Any) -> None:
    add_users(database, Role.LOOK)
    browser = Browser(dashboard, address="10.0.0.9")
    for name in ("look", "nobody"):
        assert "incorrect username or password" in browser.sign_in(name, "guessed it").text
    for _ in range(5):
        response = browser.sign_in("look", "guessed it")
    assert "too many sign-in attempts" in response.text
    assert "too many sign-in attempts" in browser.sign_in("look", PASSWORD).text
    assert Browser(dashboard, address="10.0.0.10").sign_in("look", PASSWORD).status_code == 303


@pytest.mark.parametrize("attempts", [5, 31], ids=["user's limit", "address's limit"])
def test_a_new_password_ends_only_that_users_lockout(database: str, dashboard: Any, attempts: int) -> None:
    add_users(database, Role.LOOK, Role.OPERATE)
    browser = Browser(dashboard, address="10.0.0.9")
    for name in ["operate"] * 5 + ["look"] * attempts:
        browser.sign_in(name, "forgot it")
    assert users(database, "add", "look").exit_code != 0
    assert "too many sign-in attempts" in browser.sign_in("look", PASSWORD).text
    assert users(database, "password", "look").exit_code == 0
    assert "too many sign-in attempts" in browser.sign_in("operate", PASSWORD).text
    assert browser.sign_in("look", PASSWORD).status_code == 303


def test_attempts_before_an_account_existed_do_not_lock_it(database: str, dashboard: Any) -> None:
    browser = Browser(dashboard, address="10.0.0.9")
    for _ in range(5):
        browser.sign_in("look", PASSWORD)
    add_users(database, Role.LOOK)
    assert browser.sign_in("look", PASSWORD).status_code == 303


def test_only_failed_sign_ins_count_against_a_shared_address(
    database: str, dashboard: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("orderwright.entrypoints.web.dashboard.auth.MAX_ATTEMPTS_PER_IP", 2)
    add_users(database, Role.LOOK)
    office = Browser(dashboard, address="10.0.0.9")
    assert "incorrect" in office.sign_in("ada", "mistyped").text
    assert [office.sign_in("look", PASSWORD).status_code for _ in range(2)] == [303, 303]
    assert "incorrect" in office.sign_in("bob", "mistyped").text
    assert "too many sign-in attempts" in office.sign_in("eve", "mistyped").text


def test_rate_limit_uses_the_forwarded_client_address(database: str, dashboard: Any) -> None:
    add_users(database, Role.LOOK)
    browser = Browser(dashboard)
    form = {"name": "look", "password": "guessed it"}
    for _ in range(6):
        response = browser.post("/sign-in", form, **SAME_ORIGIN, **{"X-Forwarded-For": "203.0.113.7"})
    assert "too many sign-in attempts" in response.text
    right = {**form, "password": PASSWORD}
    assert browser.post("/sign-in", right, **SAME_ORIGIN, **{"X-Forwarded-For": "203.0.113.8"}).status_code == 303


def test_session_reflects_role_change_and_ends_on_password_change_or_sign_out(database: str, dashboard: Any) -> None:
    add_users(database, Role.LOOK)
    browser = Browser(dashboard, address="10.0.0.9")
    cookie = browser.sign_in("look", PASSWORD).headers["Set-Cookie"]
    assert "HttpOnly" in cookie
    assert "SameSite=Strict" in cookie
    assert browser.get("/orders").status_code == 200
    assert users(database, "role", "look", "operate").exit_code == 0
    assert "look (operate)" in browser.page("/orders").text
    assert users(database, "password", "look", password="five other plain words").exit_code == 0
    assert browser.get("/orders").status_code == 401
    assert browser.sign_in("look", "five other plain words").status_code == 303
    assert browser.post("/sign-out").status_code == 303
    assert browser.get("/orders").status_code == 401
    assert users(database, "remove", "look").exit_code == 0
    assert users(database, "remove", "look").exit_code == 3
    assert users(database, "add", "ada", password="short").exit_code == 3


def test_sign_in_redirects_only_to_local_pages(database: str, dashboard: Any) -> None:
    add_users(database, Role.LOOK)
    browser = Browser(dashboard, address="10.0.0.9")
    page = browser.page("/orders?stage=held", 401)
    assert page.forms[0][1]["next"] == "/orders?stage=held"
    for next_path, location in (
        ("/orders?stage=held", "/orders?stage=held"),
        ("//evil.example/", "/attention"),
        ("x:y", "/attention"),
    ):
        response = browser.post("/sign-in", {"name": "look", "password": PASSWORD, "next": next_path})
        assert response.headers["Location"] == location


@pytest.mark.parametrize(
    "headers",
    [
        {"Sec-Fetch-Site": "cross-site"},
        {"Sec-Fetch-Site": "same-site"},
        {"Origin": "http://evil.example"},
        {"Origin": "null"},
        {"Accept": "text/html"},
    ],
)
def test_cross_site_posts_are_rejected(shop: PostgresPipeline, admin: Browser, headers: dict[str, str]) -> None:
    shop.place("o1")
    form = {"id": "0" * 32, "reason": "OTHER"}
    assert admin.post("/hold/o1", form, **headers).status_code == 403
    assert shop.event_types("o1") == ["OrderPlaced"]
    assert admin.post("/hold/o1", form, Origin="http://127.0.0.1:8080").status_code == 303


def test_user_header_is_trusted_only_from_the_configured_proxy(
    database: str, make_dashboard: Callable[..., Any]
) -> None:
    assert users(database, "add", "ada@shop.example", "--role", "operate", "--no-password").exit_code == 0
    dashboard = make_dashboard(web_user_header="X-Remote-User", web_proxy="10.1.0.0/16")
    user_header = {"X-Remote-User": "ada@shop.example"}
    assert "ada@shop.example (operate)" in Browser(dashboard, address="10.1.2.3").get("/orders", **user_header).text
    assert Browser(dashboard, address="10.2.0.1").get("/orders", **user_header).status_code == 401
    assert Browser(dashboard, address="10.1.2.3").get("/orders", **{"X-Remote-User": "eve"}).status_code == 409
    assert Browser(dashboard).get("/orders").status_code == 401


def test_responses_carry_security_headers(admin: Browser) -> None:
    for path in ("/orders", "/none", "/static/dashboard.css"):
        headers = admin.get(path).headers
        policy = headers["Content-Security-Policy"]
        assert "default-src 'none'" in policy
        assert "unsafe" not in policy
        assert headers["X-Content-Type-Options"] == "nosniff"
        assert headers["Cache-Control"] == ("no-cache" if "static" in path else "no-store")
