"""Sanitize incoming RabbitMQ messages before the client library (py-amqp) parses them.

A message arrives as one header frame and then its body frames. The header frame holds the message's size and
properties.

- This module removes each property or header that py-amqp cannot parse, such as a timestamp in milliseconds, because it
  makes py-amqp disconnect on every delivery. The reply address, the signature and the delivery count stay.
- This module truncates a body that exceeds `MAX_BODY_BYTES`, to limit memory use.
"""

from collections.abc import Iterator

import amqp
from amqp import method_framing

from orderwright.infrastructure.messaging.connection import Untyped

HEADER_FRAME, BODY_FRAME = 2, 3
MAX_BODY_BYTES = 4_194_304
_SIZE = slice(4, 12)
_FLAGS = slice(12, 14)  # one bit for each property that follows, starting with the highest
_HEADERS, _CORRELATION_ID, _REPLY_TO = 0x2000, 0x0400, 0x0200
_NUMERIC_PROPERTY_BYTES = {0x1000: 1, 0x0800: 1, 0x0040: 8}  # delivery mode, priority and timestamp
_HEADER_VALUE_BYTES = {
    type_code: size
    for type_codes, size in {b"V": 0, b"tbB": 1, b"sUu": 2, b"Iif": 4, b"D": 5, b"LldT": 8}.items()
    for type_code in type_codes
}


class BodyTruncator:
    """Truncate one oversized body as its frames arrive.

    Without truncation, rejecting a 32 MB message would use 64 MB of memory. The truncator withholds the last byte until
    the final frame arrives, so that py-amqp does not treat the message as complete too early.
    """

    def __init__(self, size: int) -> None:
        self._capacity = MAX_BODY_BYTES - 1
        self._remaining = size

    def take(self, payload: bytes) -> bytes:
        self._remaining -= len(payload)
        part = payload[: self._capacity]
        self._capacity -= len(part)
        return part if self._remaining > 0 else part.ljust(len(part) + self._capacity + 1, b" ")


def tolerant_frames(connection: Untyped, callback: Untyped) -> Untyped:
    """Wrap py-amqp's frame handler to strip malformed headers and truncate oversized bodies."""
    on_frame = method_framing.frame_handler(connection, callback)
    connection.sizes = sizes = dict[int, int]()
    truncators: dict[int, BodyTruncator] = {}

    def on_any_frame(frame: tuple[int, int, bytes]) -> Untyped:
        kind, channel, payload = frame
        if kind == HEADER_FRAME:
            payload = bytes(payload) if _is_readable(payload) else _without_unreadable_properties(bytes(payload))
            sizes[channel] = size = int.from_bytes(payload[_SIZE], "big")
            truncators.pop(channel, None)
            if size > MAX_BODY_BYTES:
                truncators[channel] = BodyTruncator(size)
                payload = payload[:4] + MAX_BODY_BYTES.to_bytes(8, "big") + payload[12:]
        elif kind == BODY_FRAME and channel in truncators:
            payload = truncators[channel].take(bytes(payload))
            if not payload:
                return False
        return on_frame((kind, channel, payload))

    return on_any_frame


def original_size(connection: Untyped, message: Untyped) -> int:
    """Return the original body size of the message being delivered if it was truncated, otherwise 0."""
    size = int(connection.sizes.get(message.channel.channel_id, 0))
    return size if size > MAX_BODY_BYTES else 0


def _without_unreadable_properties(frame: bytes) -> bytes:
    """Return the header frame with only the properties and headers that py-amqp can parse."""
    properties = dict(_split_properties(frame))
    if _HEADERS in properties:
        headers = _split_table(properties[_HEADERS])
        readable = [header for header in headers if _is_readable(_with_properties(frame, {_HEADERS: _table(header)}))]
        properties[_HEADERS] = _table(b"".join(readable))
    unreadable = {
        flag for flag, value in properties.items() if not _is_readable(_with_properties(frame, {flag: value}))
    }
    if _CORRELATION_ID in unreadable:
        unreadable.add(_REPLY_TO)  # the producer could not match the reply, so a rejection must become a dead letter
    return _with_properties(frame, {flag: value for flag, value in properties.items() if flag not in unreadable})


def _split_properties(frame: bytes) -> Iterator[tuple[int, bytes]]:
    """Yield the flag and the encoded value of each property."""
    flags = int.from_bytes(frame[_FLAGS], "big")
    start = _FLAGS.stop
    for flag in (1 << bit for bit in range(15, 1, -1)):
        if not flags & flag:
            continue
        if flag in _NUMERIC_PROPERTY_BYTES:
            end = start + _NUMERIC_PROPERTY_BYTES[flag]
        else:
            end = _end_of_value(frame, start, length_bytes=4 if flag == _HEADERS else 1)
        yield flag, frame[start:end]
        start = end


def _split_table(table: bytes) -> Iterator[bytes]:
    """Yield each encoded entry of a field table. An entry consists of a name, a type code and a value."""
    start = 4
    while (type_at := _end_of_value(table, start, length_bytes=1)) < len(table):
        size = _HEADER_VALUE_BYTES.get(table[type_at])
        end = _end_of_value(table, type_at + 1, length_bytes=4) if size is None else type_at + 1 + size
        yield table[start:end]
        start = end


def _end_of_value(data: bytes, start: int, *, length_bytes: int) -> int:
    """Return the offset after a value that starts with its length."""
    return start + length_bytes + int.from_bytes(data[start : start + length_bytes], "big")


def _table(entries: bytes) -> bytes:
    return len(entries).to_bytes(4, "big") + entries


def _with_properties(frame: bytes, properties: dict[int, bytes]) -> bytes:
    return frame[: _FLAGS.start] + sum(properties).to_bytes(2, "big") + b"".join(properties.values())


def _is_readable(header: bytes) -> bool:
    try:
        amqp.basic_message.Message().inbound_header(header)
    except Exception:  # noqa: BLE001 - RecursionError, UnicodeDecodeError, struct.error, FrameSyntaxError, OverflowError ...
        return False
    return True
