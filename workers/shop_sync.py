"""The main loop of `orderwright shop-sync`, the process that synchronizes the connected shops.

Each shop has its own thread, so a slow shop cannot delay another. A thread holds the shop's lease only during a pass, so
several processes can share the work, and `orderwright shops sync` can run between two passes.
"""

import time
from collections.abc import Callable, Mapping
from contextlib import suppress

from orderwright.application.connectors.shops.connector import ShopConnector, subscription_name
from orderwright.application.pipeline.feed.subscriptions import lease_name
from orderwright.application.pipeline.leases.manager import LeaseManager
from orderwright.application.pipeline.ports.leases import LeaseLost, LeaseTaken
from orderwright.application.support.concurrency.backoff import Backoff
from orderwright.application.support.concurrency.polling import PollingLoop
from orderwright.application.support.concurrency.threads import OwnThread
from orderwright.application.support.diagnostics.heartbeat_probes import HeartbeatPort
from orderwright.application.support.diagnostics.logger import get_logger
from orderwright.domain.errors import BreakerOpen, OrderwrightError, RateLimited, StoreUnavailable, Transient

log = get_logger()

TICK_S = 1.0
MAX_BACKOFF_S = 60.0


class ShopSync:
    """Runs the passes of every shop that has been connected with a start date."""

    def __init__(
        self,
        connectors: Mapping[str, ShopConnector],
        leases: LeaseManager,
        check_database: Callable[[], object],
        heartbeat: HeartbeatPort,
        grace_s: float,
    ) -> None:
        self._leases = leases
        self._check_database = check_database
        self._heartbeat = heartbeat
        self._grace_s = grace_s
        self._loop = PollingLoop()
        self._threads = [
            OwnThread(target=self._serve, args=[connector], name=f"shop-{name}", daemon=True)
            for name, connector in connectors.items()
        ]

    def run(self) -> bool:
        """Synchronize until `stop` is called. Return whether the passes in progress ended in time."""
        for thread in self._threads:
            thread.start()
        self._loop.run(self._beat)
        deadline = time.monotonic() + self._grace_s
        for thread in self._threads:
            thread.join(max(0.0, deadline - time.monotonic()))
        return not any(thread.is_alive() for thread in self._threads)

    def stop(self) -> None:
        self._loop.stop()

    def _beat(self) -> float:
        try:
            self._check_database()
            self._heartbeat.beat(reached=True)
        except StoreUnavailable as error:
            log.warning("the shop connector is waiting for the database", reason=error.reason)
            self._heartbeat.beat(reached=False)
        return TICK_S

    def _serve(self, connector: ShopConnector) -> None:
        schedule, backoff = _Schedule(connector), Backoff(max_s=MAX_BACKOFF_S)
        while not self._loop.is_stopping():
            poll_s = connector.stock.settings.poll_s
            pause = min(TICK_S, poll_s)
            try:
                with suppress(LeaseTaken):
                    self._pass(connector, schedule)
                backoff.reset()
            except Exception as error:  # a defect that one shop triggers must not stop the others
                schedule.poll_at = 0.0
                pause = max(pause, backoff.next_delay(), _requested_pause_s(error, poll_s))
                if not isinstance(error, OrderwrightError | LeaseLost):
                    log.exception("the pass failed", shop=connector.name)
                elif not isinstance(error, BreakerOpen):
                    log.warning("the pass was interrupted", shop=connector.name, reason=str(error))
            self._loop.sleep(pause)

    def _pass(self, connector: ShopConnector, schedule: "_Schedule") -> None:
        settings, now = connector.stock.settings, time.monotonic()
        poll, stock = now >= schedule.poll_at, now >= schedule.stock_at
        if not schedule.is_connected() or not (poll or connector.has_work()):
            return
        limit_s = max(settings.poll_s, TICK_S) if poll else schedule.poll_at - now
        with self._leases.hold(lease_name(subscription_name(connector.name)), outside=True) as lease:
            self._check_database()  # a copy may have replaced it since the last pass
            for entry in connector.sync(lease, poll=poll, stock=stock, limit_s=limit_s):
                level = {"problem": log.warning, "skip": log.debug}.get(entry.action, log.info)
                level("shop pass", shop=connector.name, **entry._asdict())
                stock = stock and entry.action != "stock later"
                if self._loop.is_stopping():
                    return
        schedule.poll_at = now + settings.poll_s if poll else schedule.poll_at
        schedule.stock_at = now + settings.stock_interval_s if poll and stock else schedule.stock_at


def _requested_pause_s(error: Exception, poll_s: float) -> float:
    """Return the shop's `Retry-After`. Only a rate limit may skip polls.

    WordPress's maintenance page always asks for ten minutes, even if the update takes seconds.
    """
    requested_s = (error.retry_after_s or 0) if isinstance(error, Transient) else 0
    return requested_s if isinstance(error, RateLimited) else min(requested_s, poll_s)


class _Schedule:
    """When a shop is next polled and its stock next published, on the monotonic clock."""

    def __init__(self, connector: ShopConnector) -> None:
        self.poll_at = self.stock_at = 0.0
        self._connector = connector
        self._has_warned = False

    def is_connected(self) -> bool:
        name = self._connector.name
        if self._connector.store.cursor(name):
            return True
        if not self._has_warned:
            self._has_warned = True
            log.warning(f"the shop waits for its start date; run `orderwright shops sync {name} --since DATE`")  # noqa: G004
        return False
