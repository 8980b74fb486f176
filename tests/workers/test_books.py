"""`reconcile` asks the service that takes the money, and proves who asks."""

from contextlib import ExitStack

import pytest

from orderwright.application.settings.model import load
from orderwright.domain.errors import Misconfigured
from orderwright.entrypoints.bootstrap.gateway import Gateway
from tests.infrastructure.gateways.hostile import Peer, answer, hostile

EMPTY = b'{"movements": [], "next": null}'


def gateway(**told: str) -> Gateway:
    settings, _ = load({"gateway_url": "http://127.0.0.1:9", **told}, environment={})
    return Gateway(settings, ExitStack())


def test_the_payment_service_is_asked_before_the_gateway_of_the_others() -> None:
    heard = []

    def script(peer: Peer) -> None:
        heard.append(peer._read())
        peer.send(answer(EMPTY))

    with hostile(script) as server:
        pages = gateway(payment_service=server.url, service_token="a-token-of-ours-123").books(None)
        assert list(pages) == [[]]
    assert b"GET /payments/movements/start HTTP/1.1" in heard[0]
    assert b"authorization: Bearer a-token-of-ours-123\r\n" in heard[0]


@pytest.mark.parametrize("service", ["stripe", "gift_cards:gateway"])
def test_who_shows_no_books_is_not_taken_for_a_gateway_without_payments(service: str) -> None:
    with pytest.raises(Misconfigured, match=f"payment_service is {service}, which shows no books"):
        gateway(payment_service=service).books(None)
