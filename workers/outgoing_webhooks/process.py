"""The main loop of `orderwright webhook-sender`, the process that sends outgoing webhooks.

The process runs one thread per webhook endpoint, so a slow endpoint cannot delay the other endpoints. Each thread holds
a lease (an expiring lock) on its endpoint. If the process crashes, the leases expire and another process can take over
the endpoints. If no endpoints are configured, the process does not read the event log.

While no events arrive, a thread without pending deliveries waits for the main loop, which wakes it after each reload of
the endpoints. If all threads wait, the main loop sleeps until a notification: of an event, a changed endpoint or a
resent delivery. Even if that notification is lost, no thread therefore uses an outdated URL or secret after its wait.
"""

import time
from contextlib import closing, suppress
from datetime import timedelta
from threading import Event, Thread

from orderwright.application.pipeline.feed.subscriptions import lease_name
from orderwright.application.pipeline.leases.manager import LeaseManager
from orderwright.application.pipeline.ports.append_listener import MAX_SLEEP_S, AppendListener
from orderwright.application.pipeline.ports.leases import LeaseLost, LeaseTaken
from orderwright.application.pipeline.ports.outgoing_webhooks import Endpoint
from orderwright.application.support.concurrency.polling import PollingLoop
from orderwright.application.support.concurrency.threads import OwnThread
from orderwright.application.support.diagnostics.heartbeat_probes import HeartbeatPort
from orderwright.application.support.diagnostics.logger import get_logger
from orderwright.domain.errors import StoreUnavailable
from orderwright.workers.outgoing_webhooks.endpoint_sender import EndpointSender, SenderDependencies

log = get_logger()

RELOAD_INTERVAL_S = 1.0
POLL_INTERVAL_S = 0.25
ERROR_DELAY_S = 10.0
PRUNE_INTERVAL_S = 300.0
HISTORY_AGE = timedelta(days=30)
HISTORY_COUNT = 100_000


class WebhookSender:
    """Sends the webhooks of every enabled endpoint whose lease it can acquire."""

    def __init__(
        self,
        dependencies: SenderDependencies,
        leases: LeaseManager,
        listener: AppendListener,
        heartbeat: HeartbeatPort,
        grace_s: float,
    ) -> None:
        self._dependencies = dependencies
        self._leases = leases
        self._listener = listener
        self._heartbeat = heartbeat
        self._grace_s = grace_s
        self._enabled: dict[int, Endpoint] = {}
        self._threads: dict[int, Thread] = {}
        self._idle: set[int] = set()  # the endpoints whose last poll found nothing to send
        self._reloaded = Event()  # set and replaced after each reload
        self._prune_at = 0.0
        self._loop = PollingLoop()

    def run(self) -> bool:
        """Send until `stop` is called. Return whether the requests in progress finished in time."""
        self._listener.listen(self._loop.wake)
        self._loop.run(self._poll)
        self._reloaded.set()
        deadline = time.monotonic() + self._grace_s
        for thread in self._threads.values():
            thread.join(max(0.0, deadline - time.monotonic()))
        return not any(thread.is_alive() for thread in self._threads.values())

    def run_until_idle(self) -> None:
        """Send what is due, one endpoint at a time. Raises `LeaseTaken` if another sender is running."""
        self._reload()
        for endpoint in self._enabled.values():
            self._send(endpoint, until_idle=True)

    def stop(self) -> None:
        self._loop.stop()

    def _poll(self) -> float:
        try:
            self._reload()
            self._start_threads()
        except StoreUnavailable as error:
            log.warning("the webhook sender is waiting for the database", reason=error.reason, throttle=True)
            self._heartbeat.beat(reached=False)
            return RELOAD_INTERVAL_S
        self._heartbeat.beat(reached=True)
        reloaded = self._reloaded
        self._reloaded = Event()
        reloaded.set()
        is_idle = self._idle.issuperset(self._enabled) and self._listener.can_sleep()
        return MAX_SLEEP_S if is_idle else RELOAD_INTERVAL_S

    def _reload(self) -> None:
        endpoints = self._dependencies.store.endpoints()
        self._enabled = {endpoint.id: endpoint for endpoint in endpoints if endpoint.enabled}
        if time.monotonic() >= self._prune_at:
            self._prune_at = time.monotonic() + PRUNE_INTERVAL_S
            for endpoint in endpoints:
                self._dependencies.store.prune(endpoint.id, HISTORY_AGE, HISTORY_COUNT)

    def _start_threads(self) -> None:
        self._threads = {key: thread for key, thread in self._threads.items() if thread.is_alive()}
        for key, endpoint in self._enabled.items():
            if key not in self._threads:
                self._threads[key] = OwnThread(
                    target=self._serve, args=[endpoint], name=endpoint.subscription, daemon=True
                )
                self._threads[key].start()

    def _serve(self, endpoint: Endpoint) -> None:
        """Run an endpoint's thread. When it ends, the main loop starts another."""
        try:
            with suppress(LeaseTaken):
                self._send(endpoint, until_idle=False)
        except (LeaseLost, StoreUnavailable) as error:
            log.warning(
                "sending webhooks was interrupted", name=endpoint.subscription, reason=str(error), throttle=True
            )
        except Exception:  # an unreadable stock event or secret must not stop the other endpoints
            log.exception("sending webhooks failed", name=endpoint.subscription)
            self._loop.sleep(ERROR_DELAY_S)
        self._end_idle_period(endpoint)

    def _end_idle_period(self, endpoint: Endpoint) -> None:
        """Make the main loop reload the endpoints at its short interval again."""
        if endpoint.id in self._idle:
            self._idle.remove(endpoint.id)
            self._loop.wake()

    def _send(self, endpoint: Endpoint, *, until_idle: bool) -> None:
        """Send until the process stops or the endpoint changes."""
        with (
            self._leases.hold(lease_name(endpoint.subscription), outside=True) as lease,
            closing(EndpointSender(endpoint, lease, self._dependencies)) as sender,
        ):
            while sender.active and not self._loop.is_stopping() and self._enabled.get(endpoint.id) == endpoint:
                next_poll = time.monotonic() + POLL_INTERVAL_S
                next_reload = self._reloaded
                was_quiet = self._listener.can_sleep()
                progressed = sender.enqueue()
                if was_quiet and not (progressed or sender.has_deliveries or until_idle):
                    lease.check()
                    self._idle.add(endpoint.id)
                    next_reload.wait()
                    continue
                self._end_idle_period(endpoint)
                while sender.send():
                    progressed = True
                    if time.monotonic() > next_poll:
                        break
                if not until_idle:
                    self._loop.sleep(max(0.0, next_poll - time.monotonic()))
                elif not progressed and not sender.finish():
                    return
            sender.finish()
