"""Lets the main process of `orderwright run --workers N` report the health and the metrics of the further workers.

Create the links before the fork. A worker's replacement uses the link of its predecessor.
"""

import mmap
import pickle
import socket
import struct
import time
from collections.abc import Callable, Sequence
from contextlib import suppress
from math import inf
from typing import Any, cast

from orderwright.application.support.concurrency.threads import OwnThread
from orderwright.application.support.diagnostics.heartbeat_probes import READY_S, HeartbeatPort

_TIME = struct.Struct("d")
_METRICS_TIMEOUT_S = 1.0


class WorkerLink:
    """Shared memory for one worker's readiness, and a socket on which it answers requests for its metrics.

    Each request brings its own socket for the answer, so a late or partial answer cannot affect the next request.
    """

    def __init__(self, number: int) -> None:
        self.number = number
        self._reached_at = mmap.mmap(-1, _TIME.size)
        self._requests, self._received = socket.socketpair(type=socket.SOCK_DGRAM)
        self._requests.setblocking(False)  # noqa: FBT003 - the standard library's signature
        self.record_reached(-inf)

    def record_reached(self, at: float) -> None:
        _TIME.pack_into(self._reached_at, 0, at)

    def is_ready(self) -> bool:
        return bool(time.monotonic() - _TIME.unpack_from(self._reached_at)[0] <= READY_S)

    def serve_metrics(self, collect: Callable[[], list[Any]]) -> None:
        """Answer the requests in a thread of the worker's process."""

        def answer() -> None:
            while True:
                for descriptor in socket.recv_fds(self._received, 1, 1)[1]:
                    with socket.socket(fileno=descriptor) as reply, suppress(OSError):  # the request has timed out
                        reply.settimeout(_METRICS_TIMEOUT_S)
                        reply.sendall(pickle.dumps(collect()))

        OwnThread(target=answer, name="metrics", daemon=True).start()

    def read_metrics(self) -> list[Any] | None:
        """Return the worker's metrics, or None if it does not answer."""
        reply, other_end = socket.socketpair()
        with reply, reply.makefile("rb") as answer, suppress(OSError, EOFError, pickle.UnpicklingError):
            with other_end:
                socket.send_fds(self._requests, [b"?"], [other_end.fileno()])
            reply.settimeout(_METRICS_TIMEOUT_S)
            return cast("list[Any]", pickle.load(answer))  # noqa: S301 - only our own child has this socket
        return None


class LinkedHeartbeat:
    """A `HeartbeatPort` decorator that passes a worker's readiness to the main process."""

    def __init__(self, heartbeat: HeartbeatPort, link: WorkerLink) -> None:
        self._heartbeat = heartbeat
        self._link = link
        link.record_reached(-inf)

    def beat(self, *, reached: bool, at: float | None = None) -> None:
        if reached:
            self._link.record_reached(time.monotonic() if at is None else at)
        self._heartbeat.beat(reached=reached, at=at)


class AllWorkersHeartbeat:
    """A `HeartbeatPort` decorator for the first worker's file, because a worker that cannot start has no file."""

    def __init__(self, heartbeat: HeartbeatPort, links: Sequence[WorkerLink]) -> None:
        self._heartbeat = heartbeat
        self._links = links

    def beat(self, *, reached: bool, at: float | None = None) -> None:
        self._heartbeat.beat(reached=reached and all(link.is_ready() for link in self._links), at=at)
