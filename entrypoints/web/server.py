"""HTTP for the role `web`, with limits on everything and a drain.

The server is waitress: synchronous like the rest of the program, one process with a few threads, and nothing else to install. One loop reads
all requests, and a thread is given whole ones only; so whoever sends slowly holds a socket, and nobody up. What it lacks is added here: a request must
have arrived within some seconds, and whoever stops it waits for what was begun.
"""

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

from orderwright.application.support.health import HeartbeatPort
from orderwright.domain.errors import Misconfigured

if TYPE_CHECKING:
    from wsgiref.types import WSGIApplication

log = structlog.get_logger()
logging.getLogger("waitress.queue").setLevel(logging.ERROR)  # has a word for every request that waits for a thread

LARGEST_BODY = 1_000_000
LARGEST_HEAD = 16_384
MOST_CONNECTIONS = 200
THREADS = 8
ARRIVAL_S = 15.0
IDLE_S = 60
TURN_S = 1.0
LAST_S = 0.05


@dataclass(frozen=True, slots=True, kw_only=True)
class Address:
    """Port 0 takes any free port and tells it in `port_file`."""

    host: str = "127.0.0.1"
    port: int = 0
    port_file: Path | None = None


class _Channel(HTTPChannel):
    """A connection that knows since when the rest of a request is awaited."""

    _since = 0.0

    def received(self, data: bytes) -> bool:
        if self.request is None:
            self._since = time.monotonic()
        return super().received(data)

    def is_late(self) -> bool:
        return self.request is not None and time.monotonic() > self._since + ARRIVAL_S

    def is_served(self) -> bool:
        """It has asked for something, and does not have the whole answer yet."""
        return bool(self.requests or self.total_outbufs_len)


class _Listener(TcpWSGIServer):
    channel_class = _Channel


def _listener(application: "WSGIApplication", address: Address, sockets: dict[int, Any]) -> _Listener:
    """Raises `Misconfigured` where nobody can listen."""
    try:
        return _Listener(
            application,
            sockets,
            host=address.host,
            port=address.port,
            threads=THREADS,
            connection_limit=MOST_CONNECTIONS,
            max_request_header_size=LARGEST_HEAD,
            max_request_body_size=LARGEST_BODY,
            channel_timeout=IDLE_S,
            cleanup_interval=1,
            ident="",
            clear_untrusted_proxy_headers=False,  # by them an application knows who has come through a proxy
        )
    except (OSError, ValueError) as error:
        why = getattr(error, "strerror", None) or "there is no such address"
        raise Misconfigured(f"cannot listen at {address.host}:{address.port}: {why}") from None


class Server:
    """Listens from the beginning, and answers while `run` runs. `is_ready` says whether what is behind it was reached lately."""

    def __init__(
        self,
        application: "WSGIApplication",
        address: Address,
        *,
        grace_s: float,
        pulse: HeartbeatPort,
        is_ready: Callable[[], bool],
    ) -> None:
        self._address = address
        self._grace_s = grace_s
        self._pulse = pulse
        self._is_ready = is_ready
        self._stopping = Event()
        self._sockets: dict[int, Any] = {}
        self._listener = _listener(application, address, self._sockets)
        self.port = int(getattr(self._listener, "effective_port"))  # noqa: B009 - its types do not know that

    def run(self) -> bool:
        """Serve until stopped. True if everything that was asked has been answered."""
        self._tell()
        while not self._stopping.is_set():
            self._pulse.beat(reached=self._is_ready())
            self._turn(TURN_S)
        return self._drain()

    def stop(self) -> None:
        self._stopping.set()
        with suppress(OSError):
            self._listener.pull_trigger()

    def _turn(self, timeout_s: float) -> None:
        wasyncore.loop(timeout=timeout_s, use_poll=True, map=self._sockets, count=1)
        for channel in self._channels():
            channel.will_close |= channel.is_late()

    def _channels(self) -> list[_Channel]:
        return [one for one in self._sockets.values() if isinstance(one, _Channel)]

    def _drain(self) -> bool:
        """Requests that have not arrived whole were not begun, and may be sent again."""
        until = time.monotonic() + self._grace_s
        wasyncore.dispatcher.close(self._listener)
        while (channels := self._channels()) and time.monotonic() < until:
            for channel in channels:
                channel.will_close |= not channel.is_served()
            self._turn(LAST_S)
        self._listener.task_dispatcher.shutdown(timeout=1)
        wasyncore.close_all(self._sockets)
        return not channels

    def _tell(self) -> None:
        log.info("listens", url=f"http://{self._address.host}:{self.port}")
        if (file := self._address.port_file) is not None:
            draft = file.with_name(file.name + ".part")
            draft.write_text(f"{self.port}\n", encoding="ascii")
            draft.replace(file)
