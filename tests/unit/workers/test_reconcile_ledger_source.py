"""Tests that `reconcile` fetches the ledger from the configured payment service, with authentication."""

from contextlib import ExitStack

import pytest

from orderwright.application.pipeline.settings.loader import load
from orderwright.domain.errors import Misconfigured
from orderwright.entrypoints.bootstrap.external_services import Gateway
from tests.kit.servers.closed_port import CLOSED_ADDRESS
from tests.kit.servers.scripted_server import Peer, http_response, scripted_server

EMPTY = b'{"movements": [], "next": null}'


def gateway(**overrides: str) -> Gateway:
    settings, _ = load({"gateway_url": f"http://{CLOSED_ADDRESS}", **overrides}, environment={})
    return Gateway(settings, ExitStack())


def test_payment_service_takes_precedence_over_gateway_url() -> None:
    requests = []

    def script(peer: Peer) -> None:
        requests.append(peer._read())
        peer.send(http_response(EMPTY))

    with scripted_server(script) as server:
        pages = gateway(payment_service=server.url, service_token="a-token-of-ours-123").statement(None)
        assert list(pages) == [[]]
    assert b"GET /payments/movements/start HTTP/1.1" in requests[0]
    assert b"authorization: Bearer a-token-of-ours-123\r\n" in requests[0]


@pytest.mark.parametrize("service", ["stripe", "gift_cards:gateway"])
def test_service_without_ledger_api_is_a_configuration_error(service: str) -> None:
    with pytest.raises(Misconfigured, match=f"payment service `{service}` provides no statement"):
        gateway(payment_service=service).statement(None)
