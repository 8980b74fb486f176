"""Who comes in, what he may do there, and what every answer says to his browser."""

from collections.abc import Callable
from typing import Any

import pytest
from typer.testing import CliRunner, Result

from orderwright.entrypoints.cli.registry import app
from orderwright.entrypoints.web.dashboard.roles import Role
from orderwright.entrypoints.web.dashboard.routes import ROUTES, Route
from tests.entrypoints.web.dashboard.browser import Browser
from tests.support.shop import PostgresShop

WORDS = "four plain words here"
OURS = {"Sec-Fetch-Site": "same-origin"}


@pytest.fixture(autouse=True)
def _own_logging(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("orderwright.application.support.logs.configure", lambda **_: None)


def users(database: str, *arguments: str, said: str = WORDS) -> Result:
    environment = {"DATABASE_URL": database, "ORDERWRIGHT_LOG_LEVEL": "error"}
    return CliRunner().invoke(app, ["users", *arguments], input=f"{said}\n", env=environment)


def add(database: str, *roles: Role) -> None:
    """A user for each, called by his role."""
    for role in roles:
        assert users(database, "add", role.value, "--role", role.value).exit_code == 0


def address(route: Route) -> str:
    """One that the route answers."""
    return route.path.replace("<key:order_id>", "o1").replace("<int:letter_id>", "1").replace("<int:number>", "1")


def test_without_users_whoever_started_the_pages_comes_in_and_is_told(database: str, pages: Any, here: Browser) -> None:
    assert "there are no users yet" in here.page("/orders").text
    assert here.get("/orders", **{"X-Forwarded-For": "10.0.0.9"}).status_code == 401
    assert here.post("/hold/o1", **OURS, Origin="https://shop.example").status_code == 401
    add(database, Role.LOOK)
    assert here.get("/orders").status_code == 401
    assert pages.first_path() == "/"


def test_without_users_and_the_printed_key_nobody_comes_in(pages: Any) -> None:
    """A web server on this machine may pass on strangers, and not say so."""
    key = pages.first_path()
    for browser in (Browser(pages), Browser(pages, address="10.0.0.9"), Browser(pages, host="evil.example")):
        assert "Sign in" in browser.page("/orders", 401).text
        assert browser.get("/?key=guessed").status_code == 401
        assert browser.get("/?key=").status_code == 401
    assert Browser(pages, address="10.0.0.9").get(key).status_code == 401
    assert Browser(pages, host="evil.example").get(key).status_code == 401


def test_each_role_comes_where_it_may_and_nowhere_else(shop: PostgresShop, database: str, pages: Any) -> None:
    shop.place("o1")
    add(database, *Role)
    for role in Role:
        browser = Browser(pages, address="10.0.0.9")
        assert browser.sign_in(role, WORDS).status_code == 303
        for route in ROUTES:
            answer = browser.get(address(route)) if route.method == "GET" else browser.post(address(route))
            assert (answer.status_code == 403) is not role.may(route.needs), (role, route.path, answer.text)
            assert answer.status_code < 500, (role, route.path, answer.text)


def test_whoever_may_only_look_sees_no_people_and_no_button_to_press(
    shop: PostgresShop, database: str, pages: Any
) -> None:
    shop.place("o1", note="ring twice")
    add(database, Role.LOOK, Role.OPERATE)
    looks, operates = Browser(pages), Browser(pages)
    looks.sign_in("look", WORDS)
    operates.sign_in("operate", WORDS)
    seen = looks.page("/order/o1")
    assert seen.disabled == len(seen.forms) - 1  # he may sign out
    assert looks.get("/order/o1?open=1").status_code == 409
    for text in (looks.get("/order/o1").text, operates.get("/order/o1").text):
        assert "Oslo" not in text
        assert "ring twice" not in text
    assert "Oslo" in operates.page("/order/o1?open=1").text
    opened = "SELECT who, what FROM web_openings WHERE what NOT LIKE 'user %%'"
    assert shop.store.sql(opened) == [("web:operate", "order o1")]


def test_nobody_signs_in_by_guessing(database: str, pages: Any) -> None:
    add(database, Role.LOOK)
    browser = Browser(pages, address="10.0.0.9")
    for name in ("look", "nobody"):
        assert "the name or the password is wrong" in browser.sign_in(name, "guessed it").text
    for _ in range(5):
        answer = browser.sign_in("look", "guessed it")
    assert "too many tries" in answer.text
    assert "too many tries" in browser.sign_in("look", WORDS).text
    assert Browser(pages, address="10.0.0.10").sign_in("look", WORDS).status_code == 303


def test_behind_a_proxy_nobody_is_kept_out_for_the_guesses_of_another(database: str, pages: Any) -> None:
    add(database, Role.LOOK)
    browser = Browser(pages)
    form = {"name": "look", "password": "guessed it"}
    for _ in range(6):
        answer = browser.post("/sign-in", form, **OURS, **{"X-Forwarded-For": "203.0.113.7"})
    assert "too many tries" in answer.text
    right = {**form, "password": WORDS}
    assert browser.post("/sign-in", right, **OURS, **{"X-Forwarded-For": "203.0.113.8"}).status_code == 303


def test_sessions_end_with_the_person_who_has_them(database: str, pages: Any) -> None:
    add(database, Role.LOOK)
    browser = Browser(pages, address="10.0.0.9")
    cookie = browser.sign_in("look", WORDS).headers["Set-Cookie"]
    assert "HttpOnly" in cookie
    assert "SameSite=Strict" in cookie
    assert browser.get("/orders").status_code == 200
    assert users(database, "role", "look", "operate").exit_code == 0
    assert "look may operate" in browser.page("/orders").text
    assert users(database, "password", "look", said="five other plain words").exit_code == 0
    assert browser.get("/orders").status_code == 401
    assert browser.sign_in("look", "five other plain words").status_code == 303
    assert browser.post("/sign-out").status_code == 303
    assert browser.get("/orders").status_code == 401
    assert users(database, "remove", "look").exit_code == 0
    assert users(database, "remove", "look").exit_code == 3
    assert users(database, "add", "ada", said="short").exit_code == 3


def test_after_signing_in_he_is_where_he_wanted_to_be_and_nowhere_else(database: str, pages: Any) -> None:
    add(database, Role.LOOK)
    browser = Browser(pages, address="10.0.0.9")
    page = browser.page("/orders?stage=held", 401)
    assert page.forms[0][1]["wanted"] == "/orders?stage=held"
    for wanted, place in (
        ("/orders?stage=held", "/orders?stage=held"),
        ("//evil.example/", "/orders"),
        ("x:y", "/orders"),
    ):
        answer = browser.post("/sign-in", {"name": "look", "password": WORDS, "wanted": wanted})
        assert answer.headers["Location"] == place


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
def test_forms_of_other_pages_change_nothing(shop: PostgresShop, here: Browser, headers: dict[str, str]) -> None:
    shop.place("o1")
    form = {"id": "0" * 32, "reason": "OTHER"}
    assert here.post("/hold/o1", form, **headers).status_code == 403
    assert shop.names("o1") == ["OrderPlaced"]
    assert here.post("/hold/o1", form, Origin="http://127.0.0.1:8080").status_code == 303


def test_a_proxy_says_who_it_is_and_the_table_what_he_may(database: str, make_pages: Callable[..., Any]) -> None:
    assert users(database, "add", "ada@shop.example", "--role", "operate", "--no-password").exit_code == 0
    pages = make_pages(web_user_header="X-Remote-User", web_proxy="10.1.0.0/16")
    named = {"X-Remote-User": "ada@shop.example"}
    assert "ada@shop.example may operate" in Browser(pages, address="10.1.2.3").get("/orders", **named).text
    assert Browser(pages, address="10.2.0.1").get("/orders", **named).status_code == 401
    assert Browser(pages, address="10.1.2.3").get("/orders", **{"X-Remote-User": "eve"}).status_code == 409
    assert Browser(pages).get("/orders").status_code == 401


def test_browsers_are_told_to_trust_nothing_but_our_own_files(here: Browser) -> None:
    for path in ("/orders", "/none", "/static/pages.css"):
        headers = here.get(path).headers
        policy = headers["Content-Security-Policy"]
        assert "default-src 'none'" in policy
        assert "unsafe" not in policy
        assert headers["X-Content-Type-Options"] == "nosniff"
        assert headers["Cache-Control"] == ("no-cache" if "static" in path else "no-store")
