"""Sanitize incoming RabbitMQ messages before the client library (py-amqp) parses them.

A message arrives as one header frame and then its body frames. The header frame holds the message's size and
properties.

- This module removes malformed properties, because they make py-amqp disconnect on every delivery of the message.
- This module truncates a body that exceeds `MAX_BODY_BYTES`, to limit memory use.
"""

import amqp
from amqp import method_framing

from orderwright.infrastructure.messaging.connection import Untyped

HEADER_FRAME, BODY_FRAME = 2, 3
MAX_BODY_BYTES = 4_194_304
_SIZE = slice(4, 12)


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
            payload = bytes(payload) if _is_readable(payload) else bytes(payload[:12]) + b"\0\0"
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


def _is_readable(header: bytes) -> bool:
    try:
        amqp.basic_message.Message().inbound_header(header)
    except Exception:  # noqa: BLE001 - RecursionError, UnicodeDecodeError, struct.error, FrameSyntaxError, OverflowError ...
        return False
    return True
