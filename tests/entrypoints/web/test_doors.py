"""What the doors say to whom, over HTTP."""

import json
import socket
from typing import Any

import pytest

from orderwright.entrypoints.web import server
from tests.entrypoints.web.conftest import FORMER, TOKEN, Web, signed
from tests.waiting import await_that


def event(kind: str = "payment_intent.succeeded", identity: str = "evt_1", **thing: Any) -> dict[str, Any]:
    named = {"id": "pi_1", "metadata": {"orderwright_order": "o 1", "orderwright_key": "k"}, **thing}
    return {"id": identity, "object": "event", "type": kind, "data": {"object": named}}


def test_an_event_is_kept_once_before_it_is_answered(web: Web) -> None:
    assert web.tell(event()) == (200, "kept\n")
    assert [identity for identity, _, _ in web.hints()] == ["evt_1"]
    assert web.tell(event(), FORMER) == (200, "kept\n")
    assert [(identity, order) for identity, order, _ in web.hints()] == [("evt_1", "o%201")]


@pytest.mark.parametrize(
    "told",
    [
        event("customer.created"),
        event(metadata={}),
        event("invoice.paid", id=7),
        event(metadata={"orderwright_order": "\n"}),
    ],
)
def test_what_does_not_matter_here_is_answered_and_not_kept(web: Web, told: dict[str, Any]) -> None:
    assert web.tell(told) == (200, "nothing to do\n")
    assert web.hints() == []


def test_forged_old_and_senseless_messages_are_refused_and_not_kept(web: Web) -> None:
    body = json.dumps(event()).encode()
    for header in ("", signed(body, "whsec_other"), signed(body, at=0), signed(body, TOKEN)):
        assert web.send("/hooks/stripe", body, Stripe_Signature=header)[0] == 400
    for senseless in (
        b"",
        b"{",
        b"[]",
        b'{"id": "evt_1", "type": "refund.failed"}',
        b'{"id": 1, "type": "refund.failed"}',
    ):
        assert web.send("/hooks/stripe", senseless, Stripe_Signature=signed(senseless))[0] == 400
    for key in ("", "o1", "o1+x:pick:1", "o 1:pick:1", "o1:" + "x" * 1000):
        assert web.look_again(key)[0] == 400
    assert web.hints() == []


def test_only_what_is_served_can_be_found(web: Web) -> None:
    for path in ("/", "/hooks", "/hooks/", "/hooks/other", "/orders", "/hooks/../healthz"):
        assert web.send(path, b"{}") == (404, "not found\n")
    assert web.send("/hooks/stripe", method="GET")[0] == 405
    assert web.send("/healthz", method="GET") == (200, "ok\n")


def test_a_large_body_is_refused_before_it_is_sent(web: Web) -> None:
    with socket.create_connection(("127.0.0.1", web.port), 10) as line:
        line.sendall(b"POST /hooks/stripe HTTP/1.1\r\nHost: x\r\nContent-Length: 1000000000\r\n\r\n")
        assert b" 413 " in line.recv(100)


def test_slow_senders_are_cut_off_and_hold_up_nobody(web: Web, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(server, "ARRIVAL_S", 1.0)
    slow = [socket.create_connection(("127.0.0.1", web.port), 20) for _ in range(3 * server.THREADS)]
    for line in slow:
        line.sendall(b"POST /hooks/stripe HTTP/1.1\r\nHost: x\r\nContent-Length: 10\r\n\r\n1")
    assert web.tell(event())[0] == 200
    for line in slow:
        with line:
            assert line.recv(100) == b""


def test_a_database_that_is_away_is_told_so_that_the_sender_comes_again(
    web: Web, monkeypatch: pytest.MonkeyPatch
) -> None:
    await_that(lambda: web.send("/healthz", method="GET")[0] == 200)
    web.runtime.storage.store()._database.close()
    assert web.tell(event())[0] == 503
    await_that(lambda: web.send("/healthz", method="GET")[0] == 503)
