"""The pages behind the real server: what protects whoever is signed in, and what the server takes at all."""

import re
from collections.abc import Iterator
from contextlib import closing
from http.client import HTTPConnection, HTTPMessage
from typing import Any, NamedTuple
from urllib.parse import urlencode

import pytest

from orderwright.application.settings.model import load
from orderwright.application.support.health import NullHeartbeat
from orderwright.entrypoints.bootstrap import Runtime
from orderwright.entrypoints.bootstrap.web_users import web_users
from orderwright.entrypoints.web.dashboard.passwords import hashed
from orderwright.entrypoints.web.dashboard.routes import ROUTES
from orderwright.entrypoints.web.role import web_role
from orderwright.entrypoints.web.server import LARGEST_BODY, LARGEST_HEAD, Address
from tests.entrypoints.web.conftest import Web
from tests.infrastructure.postgres.projections.read_side import execute

WORDS = "four plain words here"
OURS = {"Sec-Fetch-Site": "same-origin"}


class Answer(NamedTuple):
    status: int
    headers: HTTPMessage
    text: str


class Visitor:
    """A browser with a cookie, and nothing else that would tell who it is."""

    def __init__(self, port: int) -> None:
        self._port = port
        self.cookie = ""

    def ask(self, method: str, path: str, form: dict[str, str] | None = None, **headers: str) -> Answer:
        line = HTTPConnection("127.0.0.1", self._port, timeout=20)
        said = {"Cookie": self.cookie, "Content-Type": "application/x-www-form-urlencoded", **headers}
        try:
            line.request(method, path, urlencode(form or {}), said)
            answer = line.getresponse()
            return Answer(answer.status, answer.headers, answer.read().decode())
        finally:
            line.close()

    def sign_in(self, **headers: str) -> str:
        """Returns the whole cookie."""
        answer = self.ask("POST", "/sign-in", {"name": "ada", "password": WORDS}, **(headers or OURS))
        assert answer.status == 303, answer.text
        given = answer.headers["Set-Cookie"]
        self.cookie = given.partition(";")[0]
        return given


@pytest.fixture
def ada(database: str) -> Iterator[Visitor]:
    """She may operate, and has not signed in yet."""
    with Runtime(load({"database_url": database, "broker_url": "memory://"})[0]) as runtime:
        web_users(runtime).add("ada", "operate", hashed(WORDS))
        web = Web(web_role(runtime, ["pages"], Address(), pulse=NullHeartbeat()), runtime)
        yield Visitor(web.port)
        web.stop()


def test_every_answer_tells_the_browser_to_load_run_and_frame_nothing_of_others(ada: Visitor) -> None:
    ada.sign_in()
    for method, path, status in (("GET", "/orders", 200), ("GET", "/none", 404), ("POST", "/hold/o1", 403)):
        answer = ada.ask(method, path)
        assert answer.status == status
        policy = answer.headers["Content-Security-Policy"]
        for rule in ("default-src 'none'", "script-src 'self'", "frame-ancestors 'none'", "form-action 'self'"):
            assert rule in policy
        assert answer.headers["X-Frame-Options"] == "DENY"
        assert answer.headers["Cache-Control"] == "no-store"
        assert "Server" not in answer.headers
    assert not re.search(r"<script(?![^>]*src=)|\son\w+=|style=", ada.ask("GET", "/orders").text)


def test_a_session_is_a_cookie_that_no_script_reads_and_no_other_page_sends(ada: Visitor) -> None:
    cookie = ada.sign_in()
    assert {"HttpOnly", "SameSite=Strict", "Path=/"} <= set(cookie.split("; "))
    host = f"127.0.0.1:{ada._port}"
    safe = ada.sign_in(Origin=f"https://{host}", Host=host)
    assert safe.startswith("__Host-orderwright=")
    assert "Secure" in safe.split("; ")


def test_a_session_has_a_new_token_each_time_and_the_former_one_ends(ada: Visitor, database: str) -> None:
    ada.sign_in()
    former = ada.cookie
    ada.sign_in()
    assert ada.cookie != former
    assert ada.ask("GET", "/orders").status == 200
    ada.cookie = former
    assert ada.ask("GET", "/orders").status == 401
    token = former.partition("=")[2].encode()
    assert execute(database, "SELECT count(*) FROM web_sessions WHERE position(%s::bytea IN token) > 0", token) == [
        (0,)
    ]


@pytest.mark.parametrize(
    ("column", "age", "status"), [("seen_at", 29, 200), ("seen_at", 31, 401), ("began_at", 721, 401)]
)
def test_a_session_ends_by_itself(ada: Visitor, database: str, column: str, age: int, status: int) -> None:
    ada.sign_in()
    execute(database, f"UPDATE web_sessions SET {column} = {column} - interval '{age} min'")
    assert ada.ask("GET", "/orders").status == status


def test_a_page_that_renews_itself_keeps_nobody_signed_in(ada: Visitor, database: str) -> None:
    seen = "SELECT seen_at < clock_timestamp() - interval '10 min' FROM web_sessions"
    ada.sign_in()
    execute(database, "UPDATE web_sessions SET seen_at = seen_at - interval '20 min'")
    assert ada.ask("GET", "/pipeline", **{"X-Refresh": "1"}).status == 200
    assert execute(database, seen) == [(True,)]
    assert ada.ask("GET", "/pipeline").status == 200
    assert execute(database, seen) == [(False,)]


def test_nothing_is_changed_by_a_link_or_by_the_form_of_another_page(ada: Visitor) -> None:
    ada.sign_in()
    for route in ROUTES:
        if route.method == "POST":
            path = re.sub("<int:[a-z_]+>", "1", route.path.replace("<key:order_id>", "o1"))
            assert ada.ask("POST", path, **{"Sec-Fetch-Site": "cross-site"}).status == 403, path
            assert ada.ask("POST", path, Origin="http://evil.example").status == 403, path
            if path != "/letters":  # where one looks as well
                assert ada.ask("GET", path).status == 405, path


def test_what_is_too_large_is_refused(ada: Visitor) -> None:
    ada.sign_in()
    with closing(HTTPConnection("127.0.0.1", ada._port, timeout=20)) as line:
        line.putrequest("POST", "/find")
        line.putheader("Content-Length", str(LARGEST_BODY + 1))
        line.endheaders()  # it is refused before any of it has come
        assert line.getresponse().status == 413
    assert ada.ask("GET", "/orders", **{"X-More": "x" * LARGEST_HEAD}).status == 431
    assert ada.ask("POST", "/find", {str(number): "" for number in range(100_000)}, **OURS).status in {409, 413}
    assert ada.ask("GET", "/orders").status == 200


def test_an_error_that_nobody_foresaw_is_a_number_in_the_log(ada: Visitor, monkeypatch: pytest.MonkeyPatch) -> None:
    def fail(*_: Any, **__: Any) -> None:
        raise RuntimeError("secret words")

    monkeypatch.setattr("orderwright.application.queries.order_list.OrderListQuery.find", fail)
    ada.sign_in()
    answer = ada.ask("GET", "/orders")
    assert answer.status == 500
    assert re.search(r"The log calls it [0-9a-f]{12}", answer.text)
    assert "secret words" not in answer.text
