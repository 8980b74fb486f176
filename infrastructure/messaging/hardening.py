"""Protect Orderwright's consumers from malicious messages, and validate messages before parsing them.

Orderwright's channels create `RawMessage` objects, which lack two features of the kombu library:

- Automatic decompression, which can expand a 1 MB message to 1 GB before any validation.
- Deserialization, which can execute code from a message, as pickle does.

kombu's global registries stay unchanged, because the shop's own code, such as Celery, uses them in the same process.
"""

from collections.abc import Callable
from typing import Any, NoReturn

from kombu.exceptions import ContentDisallowed
from kombu.message import Message
from kombu.transport import virtual

from orderwright.application.pipeline.ports.messaging import Inbound

MALFORMED = "application/x-malformed-envelope"
COMPRESSED = {"gzip", "x-gzip", "compress", "deflate", "zlib", "br", "bz2", "bzip2", "xz", "lzma", "zstd"}

Check = Callable[[Inbound], str | None]


class RawMessage(Message):
    """A message whose body stays as it arrived. List it after the transport's message class among the bases."""

    def __init__(self, *, headers: dict[str, Any] | None = None, **arguments: Any) -> None:  # noqa: ANN401
        # kombu would decompress the body if it saw the header `compression`.
        super().__init__(**arguments)  # type: ignore[no-untyped-call]
        self.headers = headers or {}

    def decode(self) -> NoReturn:
        raise ContentDisallowed("Orderwright does not use kombu's serializers; parse `body` as JSON")


class RawVirtualMessage(virtual.Message, RawMessage):
    """A raw message of the PostgreSQL or in-memory transport."""


def json_only(limit: int, deliveries: int = 20) -> Check:
    """Return a check that rejects empty, compressed, oversized (`limit` bytes) or too often redelivered messages.

    The content type is ignored, because legitimate clients omit it, add a charset or send `text/plain`. The handler
    parses the body as JSON or rejects it.
    """

    def check(inbound: Inbound) -> str | None:
        if inbound.deliveries > deliveries:
            return f"delivered {inbound.deliveries} times without acknowledgement: it may be crashing its consumer"
        if inbound.content_type == MALFORMED:
            return "the queue entry is not a valid kombu message envelope, or is too large"
        size = max(len(inbound.body), inbound.size)
        if not 0 < size <= limit:
            return f"the body has {size} bytes, more than {limit}" if size else "the message has an empty body"
        compressed = "compression" in inbound.headers or (inbound.content_encoding or "").lower() in COMPRESSED
        return "a compressed body is not supported: send uncompressed JSON" if compressed else None

    return check


def accept_all(_inbound: Inbound) -> str | None:
    """Accept every message. Used by the dead-letter consumer."""
    return None
