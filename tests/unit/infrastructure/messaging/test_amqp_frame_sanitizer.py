"""A property or header that py-amqp cannot parse does not take the message's other properties with it."""

from struct import pack
from types import SimpleNamespace

import pytest
from amqp.serialization import dumps
from hypothesis import given
from hypothesis import strategies as st

from orderwright.infrastructure.messaging.amqp_frame_sanitizer import HEADER_FRAME, tolerant_frames

MILLISECONDS = b"\x04sentT" + pack(">Q", 1_800_000_000_000)
VALUE_BYTES = {"V": 0, "tbB": 1, "sUu": 2, "IifSxAF": 4, "D": 5, "LldT": 8}
ZERO_OF_EACH_TYPE = [
    f"\x01{code}{code}".encode() + bytes(size) for codes, size in VALUE_BYTES.items() for code in codes
]
SIGNATURE = b"\x0cow-signatureS" + pack(">I", 3) + b"abc"


def receive(properties):
    """Deliver an empty message with these encoded properties, and return the parsed ones."""
    messages = []
    on_frame = tolerant_frames(SimpleNamespace(bytes_recv=0), lambda *arguments: messages.append(arguments[-1]))
    on_frame((1, 1, pack(">HH", 60, 60)))
    on_frame((HEADER_FRAME, 1, pack(">HHQ", 60, 0, 0) + properties))
    return messages[0].properties


def all_properties(*, headers=SIGNATURE, correlation_id=b"7", message_id=b"m1"):
    values = ["application/json", "utf-8", headers, 2, 5, correlation_id, "replies", "60000", message_id, 1_800_000_000]
    return b"\xff\xfc" + dumps("ssSoossssLssss", [*values, "order", "guest", "shop", "cluster"])


@pytest.mark.parametrize("other", ZERO_OF_EACH_TYPE, ids=lambda header: chr(header[1]))
def test_only_the_unreadable_header_is_removed(other):
    received = receive(all_properties(headers=other + MILLISECONDS + SIGNATURE))
    assert received == receive(all_properties(headers=other + SIGNATURE))
    assert (received["reply_to"], received["application_headers"]["ow-signature"]) == ("replies", "abc")


@pytest.mark.parametrize(
    ("name", "removed"), [("message_id", {"message_id"}), ("correlation_id", {"correlation_id", "reply_to"})]
)
def test_a_binary_id_is_removed_and_no_reply_lacks_its_correlation_id(name, removed):
    expected = {key: value for key, value in receive(all_properties()).items() if key not in removed}
    assert receive(all_properties(**{name: b"\xff\xfe"})) == expected


@given(st.binary())
def test_the_reply_address_survives_any_malformed_headers(headers):
    assert receive(all_properties(headers=MILLISECONDS + headers))["reply_to"] == "replies"
