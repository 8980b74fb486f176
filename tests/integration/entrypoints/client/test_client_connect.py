"""How `Client.connect` chooses a transport, and how the client reports a wrong target."""

import json
import socket
import socketserver
import ssl
import subprocess
import sys
import threading
from contextlib import closing

import pytest

from orderwright import Client, Misconfigured, PermissionDenied
from orderwright.domain.errors import OutcomeUnknown, Unavailable
from orderwright.infrastructure.embedded.shared_server import embedded_server
from tests.integration.entrypoints.client.forking_program import FORKING_PROGRAM
from tests.kit.corpus import document
from tests.kit.servers.webhook_receiver import WebhookReceiver
from tests.kit.waiting import await_that


def test_the_client_never_creates_a_database(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    with pytest.raises(Misconfigured, match="there is no database"):
        Client.connect()
    assert not list(tmp_path.iterdir())


def test_a_forked_child_does_not_stop_the_embedded_database(tmp_path):
    with embedded_server(tmp_path / ".orderwright"):
        pass
    command = [sys.executable, "-c", FORKING_PROGRAM, json.dumps([{}, document()])]
    subprocess.run(command, cwd=tmp_path, check=True, timeout=100)


def test_a_script_that_never_closes_its_client_exits_quietly_and_the_embedded_database_stops(tmp_path):
    with embedded_server(tmp_path / ".orderwright") as server:
        pass
    program = "import orderwright; client = orderwright.Client.connect(lazy=True); client.list_orders()"
    script = subprocess.run([sys.executable, "-c", program], cwd=tmp_path, capture_output=True, check=True, timeout=100)
    assert b"Traceback" not in script.stderr
    await_that(lambda: not server.status().running)


def test_the_settings_can_select_the_http_api(api, monkeypatch):
    monkeypatch.setenv("ORDERWRIGHT_API_URL", f"{api.url}/api/v1/")
    with pytest.raises(Misconfigured, match="needs a token"):
        Client.connect()
    monkeypatch.setenv("ORDERWRIGHT_API_TOKEN", api.token)
    with Client.connect() as client:
        assert client.list_orders().items == ()
    with pytest.raises(Misconfigured, match="closed"):
        client.list_orders()


def test_a_wrong_url_or_token_does_not_look_like_a_missing_order(api):
    with socket.socket() as not_listening:
        not_listening.bind(("127.0.0.1", 0))
        for url, token, error in [
            (f"{api.url}/shop", api.token, Misconfigured),
            (f"{api.url}/api/v2", api.token, Misconfigured),
            (api.url, "wrong", PermissionDenied),
            (f"http://127.0.0.1:{not_listening.getsockname()[1]}", api.token, Unavailable),
        ]:
            with Client.connect(url, token=token) as client, pytest.raises(error):
                client.get_order("1")


def test_an_untrusted_certificate_is_not_reported_as_an_outage(certificates):
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(*certificates.server("api", hosts=["api.test"]))
    with (
        closing(WebhookReceiver(tls).listen()) as server,
        Client.connect(f"https://127.0.0.1:{server.port}", token="token") as client,
        pytest.raises(Misconfigured, match="SSL_CERT_FILE"),
    ):
        client.get_order("1")


def test_a_lazy_client_reports_a_problem_on_each_call_until_it_is_solved(tmp_path, monkeypatch, database):
    monkeypatch.chdir(tmp_path)
    with Client.connect(lazy=True) as client:
        with pytest.raises(Misconfigured, match="there is no database"):
            client.list_orders()
        monkeypatch.setenv("DATABASE_URL", database)
        assert client.list_orders().items == ()


@pytest.mark.parametrize(("unprinted", "expected"), [(False, 2), (True, 1)])
def test_a_query_whose_response_is_lost_is_repeated_unless_it_selects_unprinted_parcels(unprinted, expected):
    requests = []

    class CloseWithoutResponse(socketserver.BaseRequestHandler):
        def handle(self):
            requests.append(self.request.recv(65_536))

    with socketserver.TCPServer(("127.0.0.1", 0), CloseWithoutResponse) as server:
        threading.Thread(target=server.serve_forever, args=[0.01], daemon=True).start()
        url = f"http://127.0.0.1:{server.server_address[1]}"
        with Client.connect(url, token="token") as client, pytest.raises(OutcomeUnknown):
            client.print_labels(pick_list=True, unprinted=unprinted)
        server.shutdown()
    assert len(requests) == expected
