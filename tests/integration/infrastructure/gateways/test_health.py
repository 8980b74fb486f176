"""Health checks of HTTP services: reachability, authentication and mode."""

from collections.abc import Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, HTTPServer
from threading import Thread

import pytest

from orderwright.domain.errors import Misconfigured, Transient
from orderwright.infrastructure.gateways.health import health, health_error
from tests.kit.servers.simulator import Simulator

AUTH_HEADERS = {"authorization": "Bearer ours"}


@contextmanager
def service(status: int, body: bytes) -> Iterator[str]:
    """Serve the given response to requests with the valid token, and 401 to all others."""

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            authorized = self.headers["Authorization"] == AUTH_HEADERS["authorization"]
            self.send_response(status if authorized else 401)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

        def log_message(self, *_: object) -> None:
            pass

    with HTTPServer(("127.0.0.1", 0), Handler) as server:
        thread = Thread(target=server.serve_forever, kwargs={"poll_interval": 0.01})
        thread.start()
        try:
            yield f"http://127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()
            thread.join()


def test_simulator_is_healthy_and_in_test_mode(shared_simulator: Simulator) -> None:
    assert health_error(shared_simulator.url) is None
    assert health(shared_simulator.url).mode == "test"


def test_unreachable_service_is_reported() -> None:
    with service(200, b"{}") as url:
        pass
    assert health_error(url) is not None


def test_invalid_url_is_reported() -> None:
    assert health_error("not a url") is not None


@pytest.mark.parametrize(
    ("body", "mode"), [(b'{"mode": "live"}', "live"), (b"ok", None), (b'{"mode": "sandbox"}', None), (b"{}", None)]
)
def test_unrecognized_mode_is_ignored(body: bytes, mode: str | None) -> None:
    with service(200, body) as url:
        assert health(url, headers=AUTH_HEADERS).mode == mode


def test_missing_or_invalid_token_is_reported() -> None:
    with service(200, b"{}") as url:
        with pytest.raises(Misconfigured, match="requires a token"):
            health(url)
        with pytest.raises(Misconfigured, match="rejected the token"):
            health(url, headers={"authorization": "Bearer another"})


def test_unhealthy_service_raises_transient() -> None:
    with service(503, b"") as url, pytest.raises(Transient, match="status 503"):
        health(url, headers=AUTH_HEADERS)
