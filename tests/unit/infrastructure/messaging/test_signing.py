"""Unit tests for signing key files and message signatures."""

from dataclasses import replace
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from orderwright.application.pipeline.ports.messaging import Inbound, Outbound
from orderwright.domain.errors import Misconfigured
from orderwright.infrastructure.messaging.signing import Keyring

SECRET = "s" * 32


@pytest.fixture(scope="module")
def keyring(tmp_path_factory: pytest.TempPathFactory) -> Keyring:
    path = tmp_path_factory.mktemp("keys") / "keys"
    path.write_text(f"k1 {SECRET}\n")
    return Keyring(path)


def as_inbound(message: Outbound) -> Inbound:
    return Inbound(
        queue=message.queue,
        body=message.body,
        content_type=message.content_type,
        headers=message.headers,
        message_id=message.message_id,
        reply_to=message.reply_to,
        correlation_id=message.correlation_id,
    )


@pytest.mark.parametrize(
    ("text", "why"),
    [
        ("", "has no key"),
        ("# only a comment\n\n", "has no key"),
        ("k1\n", "expected `name secret`"),
        (f"k 1 {SECRET}\n", "expected `name secret`"),
        (f"k/1 {SECRET}\n", "expected `name secret`"),
        ("k1 short-secret\n", "at least 32 characters"),
        (f"k1 {SECRET}\nk1 {SECRET}x\n", "line 2: duplicate key name k1"),
    ],
)
def test_invalid_key_file_is_rejected_without_leaking_secrets(tmp_path: Path, text: str, why: str) -> None:
    path = tmp_path / "keys"
    path.write_text(text)
    with pytest.raises(Misconfigured, match=why) as caught:
        Keyring(path)
    assert "short-secret" not in str(caught.value)
    assert SECRET not in str(caught.value)


def test_missing_key_file_is_rejected(tmp_path: Path) -> None:
    with pytest.raises(Misconfigured, match="message_keys_file .*none: No such file"):
        Keyring(tmp_path / "none")


def test_keys_are_read_in_file_order(tmp_path: Path) -> None:
    path = tmp_path / "keys"
    path.write_text(f"# new\n  b.2 {SECRET}b  \n\na-1 {SECRET}a\n")
    assert list(Keyring(path)._current()) == ["b.2", "a-1"]


def test_signature_format_is_stable(keyring: Keyring) -> None:
    """Producers in other languages implement this format; see docs/operations/rabbitmq.md."""
    signed = keyring.sign(Outbound(queue="ow_orders", body=b"{}", correlation_id="c", reply_to="ow_reply_tmp_1"))
    assert signed.headers["ow-signature"] == "44ef7ee2296cdb5b635bc166638ac5fc6cdff227a5757d57043aa3a827044cf8"


properties = st.none() | st.text(max_size=4)
messages = st.builds(
    Outbound,
    queue=st.sampled_from(["ow_a", "ow_b"]),
    body=st.binary(max_size=4),
    message_id=properties,
    correlation_id=properties,
    reply_to=properties,
    headers=st.dictionaries(st.sampled_from(["ow-a", "ow-b"]), st.text(max_size=3) | st.integers(0, 3), max_size=2),
)


@given(sent=messages)
def test_signed_message_verifies(keyring: Keyring, sent: Outbound) -> None:
    assert keyring.signature_error(as_inbound(keyring.sign(sent))) is None


@given(sent=messages, other=messages)
def test_signature_is_invalid_for_any_other_message(keyring: Keyring, sent: Outbound, other: Outbound) -> None:
    signed = keyring.sign(sent)
    copied = {name: signed.headers[name] for name in ("ow-key", "ow-signature")}
    trusted = keyring.signature_error(as_inbound(replace(other, headers={**other.headers, **copied}))) is None
    assert trusted == (sent == other)


def test_a_header_name_that_is_not_text_is_ignored(keyring: Keyring) -> None:
    signed = keyring.sign(Outbound(queue="ow_a", body=b"{}"))
    assert keyring.signature_error(as_inbound(replace(signed, headers={**signed.headers, b"\xff": 1}))) is None


def test_headers_added_by_the_broker_do_not_invalidate_the_signature(keyring: Keyring) -> None:
    signed = keyring.sign(Outbound(queue="ow_a", body=b"{}"))
    assert (
        keyring.signature_error(as_inbound(replace(signed, headers={**signed.headers, "x-delivery-count": 3}))) is None
    )
