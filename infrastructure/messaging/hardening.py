"""Protect the kombu messaging library from malicious messages, and validate messages before parsing them.

Importing this module disables two kombu features for the whole process. Orderwright needs neither of them:

- Automatic decompression, which can expand a 1 MB message to 1 GB before any validation.
- Unsafe serializers such as pickle, which can execute code from a message.
"""

from collections.abc import Callable

import kombu.compression
import kombu.serialization

from orderwright.application.ports.messaging import Inbound

MALFORMED = "application/x-malformed-envelope"
COMPRESSED = {"gzip", "x-gzip", "compress", "deflate", "zlib", "br", "bz2", "bzip2", "xz", "lzma", "zstd"}

Check = Callable[[Inbound], str | None]


def harden_kombu() -> None:
    kombu.compression._decoders.clear()  # noqa: SLF001 - there is no public way
    registry = kombu.serialization.registry
    for name in ("pickle", "yaml", "msgpack", "application/data", "application/text"):
        content_type = registry.name_to_type.get(name)
        for table in (registry._encoders, registry._decoders):  # noqa: SLF001 - `unregister` raises if it is missing
            table.pop(name, None)
            table.pop(content_type, None)
        if content_type is not None:
            registry.type_to_name.pop(content_type, None)
            registry.name_to_type.pop(name, None)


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


harden_kombu()
