"""HTTP client error handling, tested against a misbehaving server on a real socket.

Each error must show whether the request may have taken effect. Only a complete, valid response counts as a result.
"""

import gc
import json
import socket
import ssl
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager
from datetime import UTC, datetime, timedelta
from typing import Any

import httptools
import pytest

from orderwright.application.support.concurrency.greenlets import GreenletScheduler
from orderwright.domain.errors import (
    LookupNotOffered,
    Misconfigured,
    OutcomeUnknown,
    Poison,
    RateLimited,
    Transient,
    Unavailable,
)
from orderwright.domain.outside import (
    Answer,
    FollowPick,
    PaymentCaptured,
    PaymentDeclined,
    Pending,
    PickParcel,
    Refused,
)
from orderwright.infrastructure.gateways.connection_pool import ConnectionPool
from orderwright.infrastructure.gateways.http import HttpPaymentGateway
from orderwright.infrastructure.postgres.projections.session import garbage_collector_paused
from tests.integration.infrastructure.gateways.broken_responses import (
    CAPTURED,
    CHUNKED,
    ENDLESS,
    MAY_HAVE_ACTED,
    PROBLEM,
)
from tests.kit.contracts.gateways import authorization, capture, pick
from tests.kit.greenlet_future import submit_greenlet
from tests.kit.servers.certificates import Certificates
from tests.kit.servers.closed_port import CLOSED_ADDRESS
from tests.kit.servers.http_gateways import http_gateways
from tests.kit.servers.scripted_server import (
    Peer,
    ScriptedServer,
    http_response,
    in_sequence,
    respond_with,
    scripted_server,
)

REQUEST = capture("auth_1", "o-1:cap:1", 500)


STALLED_RESPONSES = {
    "never responds": in_sequence(Peer.read_request, Peer.freeze),
    "does not even read": in_sequence(Peer.freeze),
    "drips its head": in_sequence(Peer.read_request, lambda peer: peer.drip(b"HTTP/1.1 200 OK\r\nx: ")),
    "drips its body": respond_with(ENDLESS, then=lambda peer: peer.drip(b" ")),
    "freezes in its body": respond_with(http_response(CAPTURED)[:-5], then=Peer.freeze),
}


CALL_MODE = ["thread"]


@pytest.fixture(autouse=True, params=[pytest.param("thread", marks=pytest.mark.night), "greenlet"])
def call_mode(request: pytest.FixtureRequest) -> None:
    """Run every test in both modes that workers use for calls. The other tests of the adapters use threads."""
    CALL_MODE[0] = request.param


def run_call(call: Callable[[], Any]) -> Any:
    """Run the call in the current mode and return its result."""
    if CALL_MODE == ["thread"]:
        return call()
    with closing(GreenletScheduler(pytest.fail)) as scheduler:
        return submit_greenlet(scheduler, call).result(60)


def call(server: ScriptedServer, deadline_s: float = 20.0) -> Answer:
    return call_url(server.url, deadline_s)


def call_url(url: str, deadline_s: float) -> Answer:
    with closing(http_gateways(url, threads=2, deadline_s=deadline_s)) as router:
        return run_call(lambda: router.call(REQUEST, inquire_first=False))


@contextmanager
def gateway(url: str) -> Iterator[HttpPaymentGateway]:
    with closing(ConnectionPool(url, threads=1, deadline_s=20)) as pool:
        yield HttpPaymentGateway(pool)


@pytest.mark.parametrize("how", MAY_HAVE_ACTED)
def test_the_outcome_is_unknown_when_the_service(how: str) -> None:
    with scripted_server(MAY_HAVE_ACTED[how]) as server, pytest.raises(OutcomeUnknown):
        call(server)


@pytest.mark.parametrize("how", STALLED_RESPONSES)
def test_the_deadline_holds_while_the_service(how: str) -> None:
    with scripted_server(STALLED_RESPONSES[how]) as server:
        with pytest.raises(OutcomeUnknown, match=r"within 0\.2 s"):
            call(server, deadline_s=0.2)
        assert not server.closing.is_set()  # only the deadline can have ended the call


def test_decline_is_accepted_with_status_200_or_402() -> None:
    declined = b'{"result": "declined", "code": "insufficient_funds", "hard": false, "new_field": 1}'
    for status in ("402 Payment Required", "200 OK"):
        with (
            scripted_server(respond_with(http_response(declined, status=status))) as server,
            gateway(server.url) as payments,
        ):
            assert payments.authorize(authorization("o-1")) == PaymentDeclined(code="insufficient_funds", hard=False)


def test_valid_rejection_returns_refused() -> None:
    with scripted_server(
        respond_with(http_response(b'{"result": "refused", "code": "no"}', status="402 Payment Required"))
    ) as server:
        assert call(server) == Refused(code="no")


def test_pending_response_is_parsed() -> None:
    pending = {"result": "pending", "reference": "op_1", "after_s": 60, "new_field": 1}
    with scripted_server(respond_with(http_response(json.dumps(pending).encode()))) as server:
        assert call(server) == Pending(reference="op_1", after=timedelta(minutes=1))


TIMESTAMP = "2026-12-21T10:00:00Z"
CUP = {"line": 1, "sku": "CUP", "quantity": 1}


@pytest.mark.parametrize(
    "payload",
    [
        {"result": "accepted"},
        {"result": "accepted", "reference": ""},
        {"result": "shipped", "at": TIMESTAMP},
        {"result": "short"},
        {"result": "short", "missing": []},
        {"result": "short", "missing": CUP},
        {"result": "short", "missing": [{**CUP, "quantity": 0}]},
        {"result": "short", "missing": [{**CUP, "line": "1"}]},
        {"result": "short", "missing": [{"line": 1, "quantity": 1}]},
    ],
)
def test_invalid_pick_response_is_an_unknown_outcome(payload: dict[str, object]) -> None:
    with (
        scripted_server(respond_with(http_response(json.dumps(payload).encode()))) as server,
        pytest.raises(OutcomeUnknown),
    ):
        call_warehouse(server, pick("o-1"))


@pytest.mark.parametrize(
    "payload",
    [
        {"result": "accepted", "reference": "pick_1"},
        {"result": "shipped", "at": "today"},
        {"result": "shipped", "at": "2026-12-21T10:00:00"},
        {"result": "shipped", "at": TIMESTAMP, "tracking": None},
        {"result": "short", "at": TIMESTAMP, "missing": []},
        {"result": "picking"},
    ],
)
def test_invalid_pick_status_is_an_unknown_outcome(payload: dict[str, object]) -> None:
    with (
        scripted_server(respond_with(http_response(json.dumps(payload).encode()))) as server,
        pytest.raises(OutcomeUnknown),
    ):
        call_warehouse(server, FollowPick(reference="pick_1"))


def call_warehouse(server: ScriptedServer, request: PickParcel | FollowPick) -> Answer:
    with closing(http_gateways(server.url, threads=1, deadline_s=20, warehouse_url=server.url)) as router:
        return router.call(request, inquire_first=False)


@pytest.mark.parametrize("after_s", ["60", -1, 1e99, float("nan"), None])
def test_invalid_poll_delay_is_an_unknown_outcome(after_s: object) -> None:
    pending = {"result": "pending", "reference": "op_1", "after_s": after_s}
    with (
        scripted_server(respond_with(http_response(json.dumps(pending).encode()))) as server,
        pytest.raises(OutcomeUnknown),
    ):
        call(server)


@pytest.mark.parametrize("status", ["400 Bad Request", "409 Conflict", "422 Unprocessable Content", "404 Not Found"])
def test_client_error_raises_poison(status: str) -> None:
    with (
        scripted_server(respond_with(http_response(PROBLEM, status=status))) as server,
        pytest.raises(Poison, match="invalid"),
    ):
        call(server)


def test_authentication_failure_is_transient() -> None:
    with (
        scripted_server(respond_with(http_response(PROBLEM, status="401 Unauthorized"))) as server,
        pytest.raises(Transient) as caught,
    ):
        call(server)
    assert type(caught.value) is Transient


@pytest.mark.parametrize("status", ["429 Too Many Requests", "503 Service Unavailable"])
def test_retry_after_header_is_honored(status: str) -> None:
    script = respond_with(http_response(PROBLEM, status=status, more="Retry-After: 120\r\n"))
    with scripted_server(script) as server, pytest.raises(RateLimited) as caught:
        call(server)
    assert caught.value.retry_after_s == 120


@pytest.mark.parametrize(
    ("header", "delay_s"),
    [
        ("2.0", 2),
        ("0.5", 0.5),
        ("9" * 400, 86_400),
        ("Fri, 31 Dec 2100 23:59:59 GMT", 86_400),
        ("Fri Dec 31 23:59:59 2100", 86_400),
        ("Sunday, 06-Nov-94 08:49:37 GMT", 0),
        ("-1", None),
        ("nan", None),
        ("Fri, 31 Dec 99999999999999999999 23:59:59 GMT", None),
    ],
    ids=lambda value: str(value)[:30],
)
def test_retry_after_may_be_a_fraction_or_a_date_and_is_bounded(header, delay_s):
    script = respond_with(http_response(PROBLEM, status="429 Too Many Requests", more=f"retry-after: {header}\r\n"))
    with scripted_server(script) as server, pytest.raises(RateLimited) as caught:
        call(server)
    assert caught.value.retry_after_s == delay_s


def test_a_retry_after_date_without_a_zone_is_utc():
    date = (datetime.now(UTC) + timedelta(hours=1)).ctime()
    script = respond_with(http_response(PROBLEM, status="429 Too Many Requests", more=f"retry-after: {date}\r\n"))
    with scripted_server(script) as server, pytest.raises(RateLimited) as caught:
        call(server)
    assert caught.value.retry_after_s == pytest.approx(3600, abs=60)


def test_429_without_retry_after_is_rate_limited() -> None:
    with scripted_server(respond_with(http_response(PROBLEM, status="429 Too Many Requests"))) as server:
        with pytest.raises(RateLimited) as caught:
            call(server)
        assert caught.value.retry_after_s is None


@pytest.mark.parametrize("status", ["500 Internal Server Error", "502 Bad Gateway", "504 Gateway Timeout"])
def test_server_error_with_retry_after_is_still_an_unknown_outcome(status: str) -> None:
    with scripted_server(respond_with(http_response(PROBLEM, status=status, more="Retry-After: 5\r\n"))) as server:
        with pytest.raises(OutcomeUnknown) as caught:
            call(server)
        assert caught.value.retry_after_s == 5


EARLY_HINTS = b"HTTP/1.1 103 Early Hints\r\nlink: </style.css>; rel=preload\r\nretry-after: 9\r\n\r\n"


@pytest.mark.parametrize(
    "before", [EARLY_HINTS, b"HTTP/1.1 100 Continue\r\n\r\n", b"HTTP/1.1 102 Processing\r\n\r\n" + 3 * EARLY_HINTS]
)
@pytest.mark.parametrize("apart", [False, True])
def test_interim_responses_are_skipped(before: bytes, apart: bool) -> None:
    final = http_response(CAPTURED)
    with scripted_server(respond_with(before, final) if apart else respond_with(before + final)) as server:
        result = call(server)
    assert isinstance(result, PaymentCaptured)
    assert result.reference == "cap_1"


def test_endless_interim_responses_hit_the_header_limit() -> None:
    with (
        scripted_server(respond_with(EARLY_HINTS * 2_000)) as server,
        pytest.raises(OutcomeUnknown, match="response headers exceed"),
    ):
        call(server)


def test_protocol_upgrade_is_rejected() -> None:
    switch = b"HTTP/1.1 101 Switching Protocols\r\nconnection: upgrade\r\nupgrade: h2c\r\n\r\n"
    with scripted_server(respond_with(switch + http_response(CAPTURED))) as server, pytest.raises(OutcomeUnknown):
        call(server)


def test_a_redirect_is_not_followed() -> None:
    with ExitStack() as stack:
        target = stack.enter_context(scripted_server(respond_with(http_response(CAPTURED))))
        script = respond_with(http_response(b"", status="307 Temporary Redirect", more=f"location: {target.url}\r\n"))
        server = stack.enter_context(scripted_server(script))
        with pytest.raises(OutcomeUnknown):
            call(server)
        assert target.connections == 0


def test_generic_404_does_not_mean_that_the_key_is_unknown() -> None:
    for body, kind in ((b"<html>not found</html>", "text/html"), (PROBLEM, "application/json")):
        script = respond_with(http_response(body, status="404 Not Found", kind=kind))
        with scripted_server(script) as server, gateway(server.url) as payments, pytest.raises(OutcomeUnknown):
            payments.inquire(REQUEST)


@pytest.mark.parametrize("status", ["404 Not Found", "405 Method Not Allowed", "501 Not Implemented"])
def test_a_service_without_a_lookup_endpoint_is_recognized(status: str) -> None:
    script = respond_with(http_response(PROBLEM, status=status))
    with scripted_server(script) as server, gateway(server.url) as payments, pytest.raises(LookupNotOffered):
        payments.inquire(REQUEST)


def test_a_lookup_response_without_a_content_type_is_rejected_and_the_error_names_the_header() -> None:
    script = respond_with(b'HTTP/1.1 404 Not Found\r\ncontent-length: 24\r\n\r\n{"error": "unknown_key"}')
    expected = pytest.raises(OutcomeUnknown, match=r"404 with no content type.*Content-Type: application/json")
    with scripted_server(script) as server, gateway(server.url) as payments, expected:
        payments.inquire(REQUEST)


def test_refused_connection_raises_unavailable() -> None:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        port = listener.getsockname()[1]
    with pytest.raises(Unavailable):
        call_url(f"http://127.0.0.1:{port}", 20)


def test_dns_failure_raises_unavailable(monkeypatch: pytest.MonkeyPatch) -> None:
    def unknown_host(*_, **__):
        raise socket.gaierror(socket.EAI_NONAME, "Name or service not known")

    monkeypatch.setattr(socket, "getaddrinfo", unknown_host)
    with pytest.raises(Unavailable):
        call_url("https://gateway.invalid", 20)


def test_connect_timeout_raises_unavailable() -> None:
    with ExitStack() as stack:
        listener = stack.enter_context(socket.create_server(("127.0.0.1", 0), backlog=0))
        for _ in range(4):  # fill the backlog so that the next connection attempt hangs
            waiting = stack.enter_context(socket.socket())
            waiting.setblocking(False)
            waiting.connect_ex(listener.getsockname())
        with pytest.raises(Unavailable):
            call_url(f"http://127.0.0.1:{listener.getsockname()[1]}", 0.2)


@pytest.mark.parametrize("script", [lambda peer: peer.freeze(), lambda peer: peer.send(b"HTTP/1.1 400 Bad\r\n\r\n")])
def test_tls_handshake_failure_raises_unavailable(script: Callable[[Peer], None]) -> None:
    with scripted_server(script) as server, pytest.raises(Unavailable):
        call_url(server.url.replace("http:", "https:"), 0.5)


@pytest.mark.parametrize("url", ["http://gateway.example", "ftp://127.0.0.1", "https://user:pw@gateway.example", "x"])
def test_unsafe_url_is_rejected_at_startup(url: str) -> None:
    with pytest.raises(Misconfigured):
        ConnectionPool(url, threads=1, deadline_s=1)


def test_insecure_scheme_allows_plain_http_to_a_remote_host() -> None:
    ConnectionPool("http+insecure://simulator:8077", threads=1, deadline_s=1).close()


def test_idempotency_key_cannot_inject_a_header() -> None:
    pool = ConnectionPool(f"http://{CLOSED_ADDRESS}", threads=1, deadline_s=1)
    with pytest.raises(Poison):
        pool.post("/x", key="a\r\nx: y", body=b"{}")


def test_connections_are_bounded_and_reused() -> None:
    def script(peer: Peer) -> None:
        while True:
            peer.read_request()
            peer.send(http_response(CAPTURED))

    with scripted_server(script) as server, closing(http_gateways(server.url, threads=3, deadline_s=20)) as router:
        with ThreadPoolExecutor(12) as pool:
            responses = list(pool.map(lambda _: router.call(REQUEST, inquire_first=False), range(60)))
        assert len(responses) == 60
        assert server.max_open <= 3
        assert server.connections <= 3


def test_greenlets_share_a_connection() -> None:
    def script(peer: Peer) -> None:
        while True:
            peer.read_request()
            peer.send(http_response(CAPTURED))

    with scripted_server(script) as server, closing(http_gateways(server.url, threads=1, deadline_s=20)) as router:
        with closing(GreenletScheduler(pytest.fail)) as scheduler:
            calls = [submit_greenlet(scheduler, lambda: router.call(REQUEST, inquire_first=False)) for _ in range(9)]
            assert len({call.result(30) for call in calls}) == 1
        assert server.connections == 1


def test_exhausted_pool_raises_unavailable_without_sending() -> None:
    with (
        scripted_server(respond_with(http_response(CAPTURED))) as server,
        closing(ConnectionPool(server.url, threads=1, deadline_s=0.1)) as pool,
    ):
        pool._slots.acquire()
        with pytest.raises(Unavailable):
            pool.get("/x")
        assert server.connections == 0


def test_closed_idle_connection_is_replaced_transparently() -> None:
    script = respond_with(http_response(CAPTURED))  # implies keep-alive, then closes
    with scripted_server(script) as server, closing(http_gateways(server.url, threads=1, deadline_s=20)) as router:
        for _ in range(5):
            router.call(REQUEST, inquire_first=False)
            while server.open:  # until the close has happened
                server.closing.wait(0.001)
        assert server.connections == 5


@pytest.mark.parametrize("over_tls", [False, True])
def test_large_requests_and_responses_are_transferred_completely(certificates: Certificates, over_tls: bool) -> None:
    server_tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    server_tls.load_cert_chain(*certificates.server())
    client_tls = ssl.create_default_context(cafile=str(certificates.ca))
    sent, payload = b"x" * 5_000_000, b"y" * 1_000_000

    def script(peer: Peer) -> None:
        while True:
            peer.read_request()
            peer.send(http_response(payload))

    with (
        scripted_server(script, server_tls if over_tls else None) as server,
        closing(ConnectionPool(server.url, threads=1, deadline_s=30, tls=client_tls)) as pool,
    ):
        for _ in range(2):
            assert run_call(lambda: pool.post("/x", key="k", body=sent)).body == payload
        assert server.connections == 1


@pytest.mark.parametrize(
    ("data", "reason"),
    [
        (b"HTTP/1.1 200 OK\r\n\r\n{}", "neither Content-Length nor chunked encoding"),
        (http_response(b"{}")[:-1], "before the response was complete"),
        (CHUNKED, "before the response was complete"),
        (b"HTTP/1.1 102 Processing\r\n\r\n", "before the response was complete"),
    ],
)
def test_the_error_distinguishes_a_missing_length_from_a_truncated_response(data: bytes, reason: str) -> None:
    with scripted_server(respond_with(data)) as server, pytest.raises(OutcomeUnknown, match=reason):
        call(server)


@contextmanager
def used_pool(*scripts: Callable[[Peer], object]) -> Iterator[tuple[ConnectionPool, ScriptedServer]]:
    """Yield a pool with one idle connection, which runs the first script. New connections run the others."""
    remaining = [respond_with(http_response(), then=scripts[0]), *scripts[1:]]

    def run_next(peer: Peer) -> None:
        remaining.pop(0)(peer)

    with (
        scripted_server(run_next) as server,
        closing(ConnectionPool(server.url, threads=1, deadline_s=20)) as pool,
    ):
        pool.get("/x")
        yield pool, server


@pytest.mark.parametrize("close", [respond_with(), respond_with(then=Peer.reset)])
def test_a_get_is_repeated_if_a_reused_connection_closes_without_a_response(close: Callable[[Peer], object]) -> None:
    with used_pool(close, respond_with(http_response(b"again"))) as (pool, _):
        assert run_call(lambda: pool.get("/x")).body == b"again"


def test_a_response_is_freed_without_the_garbage_collector() -> None:
    def parsers() -> int:
        return sum(type(item) is httptools.HttpResponseParser for item in gc.get_objects())

    with garbage_collector_paused():
        before = parsers()
        with used_pool(respond_with()):
            assert parsers() == before


def test_a_get_is_repeated_only_once() -> None:
    with used_pool(*[respond_with()] * 3) as (pool, server):
        for connections in (2, 3):  # the second call starts on a new connection, so it is not repeated
            with pytest.raises(OutcomeUnknown):
                run_call(lambda: pool.get("/x"))
            assert server.connections == connections


def test_a_get_is_not_repeated_after_part_of_a_response() -> None:
    with used_pool(respond_with(b"HTTP/1.1 2")) as (pool, server), pytest.raises(OutcomeUnknown):
        run_call(lambda: pool.get("/x"))
    assert server.connections == 1


def test_a_post_is_never_repeated() -> None:
    with used_pool(respond_with()) as (pool, server), pytest.raises(OutcomeUnknown):
        run_call(lambda: pool.post("/x", key="k", body=b"{}"))
    assert server.connections == 1
