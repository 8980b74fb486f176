"""A circuit breaker that pauses outgoing webhooks to an endpoint that keeps failing.

The breaker keeps its state in memory. Processes do not need to share that state, because only one process at a time
sends webhooks to a given endpoint.
"""

import time
from datetime import UTC, datetime
from http import HTTPStatus

from orderwright.application.breakers import model
from orderwright.application.breakers.call_window import CallWindow
from orderwright.application.breakers.model import Limits, State
from orderwright.application.breakers.state_machine import apply
from orderwright.application.concurrency.randomness import default_rng
from orderwright.application.ports.outgoing_webhooks import Response

LIMITS = Limits(permits=1, release_floor=20.0, doubling_s=2.0, burst_s=1.0, pause_cap_s=3_600.0)


class EndpointBreaker:
    """One endpoint's breaker. Not thread-safe. Report the responses of one batch before requesting the next."""

    def __init__(self) -> None:
        self._breaker = model.Breaker(dependency="webhook")
        self._window = CallWindow(LIMITS, time.monotonic())

    @property
    def state(self) -> State:
        return self._breaker.state

    def is_waiting(self) -> bool:
        """Return whether it is too early for any request, so that the sender need not look for due deliveries."""
        return _now() < (self._breaker.next_probe() or self._breaker.hold_until)

    def grant(self, due: int) -> int:
        """Return how many of the due deliveries may be sent now."""
        self._apply(model.BacklogMeasured(backlog=due))
        outputs = self._apply(model.RequestGrants(count=due, holder=""))
        return sum(output.count for output in outputs if isinstance(output, model.Granted))

    def report(self, subject: str, response: Response) -> None:
        """Record the response to a granted request."""
        why, jitter = response.summary, default_rng.random()
        if response.status == HTTPStatus.TOO_MANY_REQUESTS:
            self._apply(model.ReturnGrants(permits=frozenset(permit.id for permit in self._breaker.permits)))
            self._apply(model.Pause(seconds=response.retry_after_s, why=why, normal_rate=0.0))
        elif permits := self._breaker.permits:
            self._apply(model.ProbeFinished(permit=permits[0].id, succeeded=response.ok, why=why, jitter=jitter))
            self._window.clear(time.monotonic())
        elif trip := self._window.add(time.monotonic(), order_id=subject, failed=not response.ok, slow=False):
            self._apply(model.Trip(why=trip.reason, failure_rate=trip.failure_rate, normal_rate=0.0, jitter=jitter))

    def _apply(self, event: model.Input) -> tuple[model.Output, ...]:
        self._breaker, outputs = apply(self._breaker, event, _now(), LIMITS)
        return outputs


def _now() -> datetime:
    """Return the monotonic clock in the type that the state machine takes."""
    return datetime.fromtimestamp(time.monotonic(), UTC)
