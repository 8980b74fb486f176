"""Adjust how many concurrent calls a worker makes to an external service, based on the service's responses.

The concurrency limit rises when the service responds quickly and more calls are waiting to start. The limit falls when
the service slows down, fails or rejects calls because of rate limiting. This module only computes the limit; it
performs no I/O and reads no clock.

- If calls are waiting and latency is steady, the limit grows by up to 50% per round of calls, but by at most 32.
- If latency exceeds 1.75 times its value under low load plus 20 ms, or 60% of `call_deadline_s` or
  `breaker_slow_call_s`, the limit falls, but not below 16. Delays inside a busy worker do not count. While latency
  keeps the limit from growing, workers return to 16 every 30 s to measure the latency under low load again.
- A failure or timeout lowers the limit by one, but not below 16. If over 5% of calls fail, it grows slowly for 30 s.
- Each 429 lowers the limit by at most one, down to one call per second. The limit then grows slowly for 30 s.
- If the circuit breaker opens, or there are no calls for 5 s, a higher limit returns to 16, so that calls do not resume
  in a burst.
"""

from collections import Counter, defaultdict
from dataclasses import dataclass, field
from statistics import median
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from orderwright.application.pipeline.ports.health_queries import LimitCause

MIN_WINDOW_S = 0.3
MIN_SAMPLES = 5  # per operation and window, for a usable median
TARGET_FACTOR = 1.75
TARGET_MARGIN_S = 0.02
MIN_GRADIENT, STEADY_GRADIENT, MAX_GRADIENT = 0.75, 1.15, 1.5
MAX_INCREASE = 32  # if all added calls fail, they are still too few to open the circuit breaker
BASELINE_SAMPLES = 32  # fast calls finish first, so the first window alone would give too low a baseline
BASELINE_SMOOTHING = 0.25
BASELINE_PERIOD_S = 30.0
SUCCESSES_PER_STEP = 250
SECONDS_PER_STEP = 8.0  # growth over time, which lets a worker with a low limit catch up
MAX_STRAY_FAILURES, MAX_FAILURE_SHARE = 3, 0.05
SLOW_GROWTH_S = 30.0
SHORT_PAUSE_S, MAX_PAUSE_S = 0.1, 1.0
PERSISTENT_REJECTION_S = 60.0
IDLE_S = 5.0


@dataclass(slots=True)
class _Window:
    """The calls that have ended since the last adjustment."""

    started_at: float
    latencies: dict[str, list[float]] = field(default_factory=lambda: defaultdict(list))
    calls: int = 0
    failures: int = 0
    peak_demand: int = 0
    local_delay_s: float = 0.0


class AdaptiveLimit:
    """A concurrency limit, and the `cause` that keeps it from being higher. Not thread-safe.

    The class combines two standard algorithms:

    - A gradient limiter. After each window of calls, it multiplies the limit by target latency / measured latency. The
      target is a multiple of the baseline, which is the service's latency under low load.
    - Loss-based control, as in TCP congestion avoidance. A rejection (a rate limit response) lowers the limit at once,
      and undoing that decrease takes many calls or several seconds. Rejections therefore stay rare without
      coordination between workers.

    Only rejections take the limit below its initial value. A limit below 1 means one call at a time, with pauses.

    Times are seconds on a monotonic clock. Workers should use the same origin, so that they renew their baselines at
    the same moment. Otherwise each worker measures the queue that the others cause, and the baselines keep rising.
    """

    def __init__(self, *, initial: int, ceiling: int, max_latency_s: float, now: float) -> None:
        self.cause: LimitCause = "growing"
        self.rejection_pause_s = 0.0  # how long the slot of a rejected call must stay unused
        self._initial = min(initial, ceiling)
        self._ceiling = ceiling
        self._max_latency_s = max_latency_s
        self._limit = float(self._initial)
        self._baselines: dict[str, float] = {}
        self._sample_counts: Counter[str] = Counter()
        self._window = _Window(now)
        self._mean_latency_s = 0.0
        self._last_call_at = now
        self._measure_from = float("-inf")
        self._slow_growth_until = float("-inf")
        self._rejected_at = float("-inf")
        self._rejected_since: float | None = None

    @property
    def slots(self) -> int:
        """The number of calls that may run at once."""
        return max(1, int(self._limit))

    @property
    def pause_s(self) -> float:
        """The time to wait between calls."""
        return min(MAX_PAUSE_S, self._mean_latency_s * (1 / self._limit - 1)) if self._limit < 1 else 0.0

    def record_success(
        self, now: float, operation: str, latency_s: float, *, demand: int, local_delay_s: float
    ) -> None:
        """Record a response.

        `demand` counts the running and waiting calls. `local_delay_s` is how late the worker may have noticed the
        response because it was busy.
        """
        window = self._window
        if now - latency_s >= self._measure_from:
            window.latencies[operation].append(latency_s)
        window.peak_demand = max(window.peak_demand, demand)
        window.local_delay_s = max(window.local_delay_s, local_delay_s)
        self._mean_latency_s += (latency_s - self._mean_latency_s) * (0.05 if self._mean_latency_s else 1)
        self._rejected_since = None
        if now < self._slow_growth_until and demand > self.slots:
            steps = 1 / SUCCESSES_PER_STEP + min(MAX_PAUSE_S, now - self._last_call_at) / SECONDS_PER_STEP
            self._limit = min(self._ceiling, self._limit + steps * self._step())
        self._count_call(now)

    def record_failure(self, now: float) -> None:
        """Record a timeout, a connection error or a server error."""
        self._lower_to(self._limit - 1)
        self._window.failures += 1
        self._count_call(now)

    def record_rejection(self, now: float) -> None:
        """Record a rate limit response."""
        is_repeated = self._rejected_since is not None or now - self._rejected_at < MAX_PAUSE_S
        self.rejection_pause_s, self._rejected_at = MAX_PAUSE_S if is_repeated else SHORT_PAUSE_S, now
        lowest = min(1.0, self._mean_latency_s / MAX_PAUSE_S) or 1.0
        self._limit = max(lowest, self._limit - self._step())
        self.cause, self._slow_growth_until, self._last_call_at = "rejections", now + SLOW_GROWTH_S, now
        if self._rejected_since is None:
            self._rejected_since = now

    def is_always_rejected(self, now: float) -> bool:
        """Return whether the service has rejected every call for so long that a lower limit is unlikely to help."""
        return self._rejected_since is not None and now - self._rejected_since >= PERSISTENT_REJECTION_S

    def record_idle(self, now: float) -> None:
        """Record that no call is running. An unused limit expires, so that calls do not resume in a burst."""
        if now - self._last_call_at >= IDLE_S:
            self.restart()
            if now >= self._slow_growth_until:
                self._limit, self.cause = self._initial, "growing"

    def restart(self) -> None:
        """Discard all growth and the latency measurements."""
        self._lower_to(self._initial)
        self._baselines.clear()
        self._sample_counts.clear()
        self._window = _Window(self._last_call_at)

    def _step(self) -> float:
        """Return at most one slot, so that a burst of rejections removes only the excess calls."""
        return min(1.0, self._limit / 5)

    def _lower_to(self, limit: float) -> None:
        self._limit = min(self._limit, max(self._initial, limit))

    def _count_call(self, now: float) -> None:
        window, self._last_call_at = self._window, now
        window.calls += 1
        if window.calls < max(self._initial, self.slots) or now - window.started_at < MIN_WINDOW_S:
            return
        self._window = _Window(now)
        if window.failures > max(MAX_STRAY_FAILURES, MAX_FAILURE_SHARE * window.calls):
            self.cause, self._slow_growth_until = "failures", now + SLOW_GROWTH_S
        elif self.cause == "latency" and now // BASELINE_PERIOD_S != window.started_at // BASELINE_PERIOD_S:
            self.restart()  # the service may have become slower regardless of its load
            self._measure_from = now + 2 * self._mean_latency_s  # by then, its queue has drained
        else:
            self._adjust(window, may_grow=now >= self._slow_growth_until)

    def _adjust(self, window: _Window, *, may_grow: bool) -> None:
        is_saturated = window.peak_demand > self.slots
        latency_s, baseline_s = self._measure(window, is_low_load=window.peak_demand <= self._initial)
        target_s = min(self._max_latency_s, TARGET_FACTOR * baseline_s + TARGET_MARGIN_S)
        service_latency_s = latency_s - window.local_delay_s
        self._lower_to(max(2 * window.peak_demand, self._limit * MIN_GRADIENT))
        if service_latency_s > target_s:
            self._lower_to(self._limit * max(MIN_GRADIENT, target_s / service_latency_s))
        if not may_grow or not latency_s:
            return
        if is_saturated and service_latency_s > 0:
            gradient = MAX_GRADIENT if self._limit < self._initial else min(MAX_GRADIENT, max(1, target_s / latency_s))
            self._limit = min(self._ceiling, self._limit * gradient, self._limit + MAX_INCREASE)
        if service_latency_s * STEADY_GRADIENT > target_s:
            self.cause = "latency"
        elif latency_s * STEADY_GRADIENT > target_s or service_latency_s <= 0:
            self.cause = "worker"
        else:
            self.cause = "ceiling" if self._limit >= self._ceiling else "growing"

    def _measure(self, window: _Window, *, is_low_load: bool) -> tuple[float, float]:
        """Update the baselines. Return the latency and the baseline for the window's mix of operations, or zeros."""
        calls, latency_sum, baseline_sum = 0, 0.0, 0.0
        for operation, samples in window.latencies.items():
            if len(samples) < MIN_SAMPLES:
                continue
            latency_s = median(samples)
            if self._sample_counts[operation] < BASELINE_SAMPLES:
                self._sample_counts[operation] += len(samples)
                self._baselines[operation] = max(latency_s, self._baselines.get(operation, 0.0))
            baseline_s = self._baselines[operation]
            if latency_s < baseline_s / STEADY_GRADIENT or is_low_load:
                self._baselines[operation] += (latency_s - baseline_s) * BASELINE_SMOOTHING
            calls += len(samples)
            latency_sum += latency_s * len(samples)
            baseline_sum += baseline_s * len(samples)
        return (latency_sum / calls, baseline_sum / calls) if calls else (0.0, 0.0)
