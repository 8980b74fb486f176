"""A size-limited HTTP connection pool. Its exceptions tell the caller whether a failed request may have been sent.

- `Unavailable`: The pool sent nothing that has an effect. For example, no connection was free or a DNS lookup failed.
- `OutcomeUnknown`: The pool had started sending, so the external service may have executed the request.

Each external service has its own pool, so a slow service cannot use up the connections for other services.
"""

import re
import ssl
import threading
from collections.abc import Callable, Mapping
from time import monotonic
from urllib.parse import urlsplit

from orderwright.application.support.concurrency.greenlets import run_blocking
from orderwright.application.support.diagnostics.trace_context import current_traceparent
from orderwright.application.support.loopback import is_loopback
from orderwright.domain.errors import Misconfigured, OutcomeUnknown, Poison, Unavailable
from orderwright.infrastructure.gateways.connection import (
    Connection,
    Endpoint,
    HttpResponse,
    InvalidResponse,
    NoResponse,
    open_socket,
)
from orderwright.infrastructure.gateways.proxy import proxy_for
from orderwright.infrastructure.sockets.socket_deadline import watchdog

KEEP_IDLE_S = 15.0

MAX_KEY_LENGTH = 1_000
"""Maximum idempotency key length: an encoded order ID (up to 768 characters) plus the operation and its counters."""
_KEY = re.compile(rf"[\x21-\x7e]{{1,{MAX_KEY_LENGTH}}}")
_HEADER = re.compile(r"[A-Za-z-]+: [\x20-\x7e]+")

INSECURE = "http+insecure"
"""URL scheme that explicitly allows plain HTTP to a remote host, such as a simulator on a private network."""


class ConnectionPool:
    """Thread-safe pool of at most `threads` connections. `deadline_s` limits the total duration of each call.

    `headers` are sent with every request and never logged, because they may contain secrets. If it is a function, the
    pool calls it for each request, so that a credential can change. `content_type` applies to request bodies. For
    `until_close`, see `Connection.exchange`.
    """

    def __init__(  # noqa: PLR0913 - the service-specific options have defaults
        self,
        base_url: str,
        *,
        threads: int,
        deadline_s: float,
        tls: ssl.SSLContext | None = None,
        headers: Mapping[str, str] | Callable[[], Mapping[str, str]] | None = None,
        content_type: str = "application/json",
        until_close: bool = False,
    ) -> None:
        self._until_close = until_close
        self._endpoint, self._prefix = _endpoint(base_url, tls)
        self._name = self._endpoint.authority
        self._deadline_s = deadline_s
        self._headers = headers if callable(headers) else lambda: headers or {}
        _format_headers(self._headers())  # reports an invalid header at startup
        self._content_type = content_type
        self._slots = threading.BoundedSemaphore(threads)
        self._lock = threading.Lock()
        self._idle: list[Connection] = []
        self._closed = False

    def post(self, path: str, *, key: str, body: bytes, headers: Mapping[str, str] | None = None) -> HttpResponse:
        if not _KEY.fullmatch(key):
            raise Poison(f"{key!r} cannot be sent as an idempotency key")
        extra = f"idempotency-key: {key}\r\ncontent-type: {self._content_type}\r\ncontent-length: {len(body)}\r\n"
        if headers:
            extra += _format_headers(headers)
        return self._exchange(self._request_head("POST", path, extra) + body)

    def get(self, path: str) -> HttpResponse:
        """Send a GET. Repeat it once on a new connection if a reused one closes without a response (RFC 9112)."""
        return self._exchange(self._request_head("GET", path, ""), repeatable=True)

    def close(self) -> None:
        """Close idle connections now, and active connections when their call ends."""
        with self._lock:
            self._closed = True
            idle, self._idle = self._idle, []
        for connection in idle:
            connection.close()

    def _request_head(self, method: str, path: str, extra: str) -> bytes:
        if traceparent := current_traceparent():
            extra += f"traceparent: {traceparent}\r\n"
        return (
            f"{method} {self._prefix}{path} HTTP/1.1\r\nhost: {self._name}\r\naccept: application/json\r\n"
            f"accept-encoding: identity\r\nuser-agent: orderwright\r\n{_format_headers(self._headers())}{extra}\r\n"
        ).encode("ascii")

    def _exchange(self, request: bytes, *, repeatable: bool = False) -> HttpResponse:
        deadline = monotonic() + self._deadline_s
        if not (
            self._slots.acquire(blocking=False) or run_blocking(lambda: self._slots.acquire(timeout=self._deadline_s))
        ):
            raise Unavailable(f"{self._name}: all connections were busy for {self._deadline_s} s")
        try:
            idle = self._take_idle()
            try:
                return self._send(self._acquire(idle, deadline), request, deadline)
            except OutcomeUnknown as error:
                if not (repeatable and idle and isinstance(error.__cause__, NoResponse)):
                    raise
            return self._send(self._acquire(None, deadline), request, deadline)
        finally:
            self._slots.release()

    def _acquire(self, idle: Connection | None, deadline: float) -> Connection:
        connection = idle or run_blocking(lambda: self._connect(deadline))
        if monotonic() >= deadline:
            connection.close()
            raise Unavailable(f"{self._name}: timed out before the request was sent")
        return connection

    def _connect(self, deadline: float) -> Connection:
        with watchdog.limit(None, deadline - monotonic()) as limit:
            try:
                return Connection(open_socket(self._endpoint, limit))
            except OSError as error:
                reason = "TLS handshake timed out" if limit.expired and isinstance(error, ssl.SSLError) else error
                raise Unavailable(f"cannot connect to {self._name}: {reason}") from error

    def _take_idle(self) -> Connection | None:
        while True:
            with self._lock:
                connection = self._idle.pop() if self._idle else None
            if connection is None or (connection.is_reusable and monotonic() - connection.used_at < KEEP_IDLE_S):
                return connection
            connection.close()

    def _send(self, connection: Connection, request: bytes, deadline: float) -> HttpResponse:
        try:
            response, reusable = connection.exchange(request, deadline, until_close=self._until_close)
        except (OSError, InvalidResponse) as error:
            connection.close()
            reason = f"no complete response within {self._deadline_s} s" if monotonic() >= deadline else str(error)
            raise OutcomeUnknown(f"{self._name}: {reason}") from error
        except BaseException:
            connection.close()
            raise
        self._release(connection, reusable=reusable)
        return response

    def _release(self, connection: Connection, *, reusable: bool) -> None:
        with self._lock:
            if reusable and not self._closed:
                self._idle.append(connection)
                if connection.used_at - self._idle[0].used_at < KEEP_IDLE_S:
                    return
                connection = self._idle.pop(0)  # left over from a burst of calls
        connection.close()


def _format_headers(headers: Mapping[str, str]) -> str:
    lines = [f"{name}: {value}" for name, value in headers.items()]
    if not all(map(_HEADER.fullmatch, lines)):
        raise Misconfigured(f"the HTTP headers {', '.join(headers)} must contain only printable ASCII characters")
    return "".join([f"{line}\r\n" for line in lines])


def _endpoint(base_url: str, tls: ssl.SSLContext | None) -> tuple[Endpoint, str]:
    parts = urlsplit(base_url)
    if (
        parts.scheme not in {"http", "https", INSECURE}
        or not parts.hostname
        or parts.username
        or parts.query
        or parts.fragment
    ):
        raise Misconfigured("a service URL must be https://host[:port][/path], without credentials, query or fragment")
    if parts.scheme == "https":
        context = tls or ssl.create_default_context()
        port = parts.port or 443
        proxy = None if is_loopback(parts.hostname) else proxy_for(parts.hostname, port)
        return Endpoint(host=parts.hostname, port=port, tls=context, proxy=proxy), parts.path.rstrip("/")
    if parts.scheme != INSECURE and not is_loopback(parts.hostname):
        raise Misconfigured(
            f"{parts.hostname} is a remote host, so http:// is not allowed: use https:// in the service URL. If "
            f"the service is only a test simulator, you can use {INSECURE}:// to connect without encryption"
        )
    return Endpoint(host=parts.hostname, port=parts.port or 80), parts.path.rstrip("/")
