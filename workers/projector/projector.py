"""The projector loop, which applies new events to the read models.

After each batch of events, the loop pauses for a quarter of a second, or for a second under steady load. A batch costs
about 25 statements however small it is, and the pause lets most orders pass all their steps within one. The loop skips
the pause while it has a backlog of events. When no events arrive, it sleeps until a writer notifies it.

Each batch is one transaction. If the database connection breaks, the loop retries the batch and loses no data.

Several projector processes can run at once. They divide the read model partitions evenly by taking a lease (an expiring
lock) on each partition. A projector that has lost a partition's lease cannot write to that partition.
"""

import time
from contextlib import suppress
from queue import Empty, SimpleQueue

from orderwright.application.pipeline.leases.balancer import PartitionBalancer
from orderwright.application.pipeline.ports.append_listener import MAX_SLEEP_S, AppendListener, NullAppendListener
from orderwright.application.pipeline.ports.projector import AdvanceResult, Projections
from orderwright.application.support.concurrency.backoff import Backoff
from orderwright.application.support.diagnostics.heartbeat_probes import HeartbeatPort, NullHeartbeat
from orderwright.application.support.diagnostics.logger import get_logger
from orderwright.domain.errors import Transient

log = get_logger()

PAUSE_S = 0.25
STEADY_LOAD_PAUSE_S = 1.0
STEADY_LOAD_EVENTS_PER_S = 400  # about 20 orders per second
STEADY_LOAD_BATCHES = 2  # one busy batch can be a single large order
HEALTHY_AFTER_S = 2.0  # longer than the interval between database queries, even on standby


class Projector:
    """Keep read models up to date until stopped.

    `stop` may be called before `run`, repeatedly, or from a signal handler. Without a partition balancer, the projector
    processes all partitions and contends with any other projector.
    """

    def __init__(
        self,
        projections: Projections,
        balancer: PartitionBalancer | None = None,
        heartbeat: HeartbeatPort | None = None,
        listener: AppendListener | None = None,
    ) -> None:
        self._projections = projections
        self._balancer = balancer
        self._stopping = False
        self._listener = listener or NullAppendListener()
        self._woken: SimpleQueue[None] = SimpleQueue()  # unlike `PollingLoop`, safe to use from a signal handler
        self._backoff = Backoff()
        self._failed_at = float("-inf")
        self._busy_batches = 0  # consecutive batches at the rate of a steady load
        self._heartbeat = heartbeat or NullHeartbeat()

    def run(self) -> None:
        """Run until stopped. The caller then closes the lease manager, which other roles may share."""
        self._listener.listen(self.wake)
        try:
            while not self._stopping:
                pause_s = self._run_once()
                self._heartbeat.beat(reached=time.monotonic() - self._failed_at > HEALTHY_AFTER_S)
                if pause_s and not self._stopping:
                    with suppress(Empty):
                        self._woken.get(timeout=pause_s)
        finally:
            self._projections.close()

    def stop(self) -> None:
        """Make `run` return after the current iteration."""
        self._stopping = True
        self.wake()

    def wake(self) -> None:
        """Interrupt the current pause."""
        if self._woken.empty():
            self._woken.put(None)

    def _run_once(self) -> float:
        """Run one iteration. Return the number of seconds to sleep afterwards."""
        try:
            held = None if self._balancer is None else self._balancer.held()
            if held is not None and not held:
                return self._idle_pause_s()
            result = self._projections.advance(held)
        except Transient as error:
            return self._back_off(error)
        if self._balancer is not None:
            self._balancer.drop(result.lost)
            if result.changed:
                self._balancer.request_rebalance()
        if self._backoff.failures:
            log.info("projector.recovered", failures=self._backoff.failures)
            self._backoff.reset()
        for stop in result.stopped:
            advice = "run `orderwright projections status` for the reason"  # which can contain personal data
            log.error("projection.stopped", projection=stop.name, position=stop.position, advice=advice)
        return self._next_pause_s(result)

    def _next_pause_s(self, result: AdvanceResult) -> float:
        if result.more:
            return 0.0
        last_pause_s = STEADY_LOAD_PAUSE_S if self._busy_batches >= STEADY_LOAD_BATCHES else PAUSE_S
        is_busy = result.events >= STEADY_LOAD_EVENTS_PER_S * last_pause_s
        self._busy_batches = self._busy_batches + 1 if is_busy else 0
        if self._busy_batches >= STEADY_LOAD_BATCHES:
            return STEADY_LOAD_PAUSE_S
        return PAUSE_S if result.events or result.held_back else self._idle_pause_s()

    def _idle_pause_s(self) -> float:
        """Return how long to sleep after a period without events."""
        return MAX_SLEEP_S if self._listener.can_sleep() else PAUSE_S

    def _back_off(self, error: Transient) -> float:
        self._failed_at = time.monotonic()
        pause_s = self._backoff.next_delay()
        if self._backoff.failures == 1:
            log.warning("projector.waiting", reason=error.reason)
        return pause_s
