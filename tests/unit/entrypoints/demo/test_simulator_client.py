"""The demo reaches its simulator on a machine with an HTTP proxy."""

from orderwright.entrypoints.demo.simulator_client import SimulatorClient
from tests.kit.servers.closed_port import CLOSED_ADDRESS
from tests.kit.servers.scripted_server import http_response, respond_with, scripted_server


def test_the_client_ignores_the_proxy(monkeypatch):
    monkeypatch.setenv("http_proxy", f"http://{CLOSED_ADDRESS}")
    monkeypatch.delenv("no_proxy")
    monkeypatch.delenv("NO_PROXY")
    with scripted_server(respond_with(http_response(b'{"captures": 1}'))) as server:
        assert SimulatorClient(server.url).totals() == {"captures": 1}
