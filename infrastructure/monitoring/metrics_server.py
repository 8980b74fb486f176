"""Serve the Prometheus metrics of one Orderwright process over HTTP, including its health and resource usage."""

import errno
import socket
import time
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager
from functools import cache

from prometheus_client import (
    CollectorRegistry,
    Gauge,
    Metric,
    ProcessCollector,
    disable_created_metrics,
    start_http_server,
)

from orderwright.application.support.concurrency.close_on_fork import close_on_fork
from orderwright.application.support.diagnostics.heartbeat_probes import HeartbeatPort, TrackedHeartbeat
from orderwright.application.support.diagnostics.logger import get_logger
from orderwright.application.support.diagnostics.worker_links import WorkerLink
from orderwright.domain.errors import Misconfigured

log = get_logger()

_READY = ("orderwright_process_ready", "Whether the process can reach its dependencies.")


class ProcessRegistry(CollectorRegistry):
    """The metrics of this process, and those of the linked workers with the label `worker`."""

    def __init__(self, workers: Sequence[WorkerLink] = ()) -> None:
        super().__init__()
        self._workers = workers
        disable_created_metrics()  # type: ignore[no-untyped-call]  # they would double the number of counter series
        ProcessCollector(registry=self)

    def collect(self) -> Iterable[Metric]:
        families = {family.name: family for family in super().collect()}
        for link in self._workers:
            for family in link.read_metrics() or [_not_ready()]:
                merged = families.setdefault(family.name, Metric(family.name, family.documentation, family.type))
                label = {"worker": str(link.number)}
                merged.samples += [sample._replace(labels=sample.labels | label) for sample in family.samples]
        return families.values()


@contextmanager
def metrics_server(host: str, ports: range, workers: Sequence[WorkerLink] = ()) -> Iterator[CollectorRegistry]:
    """Serve a new registry on the first free port. Raises `Misconfigured` if the process cannot listen."""
    registry = ProcessRegistry(workers)
    for port in ports:
        try:
            server, _ = start_http_server(port, host.strip("[]"), registry)
            break
        except (OSError, UnicodeError) as error:
            if getattr(error, "errno", None) != errno.EADDRINUSE:
                raise Misconfigured(f"metrics_address: cannot listen on {host}:{port}: {error}") from None
    else:
        raise Misconfigured(
            "metrics_address: every port in the configured range is in use; each process on this host needs its own "
            f"port, so set a larger range, such as {host}:{ports[0]}-{ports[-1] + 10}"
        )
    server.verify_request = _accept_without_timeout  # type: ignore[method-assign, assignment]
    close_on_fork(server.socket)
    log.info("serving metrics", url=f"http://{host}:{server.server_port}/metrics")
    try:
        yield registry
    finally:
        server.shutdown()
        server.server_close()


def check_host(host: str) -> None:
    """Raise `Misconfigured` unless `host` is an address of this machine."""
    try:
        family, *_, address = socket.getaddrinfo(host.strip("[]"), 0, type=socket.SOCK_STREAM)[0]
        with socket.socket(family) as probe:
            probe.bind(address)
    except (OSError, UnicodeError) as error:
        raise Misconfigured(f"metrics_address: cannot listen on {host}: {error}") from None


class HeartbeatMetrics(TrackedHeartbeat):
    """A `HeartbeatPort` decorator that exports the liveness and readiness of a role's main loop."""

    def __init__(self, heartbeat: HeartbeatPort, role: str, registry: CollectorRegistry) -> None:
        super().__init__(heartbeat)
        age, ready = _heartbeat_gauges(registry)
        age.labels(role).set_function(lambda: time.monotonic() - self._beat_at)
        ready.labels(role).set_function(self.is_ready)


def _not_ready() -> Metric:
    family = Metric(*_READY, "gauge")
    family.add_sample(family.name, {"role": "worker"}, 0)
    return family


def _accept_without_timeout(connection: socket.socket, _address: object) -> bool:
    connection.settimeout(None)  # the shop's code may have called `socket.setdefaulttimeout`
    return True


@cache
def _heartbeat_gauges(registry: CollectorRegistry) -> tuple[Gauge, Gauge]:
    """Register the gauges once, because all roles of a process share them."""
    age = Gauge("orderwright_heartbeat_age_seconds", "Time since the main loop last ran.", ["role"], registry=registry)
    ready = Gauge(*_READY, ["role"], registry=registry)
    return age, ready
