"""Read and set the current W3C `traceparent` (https://www.w3.org/TR/trace-context/) without importing OpenTelemetry.

The value is in a context variable, so each thread and each greenlet has its own value.
"""

import re
import sys
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from contextvars import ContextVar

HEADER = "traceparent"

_FORMAT = re.compile(r"(?!ff)([0-9a-f]{2})-((?!0{32})[0-9a-f]{32}-(?!0{16})[0-9a-f]{16}-[0-9a-f]{2})(-.*)?")
_current: ContextVar[str] = ContextVar(HEADER, default="")


def parse_traceparent(value: object) -> str:
    """Return an untrusted header value in the format of version 00, or an empty string if it is invalid."""
    text = value.decode("latin-1") if isinstance(value, bytes) else value
    match = _FORMAT.fullmatch(text.strip(" \t")) if isinstance(text, str) else None
    if match is None or (match[1] == "00" and match[3]):  # only later versions may add fields
        return ""
    return f"00-{match[2]}"


def current_traceparent() -> str:
    """Return the value of `use_traceparent`, or that of the active OpenTelemetry span, or an empty string."""
    if traceparent := _current.get():
        return traceparent
    get_current_span = getattr(sys.modules.get("opentelemetry.trace"), "get_current_span", None)
    if get_current_span is None:
        return ""
    span = get_current_span().get_span_context()
    return format_traceparent(span.trace_id, span.span_id, span.trace_flags) if span.is_valid else ""


@contextmanager
def use_traceparent(value: object) -> Iterator[None]:
    """Set the current `traceparent` for the block. An invalid value counts as none."""
    token = _current.set(parse_traceparent(value))
    try:
        yield
    finally:
        _current.reset(token)


def format_traceparent(trace_id: int, span_id: int, flags: int) -> str:
    """Return the header value that identifies a span."""
    return f"00-{trace_id:032x}-{span_id:016x}-{flags:02x}"


def trace_headers(received: Mapping[str, object] | None = None) -> dict[str, str]:
    """Return the headers that continue the current trace, or the trace of a received message."""
    traceparent = current_traceparent() if received is None else parse_traceparent(received.get(HEADER))
    return {HEADER: traceparent} if traceparent else {}
