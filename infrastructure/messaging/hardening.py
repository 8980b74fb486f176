"""Takes from kombu what a stranger's message could use against us, and says which messages are refused unread.

kombu decompresses a body before anybody has looked at it (1 MB becomes 1 GB), and its serializers run what they read. Nothing of
ours needs either, so they are removed from the whole process as soon as messaging is imported.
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
    for name in ("pickle", "yaml", "msgpack", "application/data", "application/text"):
        _forget_serializer(name)


def _forget_serializer(name: str) -> None:
    registry = kombu.serialization.registry
    content_type = registry.name_to_type.get(name)
    for table in (registry._encoders, registry._decoders):  # noqa: SLF001 - `unregister` raises for what is not installed
        table.pop(name, None)
        table.pop(content_type, None)
    if content_type is not None:
        registry.type_to_name.pop(content_type, None)
        registry.name_to_type.pop(name, None)


def json_only(limit: int, deliveries: int = 20) -> Check:
    """Refuse what is empty, longer than `limit` bytes, declared as compressed, or was given out too often.

    What the sender calls the body decides nothing: honest clients leave the content type out, add a charset, or say `text/plain`. Whoever
    takes the message reads the body as JSON, or refuses it.
    """

    def check(inbound: Inbound) -> str | None:
        if inbound.deliveries > deliveries:
            return f"was given out {inbound.deliveries} times and never settled: it may end whoever takes it"
        if inbound.content_type == MALFORMED:
            return "the transport's envelope cannot be read"
        size = max(len(inbound.body), inbound.size)
        if not 0 < size <= limit:
            return f"{size} bytes, more than {limit}" if size else "an empty body"
        packed = "compression" in inbound.headers or (inbound.content_encoding or "").lower() in COMPRESSED
        return "a compressed body: send the JSON as it is" if packed else None

    return check


def anything(_inbound: Inbound) -> str | None:
    """Refuse nothing: for the keeper of dead letters."""
    return None


harden_kombu()
