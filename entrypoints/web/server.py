"""An HTTP server with resource limits and graceful shutdown, built on the waitress library.

Waitress runs synchronous code in threads and has no dependencies. It assigns a thread to a request only after the whole
request has arrived, so a slow client cannot block a thread.

This module limits how long a client may take to send a request. At shutdown, it waits for running requests to finish.
"""

import json
import logging
import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from threading import Event
from typing import TYPE_CHECKING, Any

import structlog
from waitress import wasyncore
from waitress.channel import HTTPChannel
from waitress.server import TcpWSGIServer
from waitress.task import ErrorTask

from orderwright.application.support.heartbeat_probes import HeartbeatPort
from orderwright.domain.errors import Misconfigured

if TYPE_CHECKING:
    from wsgiref.types import WSGIApplication

log = structlog.get_logger()
logging.getLogger("waitress.queue").setLevel(logging.ERROR)  # otherwise logs every queued request

MAX_BODY_BYTES = 1_000_000
MAX_HEADER_BYTES = 16_384
MAX_CONNECTIONS = 200
THREADS = 8
READ_TIMEOUT_S = 15.0
IDLE_TIMEOUT_S = 60
POLL_INTERVAL_S = 1.0
DRAIN_POLL_INTERVAL_S = 0.05


@dataclass(frozen=True, slots=True, kw_only=True)
class Address:
    """The address to listen on. Port 0 selects a free port. The port is written to `port_file`, if given."""

    host: str = "127.0.0.1"
    port: int = 0
    port_file: Path | None = None


class _ErrorTask(ErrorTask):
    """Responds to a request that waitress refuses, for example for its size. API clients get RFC 9457 details."""

    def execute(self) -> None:
        request: Any = self.request
        if not getattr(request, "path", "").startswith("/api/"):
            super().execute()
            return
        error = request.error
        detail = error.body if error.code == 413 else "the server could not read the HTTP request"
        body = json.dumps({"type": "about:blank", "title": error.reason, "status": error.code, "detail": detail})
        headers = [("Content-Type", "application/problem+json")]
        error.to_response = lambda *_: (f"{error.code} {error.reason}", headers, body.encode())
        super().execute()


class _Channel(HTTPChannel):
    """A connection that tracks when its current request began to arrive."""

    error_task_class = _ErrorTask
    _request_started = 0.0

    def received(self, data: bytes) -> bool:
        if self.request is None:
            self._request_started = time.monotonic()
        return super().received(data)

    def is_timed_out(self) -> bool:
        return self.request is not None and time.monotonic() > self._request_started + READ_TIMEOUT_S

    def is_busy(self) -> bool:
        """Return whether a response is still being produced or sent."""
        return bool(self.requests or self.total_outbufs_len)


class _Listener(TcpWSGIServer):
    channel_class = _Channel


def _listener(
    application: "WSGIApplication", address: Address, sockets: dict[int, Any], max_body_bytes: int
) -> _Listener:
    """Bind the listening socket. Raise `Misconfigured` on failure."""
    try:
        return _Listener(
            application,
            sockets,
            host=address.host,
            port=address.port,
            threads=THREADS,
            connection_limit=MAX_CONNECTIONS,
            max_request_header_size=MAX_HEADER_BYTES,
            max_request_body_size=max_body_bytes,
            recv_bytes=65_536,
            channel_timeout=IDLE_TIMEOUT_S,
            cleanup_interval=1,
            ident="",
            clear_untrusted_proxy_headers=False,  # the dashboard needs them to detect proxied requests
        )
    except (OSError, ValueError) as error:
        reason = getattr(error, "strerror", None) or "invalid host or port"
        raise Misconfigured(f"cannot listen on {address.host}:{address.port}: {reason}") from None


class Server:
    """Binds on construction and serves during `run`. `is_ready` supplies the readiness for the heartbeat."""

    def __init__(
        self,
        application: "WSGIApplication",
        address: Address,
        *,
        grace_s: float,
        heartbeat: HeartbeatPort,
        is_ready: Callable[[], bool],
        max_body_bytes: int = MAX_BODY_BYTES,
    ) -> None:
        self._address = address
        self._grace_s = grace_s
        self._heartbeat = heartbeat
        self._is_ready = is_ready
        self._stopping = Event()
        self._sockets: dict[int, Any] = {}
        self._listener = _listener(application, address, self._sockets, max_body_bytes)
        self.port = int(getattr(self._listener, "effective_port"))  # noqa: B009 - missing from the type stubs

    def run(self) -> bool:
        """Serve until stopped. Return whether all requests finished within the grace period."""
        self._publish_port()
        while not self._stopping.is_set():
            self._heartbeat.beat(reached=self._is_ready())
            self._poll(POLL_INTERVAL_S)
        return self._drain()

    def stop(self) -> None:
        self._stopping.set()
        with suppress(OSError):
            self._listener.pull_trigger()

    def _poll(self, timeout_s: float) -> None:
        wasyncore.loop(timeout=timeout_s, use_poll=True, map=self._sockets, count=1)
        for channel in self._channels():
            channel.will_close |= channel.is_timed_out()

    def _channels(self) -> list[_Channel]:
        return [channel for channel in self._sockets.values() if isinstance(channel, _Channel)]

    def _drain(self) -> bool:
        """Finish in-flight requests. Drop partly received ones, which clients can safely resend."""
        deadline = time.monotonic() + self._grace_s
        wasyncore.dispatcher.close(self._listener)
        while (channels := self._channels()) and time.monotonic() < deadline:
            for channel in channels:
                channel.will_close |= not channel.is_busy()
            self._poll(DRAIN_POLL_INTERVAL_S)
        self._listener.task_dispatcher.shutdown(timeout=1)
        wasyncore.close_all(self._sockets)
        return not channels

    def _publish_port(self) -> None:
        log.info("listening", url=f"http://{self._address.host}:{self.port}")
        if (file := self._address.port_file) is not None:
            temporary = file.with_name(file.name + ".part")
            temporary.write_text(f"{self.port}\n", encoding="ascii")
            temporary.replace(file)
