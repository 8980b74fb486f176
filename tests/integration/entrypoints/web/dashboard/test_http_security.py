"""Dashboard security through the real HTTP server: headers, sessions, CSRF and size limits."""

import re
from collections.abc import Iterator
from contextlib import closing
from http.client import HTTPConnection, HTTPMessage
from typing import Any, NamedTuple
from urllib.parse import urlencode

import pytest

from orderwright.application.pipeline.settings.loader import load
from orderwright.application.support.diagnostics.heartbeat_probes import NullHeartbeat
from orderwright.entrypoints.bootstrap import Runtime
from orderwright.entrypoints.web.dashboard.passwords import hash_password
from orderwright.entrypoints.web.dashboard.routes import ROUTES
from orderwright.entrypoints.web.server import MAX_BODY_BYTES, MAX_HEADER_BYTES, Address
from orderwright.entrypoints.web.web_process import build_web_process
from tests.kit.postgres.projections import execute
from tests.kit.web.web_process import Web

PASSWORD = "four plain words here"
SAME_ORIGIN = {"Sec-Fetch-Site": "same-origin"}


class HttpResponse(NamedTuple):
    status: int
    headers: HTTPMessage
    text: str


class SessionClient:
    """An HTTP client identified only by its session cookie."""

    def __init__(self, port: int) -> None:
        self._port = port
        self.cookie = ""

    def request(self, method: str, path: str, form: dict[str, str] | None = None, **headers: str) -> HttpResponse:
        connection = HTTPConnection("127.0.0.1", self._port, timeout=20)
        request_headers = {"Cookie": self.cookie, "Content-Type": "application/x-www-form-urlencoded", **headers}
        try:
            connection.request(method, path, urlencode(form or {}), request_headers)
            response = connection.getresponse()
            return HttpResponse(response.status, response.headers, response.read().decode())
        finally:
            connection.close()

    def sign_in(self, **headers: str) -> str:
        """Sign in and return the Set-Cookie header."""
        response = self.request("POST", "/sign-in", {"name": "ada", "password": PASSWORD}, **(headers or SAME_ORIGIN))
        assert response.status == 303, response.text
        set_cookie = response.headers["Set-Cookie"]
        self.cookie = set_cookie.partition(";")[0]
        return set_cookie


@pytest.fixture
def client(database: str) -> Iterator[SessionClient]:
    """A client for a user with the operate role, not yet signed in."""
    with Runtime(load({"database_url": database, "broker_url": "memory://"})[0]) as runtime:
        runtime.web_users().add("ada", "operate", hash_password(PASSWORD))
        web = Web(build_web_process(runtime, ["dashboard"], Address(), heartbeat=NullHeartbeat()), runtime)
        yield SessionClient(web.port)
        web.stop()


def test_every_response_has_a_restrictive_content_security_policy(client: SessionClient) -> None:
    client.sign_in()
    for method, path, status in (("GET", "/orders", 200), ("GET", "/none", 404), ("POST", "/hold/o1", 403)):
        response = client.request(method, path)
        assert response.status == status
        policy = response.headers["Content-Security-Policy"]
        for rule in ("default-src 'none'", "script-src 'self'", "frame-ancestors 'none'", "form-action 'self'"):
            assert rule in policy
        assert response.headers["X-Frame-Options"] == "DENY"
        assert response.headers["Cache-Control"] == "no-store"
        assert "Server" not in response.headers
    assert not re.search(r"<script(?![^>]*src=)|\son\w+=|style=", client.request("GET", "/orders").text)


def test_session_cookie_is_http_only_and_same_site(client: SessionClient) -> None:
    cookie = client.sign_in()
    assert {"HttpOnly", "SameSite=Strict", "Path=/"} <= set(cookie.split("; "))
    host = f"127.0.0.1:{client._port}"
    secure_cookie = client.sign_in(Origin=f"https://{host}", Host=host)
    assert secure_cookie.startswith("__Host-orderwright=")
    assert "Secure" in secure_cookie.split("; ")


def test_sign_in_rotates_the_session_token(client: SessionClient, database: str) -> None:
    client.sign_in()
    previous = client.cookie
    client.sign_in()
    assert client.cookie != previous
    assert client.request("GET", "/orders").status == 200
    client.cookie = previous
    assert client.request("GET", "/orders").status == 401
    token = previous.partition("=")[2].encode()
    assert execute(database, "SELECT count(*) FROM web_sessions WHERE position(%s::bytea IN token) > 0", token) == [
        (0,)
    ]


@pytest.mark.parametrize(
    ("column", "age", "status"), [("seen_at", 29, 200), ("seen_at", 31, 401), ("began_at", 721, 401)]
)
def test_session_expires_when_idle_or_too_old(
    client: SessionClient, database: str, column: str, age: int, status: int
) -> None:
    client.sign_in()
    execute(database, f"UPDATE web_sessions SET {column} = {column} - interval '{age} min'")
    assert client.request("GET", "/orders").status == status


def test_auto_refresh_does_not_extend_the_session(client: SessionClient, database: str) -> None:
    is_idle = "SELECT seen_at < clock_timestamp() - interval '10 min' FROM web_sessions"
    client.sign_in()
    execute(database, "UPDATE web_sessions SET seen_at = seen_at - interval '20 min'")
    assert client.request("GET", "/pipeline", **{"X-Refresh": "1"}).status == 200
    assert execute(database, is_idle) == [(True,)]
    assert client.request("GET", "/pipeline").status == 200
    assert execute(database, is_idle) == [(False,)]


def test_post_routes_reject_get_and_cross_site_requests(client: SessionClient) -> None:
    client.sign_in()
    for route in ROUTES:
        if route.method == "POST":
            path = re.sub("<int:[a-z_]+>", "1", route.path.replace("<key:order_id>", "o1"))
            assert client.request("POST", path, **{"Sec-Fetch-Site": "cross-site"}).status == 403, path
            assert client.request("POST", path, Origin="http://evil.example").status == 403, path
            if route.form is None:  # otherwise GET shows the form
                assert client.request("GET", path).status == 405, path


def test_oversized_requests_are_rejected(client: SessionClient) -> None:
    client.sign_in()
    with closing(HTTPConnection("127.0.0.1", client._port, timeout=20)) as connection:
        connection.putrequest("POST", "/find")
        connection.putheader("Content-Length", str(MAX_BODY_BYTES + 1))
        connection.endheaders()  # rejected before the body is sent
        assert connection.getresponse().status == 413
    assert client.request("GET", "/orders", **{"X-More": "x" * MAX_HEADER_BYTES}).status == 431
    assert client.request("POST", "/find", {str(number): "" for number in range(100_000)}, **SAME_ORIGIN).status in {
        409,
        413,
    }
    assert client.request("GET", "/orders").status == 200


def test_unexpected_error_shows_only_a_log_reference(client: SessionClient, monkeypatch: pytest.MonkeyPatch) -> None:
    def fail(*_: Any, **__: Any) -> None:
        raise RuntimeError("secret words")

    monkeypatch.setattr("orderwright.application.back_office.orders.order_list.OrderListQuery.find", fail)
    client.sign_in()
    response = client.request("GET", "/orders")
    assert response.status == 500
    assert re.search(r"Search the server log for [0-9a-f]{12}", response.text)
    assert "secret words" not in response.text
