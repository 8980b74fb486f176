"""The HTTP client for outgoing webhooks. Address checks use a fake resolver and cannot open a connection."""

import ssl
from contextlib import closing, suppress
from ipaddress import ip_network
from threading import Event

import pytest
from hypothesis import given
from hypothesis import strategies as st

from orderwright.domain.errors import CommandRefused
from orderwright.infrastructure import outgoing_webhook_client
from orderwright.infrastructure.outgoing_webhook_client import HttpWebhookClient
from tests.kit.servers.webhook_receiver import WebhookReceiver

PUBLIC = "93.184.215.14"
LOOPBACK = [ip_network("127.0.0.1")]


class OfflineClient(HttpWebhookClient):
    """Records the addresses that the real client would connect to."""

    def __init__(self, addresses, url="http://shop.test/", allowed=()):
        super().__init__(url, allowed, resolve=lambda _host: addresses)
        self.attempted = []

    def _connect_to(self, address):
        self.attempted.append(address)
        raise ConnectionRefusedError


@pytest.mark.parametrize(
    "address",
    [
        *("127.0.0.1", "10.0.0.1", "172.16.0.1", "192.168.0.1", "169.254.1.1", "100.64.0.1", "0.0.0.1", "224.0.0.1"),
        *("192.0.0.100", "::1", "::", "fe80::1%eth0", "fd00::1", "fec0::1", "ff0e::1"),
        *("::ffff:10.0.0.1", "::10.0.0.1", "64:ff9b::10.0.0.1", "64:ff9b:1::1", "2002:a00:1::"),
    ],
)
def test_non_public_address_is_rejected(address):
    with pytest.raises(CommandRefused, match="not a public address"):
        OfflineClient([address]).check_address()


def test_every_address_is_checked_for_every_connection():
    addresses = [PUBLIC, f"64:ff9b::{PUBLIC}"]
    client = OfflineClient(addresses, "https://shop.test/")
    client.post(b"{}", {})
    addresses.append("10.0.0.1")
    assert "webhook_allowed_networks" in client.post(b"{}", {}).summary
    assert client.attempted == addresses[:2]


def test_plain_http_is_limited_to_allowed_networks():
    allowed = [ip_network("10.1.0.0/16")]
    OfflineClient(["10.1.2.3"], allowed=allowed).check_address()
    with pytest.raises(CommandRefused, match="must use https"):
        OfflineClient([PUBLIC], allowed=allowed).check_address()


@pytest.mark.parametrize(
    "url", ["", "shop.test", "ftp://shop.test", "http://", "http://a:b@shop.test", "http://a.test/\n", "http://a..test"]
)
def test_invalid_url_is_rejected(url):
    with pytest.raises(CommandRefused):
        OfflineClient([], url)


@given(st.text() | st.text("ab.:/[]@%?#1é"))
def test_any_url_is_parsed_or_rejected(text):
    with suppress(CommandRefused):
        assert not OfflineClient([PUBLIC], f"http://{text}").post(b"", {}).sent


@pytest.fixture
def receiver():
    with closing(WebhookReceiver().listen()) as receiver:
        yield receiver


@pytest.fixture
def client(receiver):
    with closing(HttpWebhookClient(receiver.url, LOOPBACK)) as client:
        yield client


@pytest.mark.parametrize(("header", "delay_s"), [("2.0", 2), ("Fri Dec 31 23:59:59 2100", 86_400), ("soon", None)])
def test_the_response_has_the_requested_delay(receiver, client, header, delay_s):
    receiver.respond, receiver.headers = lambda _: 429, {"Retry-After": header}
    assert client.post(b"{}", {}).retry_after_s == delay_s


def test_redirect_is_a_failure(receiver, client):
    receiver.respond, receiver.headers = lambda _: 307, {"Location": receiver.url, "Retry-After": "soon"}
    assert not client.post(b"{}", {}).ok
    assert len(receiver.requests) == 1


@pytest.mark.parametrize(("size", "headers"), [(0, {}), (2, {}), (200_000, {}), (2, {"Connection": "close"})])
def test_response_body_does_not_affect_the_next_request(receiver, client, size, headers):
    receiver.body, receiver.headers = b"x" * size, headers
    assert [client.post(b"{}", {}).status for _ in range(3)] == [200] * 3


def test_request_times_out(receiver, client, monkeypatch):
    monkeypatch.setattr(outgoing_webhook_client, "TIMEOUT_S", 0.05)
    done = Event()
    receiver.respond = lambda _: done.wait(30) and 200
    assert client.post(b"{}", {}).summary == "no response: timed out"
    done.set()


@pytest.mark.parametrize(("host", "result"), [("shop.test", "HTTP 200"), ("other.test", "Hostname mismatch")])
def test_certificate_must_match_the_host_name(certificates, monkeypatch, host, result):
    monkeypatch.setenv("SSL_CERT_FILE", str(certificates.ca))
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(*certificates.server("shop", hosts=["shop.test"]))
    with (
        closing(WebhookReceiver(tls).listen()) as receiver,
        closing(HttpWebhookClient(f"https://{host}:{receiver.port}", LOOPBACK, lambda _: ["127.0.0.1"])) as client,
    ):
        assert result in client.post(b"{}", {}).summary
        assert all(headers["Host"] == f"{host}:{receiver.port}" for _, headers in receiver.requests)
