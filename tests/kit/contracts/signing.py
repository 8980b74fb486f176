"""Contract tests for message signing and key rotation on every broker."""

from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path

import pytest

from orderwright.application.pipeline.ports.messaging import Outbound
from orderwright.infrastructure.messaging.broker import Broker, connect
from orderwright.infrastructure.messaging.dead_letter_sender import DeadLetterSender
from orderwright.infrastructure.messaging.hardening import accept_all
from tests.kit.contracts.inbox import TIMEOUT_S, Inbox, receiving

OLD, NEW = f"old {'o' * 40}", f"new {'n' * 40}"


class SigningContract:
    """Subclasses provide the fixtures `broker` (without signing keys) and `queue`."""

    @pytest.fixture
    def keys(self, tmp_path: Path) -> Path:
        path = tmp_path / "keys"
        path.write_text(f"# ours\n{OLD}\n")
        return path

    @pytest.fixture
    def keyed(self, broker: Broker, keys: Path) -> Broker:
        return connect(replace(broker.settings, message_keys=keys))

    def test_signed_message_is_accepted_with_any_properties(self, keyed: Broker, queue: str) -> None:
        inbox = Inbox()
        sent = Outbound(
            queue=queue,
            body=b"{}",
            message_id="m",
            correlation_id="c",
            reply_to="r",
            headers={"ow": "\u00fc", "ow-n": 7},
        )
        with receiving(keyed, queue, inbox):
            keyed_publish(keyed, [sent, replace(sent, headers={}), Outbound(queue=queue, body=b"[]")])
            assert inbox.wait_for(3)
        assert inbox.messages[0].headers["ow-key"] == "old"

    def test_unsigned_message_is_rejected(self, broker: Broker, keyed: Broker, queue: str) -> None:
        inbox = Inbox()
        with receiving(keyed, queue, inbox):
            keyed_publish(broker, [Outbound(queue=queue, body=b"{}")])
            assert inbox.wait_for_rejected(1)
        assert inbox.rejected[0][1] == "not signed"
        assert inbox.messages == []

    @pytest.mark.parametrize(
        ("change", "reason"),
        [
            ({"body": b"{ }"}, "invalid signature"),
            ({"message_id": "other"}, "invalid signature"),
            ({"correlation_id": "other"}, "invalid signature"),
            ({"reply_to": "ow_reply_theirs"}, "invalid signature"),
            ({"ow-more": "x"}, "invalid signature"),
            ({"ow-key": "other"}, "unknown key"),
            ({"ow-key": 1}, "not signed"),
            ({"ow-signature": "\u00e4" * 64}, "invalid signature"),
        ],
        ids=lambda value: next(iter(value)) if isinstance(value, dict) else "",
    )
    def test_tampered_message_is_rejected(
        self, keyed: Broker, queue: str, change: Mapping[str, object], reason: str
    ) -> None:
        inbox = Inbox()
        with receiving(keyed, queue, inbox):
            _send_tampered(keyed, queue, change)
            assert inbox.wait_for_rejected(1)
        assert reason in inbox.rejected[0][1]

    def test_message_signed_for_another_queue_is_rejected(self, keyed: Broker, queue: str) -> None:
        inbox = Inbox()
        with receiving(keyed, queue, inbox):
            _send_tampered(keyed, queue, {}, signed_for=f"{queue}_x")
            assert inbox.wait_for_rejected(1)
        assert "invalid signature" in inbox.rejected[0][1]

    def test_keys_rotate_without_a_restart(self, keyed: Broker, queue: str, keys: Path) -> None:
        inbox = Inbox()
        other_keys = keys.with_name("others")
        other_keys.write_text(f"{NEW}\n{OLD}\n")
        rotated = connect(replace(keyed.settings, message_keys=other_keys))
        with receiving(keyed, queue, inbox), keyed.publisher() as publisher:
            publisher.publish([Outbound(queue=queue, body=b"1")])
            assert inbox.wait_for(1)
            _write(keys, f"{OLD}\n{NEW}\n")
            keyed_publish(rotated, [Outbound(queue=queue, body=b"2")])
            assert inbox.wait_for(2)
            _write(keys, f"{NEW}\n")
            publisher.publish([Outbound(queue=queue, body=b"3")])
            assert inbox.wait_for(3)
            _write(other_keys, f"{OLD}\n")
            keyed_publish(rotated, [Outbound(queue=queue, body=b"4")])
            assert inbox.wait_for_rejected(1)
        assert [message.headers["ow-key"] for message in inbox.messages] == ["old", "new", "new"]

    def test_invalid_or_missing_key_file_keeps_the_loaded_keys(self, keyed: Broker, queue: str, keys: Path) -> None:
        inbox = Inbox()
        with receiving(keyed, queue, inbox):
            _write(keys, "half a li")
            keyed_publish(keyed, [Outbound(queue=queue, body=b"{}")])
            assert inbox.wait_for(1)
            keys.unlink()
            keyed_publish(keyed, [Outbound(queue=queue, body=b"{}")])
            assert inbox.wait_for(2)

    def test_rejected_message_is_dead_lettered_with_the_reason(self, broker: Broker, keyed: Broker, queue: str) -> None:
        dlq, inbox = f"{queue}_dead", Inbox()
        with keyed.publisher() as publisher:
            sender = DeadLetterSender(publisher=publisher, queue=dlq)
            consumer = keyed.consumer([queue], on_unreadable=sender)
            dlq_consumer = keyed.consumer([dlq], on_unreadable=inbox.reject, check=accept_all)
            dlq_consumer.start(inbox.accept)
            consumer.start(lambda inbound: inbound.ack())
            keyed_publish(broker, [Outbound(queue=queue, body=b'{"forged":1}')])
            assert inbox.wait_for(1)
            assert consumer.stop(TIMEOUT_S)
            assert dlq_consumer.stop(TIMEOUT_S)
        assert inbox.messages[0].headers["ow-reason"] == "not signed"
        assert inbox.messages[0].body == b'{"forged":1}'

    def test_forged_dead_letter_is_distinguished_from_signed_and_broker_moved_ones(
        self, broker: Broker, keyed: Broker, queue: str
    ) -> None:
        inbox = Inbox()
        assert keyed.keyring is not None
        moved = keyed.keyring.sign(Outbound(queue=f"{queue}_x", body=b"moved"))
        moved = replace(moved, queue=queue, headers={**moved.headers, "x-first-death-queue": f"{queue}_x"})
        with receiving(broker, queue, inbox):
            keyed_publish(keyed, [Outbound(queue=queue, body=b"ours")])
            keyed_publish(broker, [moved, Outbound(queue=queue, body=b"forged")])
            assert inbox.wait_for(3)
        errors = {message.body: keyed.dead_letter_signature_error(message) for message in inbox.messages}
        assert errors == {b"ours": None, b"moved": None, b"forged": "not signed"}
        assert {broker.dead_letter_signature_error(message) for message in inbox.messages} == {None}

    def test_signatures_are_ignored_without_keys(self, broker: Broker, keyed: Broker, queue: str) -> None:
        inbox = Inbox()
        with receiving(broker, queue, inbox):
            keyed_publish(keyed, [Outbound(queue=queue, body=b"{}")])
            assert inbox.wait_for(1)


def keyed_publish(broker: Broker, messages: list[Outbound]) -> None:
    with broker.publisher() as publisher:
        publisher.publish(messages)


def _write(path: Path, text: str) -> None:
    """Replace the file atomically, as an operator should."""
    path.with_suffix(".next").write_text(text)
    path.with_suffix(".next").replace(path)


def _send_tampered(broker: Broker, queue: str, change: Mapping[str, object], *, signed_for: str = "") -> None:
    """Sign a message, modify it and publish it."""
    assert broker.keyring is not None
    signed = broker.keyring.sign(
        Outbound(queue=signed_for or queue, body=b"{}", message_id="m", correlation_id="c", reply_to="r")
    )
    properties = {"message_id": "m", "correlation_id": "c", "reply_to": "r"}
    changed = {**properties, **{name: str(value) for name, value in change.items() if name in properties}}
    headers = {name: value for name, value in change.items() if name.startswith("ow")}
    body = change.get("body", signed.body)
    assert isinstance(body, bytes)
    unkeyed = replace(broker, keyring=None)
    with unkeyed.publisher() as publisher:
        publisher.publish([Outbound(queue=queue, body=body, headers={**signed.headers, **headers}, **changed)])
