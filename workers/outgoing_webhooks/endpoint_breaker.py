"""A circuit breaker that pauses outgoing webhooks to an endpoint that keeps failing.

Failures do not show whether the receiver is down or only rejects some orders. An open breaker therefore stops retries,
but allows first attempts until several of them in a row indicate an outage. Any success ends the open state.

The breaker keeps its state in memory. Processes do not need to share that state, because only one process at a time
sends webhooks to a given endpoint.
"""

import time
from collections.abc import Sequence
from datetime import UTC, datetime
from http import HTTPStatus

from orderwright.application.pipeline.breakers import model
from orderwright.application.pipeline.breakers.local_state import CallWindow
from orderwright.application.pipeline.breakers.model import Limits, State
from orderwright.application.pipeline.breakers.state_machine import apply
from orderwright.application.pipeline.ports.outgoing_webhooks import Delivery, Response
from orderwright.application.support.concurrency.randomness import default_rng

LIMITS = Limits(permits=1, release_floor=20.0, doubling_s=2.0, burst_s=1.0, pause_cap_s=3_600.0)
MAX_UNAVAILABLE = 5
MAX_SERVER_ERRORS = 100  # higher, because many applications respond with 500 to an order that they do not know
_UNAVAILABLE = {
    None,
    HTTPStatus.REQUEST_TIMEOUT,
    HTTPStatus.GONE,
    HTTPStatus.TOO_MANY_REQUESTS,
    HTTPStatus.BAD_GATEWAY,
    HTTPStatus.SERVICE_UNAVAILABLE,
    HTTPStatus.GATEWAY_TIMEOUT,
}


def indicates_outage(response: Response) -> bool:
    """Return whether the response suggests that the receiver cannot handle any request."""
    return response.status in _UNAVAILABLE or (response.status or 0) >= HTTPStatus.INTERNAL_SERVER_ERROR


class EndpointBreaker:
    """One endpoint's breaker. Not thread-safe. Responses may be reported in any order."""

    def __init__(self) -> None:
        self._breaker = model.Breaker(dependency="webhook")
        self._window = CallWindow(LIMITS, time.monotonic())
        self._unavailable = self._server_errors = 0  # consecutive failures of first attempts
        self._has_failed = False

    @property
    def state(self) -> State:
        return self._breaker.state

    @property
    def is_tripped(self) -> bool:
        return self.state in {State.OPEN, State.HALF_OPEN}

    @property
    def has_rejections(self) -> bool:
        """Whether the receiver has failed for some deliveries but does not seem to be down."""
        return self._has_failed and self._allows_first_attempts()

    def is_waiting(self) -> bool:
        """Return whether it is too early for any request, so that the sender need not look for due deliveries."""
        return not self._allows_first_attempts() and _now() < (self._breaker.next_probe() or self._breaker.hold_until)

    def grant(self, due: Sequence[Delivery]) -> Sequence[Delivery]:
        """Return the due deliveries that may be sent now."""
        self._apply(model.BacklogMeasured(backlog=len(due)))
        untried = [delivery for delivery in due if not delivery.attempts]
        if untried and self.is_tripped and self._allows_first_attempts():
            return untried
        return due[: self._request(len(due))]

    def report(self, delivery: Delivery, response: Response) -> None:
        """Record the response to a granted request."""
        self._count(delivery, response)
        why, jitter = response.summary, default_rng.random()
        if response.ok and self.state is State.OPEN and not self._breaker.is_paused(_now()):
            self._apply(model.Force(to=None, until=None, who="", why=why))  # makes a probe due
            self._request(1)  # this request counts as that probe
        if response.status == HTTPStatus.TOO_MANY_REQUESTS:
            self._apply(model.ReturnGrants(permits=frozenset(permit.id for permit in self._breaker.permits)))
            self._apply(model.Pause(seconds=response.retry_after_s, why=why, normal_rate=0.0))
        elif permits := self._breaker.permits:
            self._apply(model.ProbeFinished(permit=permits[0].id, succeeded=response.ok, why=why, jitter=jitter))
            self._window.clear(time.monotonic())
        elif trip := self._window.add(time.monotonic(), order_id=delivery.subject, failed=not response.ok, slow=False):
            self._apply(model.Trip(why=trip.reason, failure_rate=trip.failure_rate, normal_rate=0.0, jitter=jitter))

    def _count(self, delivery: Delivery, response: Response) -> None:
        """Count the signs of an outage. A failed retry is none, because its order may be the cause."""
        if not indicates_outage(response):
            self._unavailable = self._server_errors = 0
        elif not delivery.attempts:
            self._unavailable += response.status in _UNAVAILABLE
            self._server_errors += 1
        self._has_failed |= response.sent and not response.ok

    def _allows_first_attempts(self) -> bool:
        is_down = self._unavailable >= MAX_UNAVAILABLE or self._server_errors >= MAX_SERVER_ERRORS
        return not is_down and not self._breaker.is_paused(_now())

    def _request(self, count: int) -> int:
        outputs = self._apply(model.RequestGrants(count=count, holder=""))
        return sum(output.count for output in outputs if isinstance(output, model.Granted))

    def _apply(self, event: model.Input) -> tuple[model.Output, ...]:
        self._breaker, outputs = apply(self._breaker, event, _now(), LIMITS)
        return outputs


def _now() -> datetime:
    """Return the monotonic clock in the type that the state machine takes."""
    return datetime.fromtimestamp(time.monotonic(), UTC)
