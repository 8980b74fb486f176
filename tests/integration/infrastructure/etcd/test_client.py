"""Tests for the etcd client: URL parsing, failover, error mapping, TLS and authentication."""

import json
import socket
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from contextlib import closing
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from typing import Any
from unittest.mock import patch

import pytest

from orderwright.application.back_office.doctor.etcd import check_cluster
from orderwright.application.support.files.secret_files import FileText
from orderwright.domain.errors import Misconfigured, StoreUnavailable
from orderwright.entrypoints.cli.exit_codes import REFUSED, exit_code
from orderwright.infrastructure.etcd import health
from orderwright.infrastructure.etcd.client import Etcd
from orderwright.infrastructure.etcd.connection_settings import Endpoint, EtcdConfig, build_config, parse_url
from orderwright.infrastructure.etcd.json_encoding import absent, put, read, to_base64
from tests.integration.infrastructure.etcd.clients import Connect
from tests.kit.paths import ROOT
from tests.kit.servers.etcd import REQUIRE_ETCD, EtcdCluster, find_etcd
from tests.kit.servers.ports import reserve_port


def test_url_is_parsed_into_endpoints() -> None:
    endpoints, tls = parse_url("etcds://one:2001,two,[::1]:2003/")
    assert tls is True
    assert [str(member) for member in endpoints] == ["one:2001", "two:2379", "[::1]:2003"]


@pytest.mark.parametrize(
    ("url", "problem"),
    [
        ("http://one:2379", "must begin with etcd:// or etcds://"),
        ("etcd://", "must be of the form"),
        ("etcd://one:port", "must be of the form"),
        ("etcd://one:2379/path", "must be of the form"),
        ("etcd://one,,two", "must be of the form"),
        ("etcd://one:2379,one:2379", "lists the same etcd server twice"),
        ("etcd://me:hunter2@one:2379", "must not contain credentials"),
    ],
)
def test_invalid_url_is_rejected_without_leaking_credentials(url: str, problem: str) -> None:
    with pytest.raises(Misconfigured, match=problem) as caught:
        parse_url(url)
    assert "hunter2" not in str(caught.value)


@pytest.mark.parametrize(
    ("given", "problem"),
    [
        ({"url": "etcd://one", "ca": Path("ca.pem")}, "begins with etcds://"),
        ({"url": "etcds://one", "cert": Path("cert.pem")}, "etcd_cert and etcd_key must be set together"),
        ({"url": "etcd://one", "user": "me"}, "etcd_user and etcd_password must be set together"),
    ],
)
def test_inconsistent_settings_are_rejected(given: dict[str, Any], problem: str) -> None:
    with pytest.raises(Misconfigured, match=problem):
        build_config(**given)


def test_unreadable_certificate_fails_at_construction(tmp_path: Path) -> None:
    with pytest.raises(Misconfigured, match=r"cannot be used: No such file.*etcd_ca, etcd_cert and etcd_key"):
        Etcd(build_config("etcds://one", ca=tmp_path / "none.pem"))


def test_etcd_is_not_imported_unless_configured() -> None:
    code = (
        "import sys\nimport orderwright.entrypoints.bootstrap\n"
        "from orderwright.entrypoints.bootstrap.coordination import lease_table, settings_store\n"
        "from orderwright.application.pipeline.settings.startup_settings import Settings\n"
        "from contextlib import ExitStack\n"
        "lease_table(Settings(), 'host=nowhere', ExitStack()); settings_store(Settings(), 'host=nowhere')\n"
        "print([name for name in sys.modules if 'infrastructure.etcd' in name or name == 'urllib3'])"
    )
    result = subprocess.run([sys.executable, "-c", code], cwd=ROOT, capture_output=True, text=True, check=True)
    assert result.stdout.strip() == "[]"


class _Stub(BaseHTTPRequestHandler):
    """A handler that returns the response configured on its server."""

    def do_POST(self) -> None:
        self.rfile.read(int(self.headers["Content-Length"]))
        status, body = self.server.response  # type: ignore[attr-defined]
        self.send_response(status)
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, format: str, *args: object) -> None:  # noqa: A002
        """Suppress request logging."""


@pytest.fixture
def stub() -> Iterator[HTTPServer]:
    with HTTPServer(("127.0.0.1", 0), _Stub) as server:
        threading.Thread(target=server.serve_forever, kwargs={"poll_interval": 0.01}, daemon=True).start()
        yield server
        server.shutdown()


def client_of(*ports: int, deadline_s: float = 0.5) -> Etcd:
    return Etcd(
        EtcdConfig(endpoints=tuple(Endpoint(host="127.0.0.1", port=port) for port in ports)), deadline_s=deadline_s
    )


@pytest.mark.parametrize(
    ("status", "body", "error", "message"),
    [
        (200, b"<html>", StoreUnavailable, "response is not JSON"),
        (200, b"[]", StoreUnavailable, "response is not a JSON object"),
        (404, b"404 page not found", StoreUnavailable, "response is not JSON"),
        (503, b'{"code":14,"message":"etcdserver: no leader"}', StoreUnavailable, "no leader"),
        (
            500,
            b'{"code":2,"message":"etcdserver: mvcc: broken"}',
            StoreUnavailable,
            "rejected the request: etcdserver: mvcc: broken",
        ),
        (
            403,
            b'{"code":7,"message":"etcdserver: permission denied"}',
            Misconfigured,
            "`etcd_user` setting: etcdserver: permission denied",
        ),
        (
            400,
            b'{"code":3,"message":"etcdserver: user name is empty"}',
            Misconfigured,
            "`etcd_user` setting: .*name is empty",
        ),
        (
            401,
            b'{"code":16,"message":"etcdserver: invalid auth token"}',
            StoreUnavailable,
            "rejected a new authentication token",
        ),
    ],
)
def test_error_responses_are_mapped_to_exceptions(
    stub: HTTPServer, status: int, body: bytes, error: type[Exception], message: str
) -> None:
    stub.response = status, body  # type: ignore[attr-defined]
    with closing(client_of(stub.server_port)) as client, pytest.raises(error, match=message):
        client.get("key")


def test_earlier_error_is_reported_in_preference_to_a_timeout(stub: HTTPServer) -> None:
    responses = [(503, b'{"code":14,"message":"etcdserver: no leader"}')]
    silent = threading.Event()

    class RespondsOnce(_Stub):
        def do_POST(self) -> None:
            if responses:
                self.server.response = responses.pop()  # type: ignore[attr-defined]
                super().do_POST()
            else:
                silent.wait(30)

    stub.RequestHandlerClass = RespondsOnce
    try:
        with closing(client_of(stub.server_port)) as client, pytest.raises(StoreUnavailable, match="no leader"):
            client.get("a")
        assert responses == []
    finally:
        silent.set()


def test_unreachable_cluster_error_lists_every_member() -> None:
    first_port, second_port = reserve_port(), reserve_port()
    with closing(client_of(first_port, second_port)) as client, pytest.raises(StoreUnavailable) as caught:
        client.get("key")
    assert str(caught.value).startswith("etcd did not respond within 0.5 s (")
    assert f"127.0.0.1:{first_port}: NewConnectionError" in str(caught.value)
    assert f"127.0.0.1:{second_port}: NewConnectionError" in str(caught.value)


def test_hung_member_costs_only_one_attempt(etcd: EtcdCluster) -> None:
    with socket.create_server(("127.0.0.1", 0)) as silent:
        ports = [silent.getsockname()[1], *(member.port for member in etcd.members)]
        with closing(client_of(*ports, deadline_s=10.0)) as client:
            client._transport._preferred = 0
            started_at = time.monotonic()
            assert client.get("key").entries == []
            assert time.monotonic() - started_at < 5.0
            assert client._transport._preferred == 1, "the hung member should not be tried first again"


def test_omitted_fields_are_parsed_as_zero_or_false(client: Etcd) -> None:
    key = client.key("a")
    assert client.transact([absent(key)], [put(key, b"\0\xff")]).succeeded is True
    second = client.transact([absent(key)], [], [read(key)])
    assert second.succeeded is False
    [entry] = second.entries
    assert (entry.key, entry.value, entry.lease, entry.created, entry.changed) == (
        key,
        b"\0\xff",
        0,
        entry.changed,
        entry.created,
    )
    assert entry.created == second.revision


def test_prefix_query_returns_only_matching_keys(client: Etcd) -> None:
    for name in ("a/1", "a/2", "a/3", "a0", "b"):
        client.transact([], [put(client.key(name), b"")])
    result = client.get_prefix(client.key("a/"))
    assert [entry.key for entry in result.entries] == [client.key("a", str(number)) for number in (1, 2, 3)]
    newest = client.get_prefix(client.key("a/"), limit=1, newest_before=client.key("a/3"))
    assert [entry.key for entry in newest.entries] == [client.key("a/2")]


def test_watch_yields_changes_until_its_member_is_killed(etcd: EtcdCluster, connect: Connect) -> None:
    follower = etcd.followers()[0]
    client, watcher = connect(), connect(url=f"etcd://{follower.address}")
    key = client.key("a")
    before = client.transact([], [put(key, b"")]).revision
    changes = watcher.watch(key, before, silence_s=10.0)
    revision = client.transact([], [put(key, b"")]).revision
    assert next(changes) == revision
    follower.kill()
    assert list(changes) == []


def test_a_watch_from_before_a_compaction_ends_at_once(client: Etcd) -> None:
    key = client.key("a")
    revision = client.transact([], [put(key, b"")]).revision
    newest = client.transact([], [put(key, b"")]).revision
    client._call("/v3/kv/compaction", {"revision": str(newest)})
    assert list(client.watch(key, revision - 1, silence_s=10.0)) == []


@pytest.fixture(scope="module")
def tls_cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[EtcdCluster]:
    """Provide a single-member cluster that requires client certificates."""
    if find_etcd() is None:
        pytest.skip(f"etcd is not installed ({REQUIRE_ETCD}=1 fails elsewhere)")
    cluster = EtcdCluster(tmp_path_factory.mktemp("guarded"), tls=True, size=1)
    try:
        cluster.start()
        yield cluster
    finally:
        cluster.stop()


def tls_client(cluster: EtcdCluster, **changes: Any) -> Etcd:
    cert, key = cluster.client()
    return Etcd(build_config(cluster.url, **{"ca": cluster.ca, "cert": cert, "key": key, **changes}), deadline_s=1.5)


def test_client_with_a_valid_certificate_is_accepted(tls_cluster: EtcdCluster) -> None:
    with closing(tls_client(tls_cluster)) as client:
        assert client.transact([], [put(client.key("a"), b"x")]).succeeded is True


def test_client_without_a_certificate_is_rejected(tls_cluster: EtcdCluster) -> None:
    with closing(tls_client(tls_cluster, cert=None, key=None)) as client, pytest.raises(StoreUnavailable):
        client.get("a")


def test_client_certificate_from_another_ca_is_rejected(tls_cluster: EtcdCluster) -> None:
    assert tls_cluster.certificates is not None
    cert, key = tls_cluster.certificates.untrusted_ca().client("orderwright")
    with closing(tls_client(tls_cluster, cert=cert, key=key)) as client, pytest.raises(StoreUnavailable):
        client.get("a")


def test_untrusted_server_certificate_is_rejected(tls_cluster: EtcdCluster) -> None:
    assert tls_cluster.certificates is not None
    untrusted_ca = tls_cluster.certificates.untrusted_ca().ca
    with (
        closing(tls_client(tls_cluster, ca=untrusted_ca)) as client,
        pytest.raises(Misconfigured, match=r"cannot verify .* against the CA certificate in the `etcd_ca` setting"),
    ):
        client.get("a")


USERS: list[tuple[str, dict[str, Any]]] = [
    ("user/add", {"name": "root", "password": "hunter1"}),
    ("user/grant", {"user": "root", "role": "root"}),
    ("user/add", {"name": "orderwright", "password": "hunter2"}),
    ("role/add", {"name": "ours"}),
    (
        "role/grant",
        {"name": "ours", "perm": {"permType": "READWRITE", "key": to_base64("our/"), "range_end": to_base64("our0")}},
    ),
    (
        "role/grant",
        {
            "name": "ours",
            "perm": {"permType": "READ", "key": to_base64("readable/"), "range_end": to_base64("readable0")},
        },
    ),
    ("user/grant", {"user": "orderwright", "role": "ours"}),
    ("enable", {}),
]


@pytest.fixture
def with_users(tls_cluster: EtcdCluster) -> Iterator[EtcdCluster]:
    for path, body in USERS:
        tls_cluster.request(tls_cluster.members[0], f"/v3/auth/{path}", body)
    yield tls_cluster
    tls_cluster.wipe()


@pytest.mark.parametrize(("prefix", "check", "state"), [("readable", "etcd user", "warn"), ("theirs", "etcd", "fail")])
def test_doctor_fails_only_if_the_user_cannot_read(with_users: EtcdCluster, prefix, check, state) -> None:
    assert with_users.certificates is not None
    cert, key = with_users.certificates.nameless_client()
    login = {"cert": cert, "key": key, "user": "orderwright", "password": "hunter2"}
    status = health.check_cluster(build_config(with_users.url, ca=with_users.ca, prefix=prefix, **login))
    findings = {finding.check: finding for finding in check_cluster(status)}
    finding = findings.pop(check)
    assert (finding.state, "READWRITE" in finding.fix) == (state, True)
    assert "fail" not in {other.state for other in findings.values()}


def test_the_next_login_uses_the_current_password_from_a_file(with_users, tmp_path, monkeypatch) -> None:
    monkeypatch.setattr("orderwright.infrastructure.etcd.transport.LOGIN_RETRY_S", 0.0)
    cert, key = with_users.certificates.nameless_client()
    path = tmp_path / "password"
    path.write_text("revoked")
    login = {"cert": cert, "key": key, "user": "orderwright", "password": FileText.read(path)}
    with closing(tls_client(with_users, prefix="our", **login)) as client:
        with pytest.raises(Misconfigured):
            client.get(client.key("a"))
        path.write_text("hunter2")
        assert not client.get(client.key("a")).entries


def test_authentication_requires_a_password_and_a_certificate_without_common_name(with_users: EtcdCluster) -> None:
    assert with_users.certificates is not None
    cert, key = with_users.certificates.nameless_client()
    options = {"cert": cert, "key": key, "prefix": "our"}
    with closing(tls_client(with_users, **options, user="orderwright", password="hunter2")) as client:
        assert client.transact([], [put(client.key("a"), b"x")]).succeeded is True
        with pytest.raises(Misconfigured, match="permission denied"):
            client.get("theirs/a")
        client._transport._token = "forgotten"
        assert len(client.get(client.key("a")).entries) == 1
    with closing(tls_client(with_users, **options, user="orderwright", password="wrong")) as client:
        with pytest.raises(Misconfigured, match="authentication failed") as caught:
            client.get(client.key("a"))
        assert "wrong" not in str(caught.value)
        assert exit_code(caught.value) == REFUSED
        with patch.object(client._transport, "_send") as send, pytest.raises(StoreUnavailable, match="etcd_password"):
            client.get(client.key("a"))
        assert not send.called, "a rejected password is not sent again at once"
    with (
        closing(tls_client(with_users, **options)) as client,
        pytest.raises(Misconfigured, match="rejected the user in the `etcd_user` setting"),
    ):
        client.get(client.key("a"))
    with (
        closing(tls_client(with_users, prefix="our")) as client,
        pytest.raises(Misconfigured, match="without a common name"),
    ):
        client.get(client.key("a"))


def test_base64_keys_and_values_are_decoded(stub: HTTPServer) -> None:
    body = {"header": {"revision": "7"}, "kvs": [{"key": "YQ==", "value": "Yg=="}]}
    stub.response = 200, json.dumps(body).encode()  # type: ignore[attr-defined]
    with closing(client_of(stub.server_port)) as client:
        result = client.get("a")
    assert (result.revision, result.entries[0].key, result.entries[0].value) == (7, "a", b"b")
