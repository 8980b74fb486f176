"""Test harness that simulates several processes sharing a circuit breaker store and a fake clock."""

from collections.abc import Callable, Mapping, Sequence
from datetime import UTC, datetime, timedelta

from orderwright.application.pipeline.breakers.model import Breaker, Changed, Limits, State
from orderwright.application.pipeline.breakers.shared_breakers import SharedBreakers
from orderwright.domain.errors import OutcomeUnknown, StoreUnavailable, Unavailable
from orderwright.domain.process.core.jobs import Job, JobKey, Step
from tests.kit.memory.breakers import MemoryBreakers

START = datetime(2026, 1, 31, 12, 0, tzinfo=UTC)
LIMITS = Limits()
SERVER_ERROR = OutcomeUnknown("status 503")
REPLAYED_ERROR = OutcomeUnknown("status 500, as before", remembered=True)
UNREACHABLE = Unavailable("refused")


class Fleet:
    """Factory for `SharedBreakers` instances with a common store and clock."""

    def __init__(self) -> None:
        self.seconds = 1000.0
        self.backlog = 0
        self.store_down = False
        self.round_trips = 0
        self.store = FaultyBreakerStore(self)

    def process(self, name: str = "w", limits: Limits = LIMITS) -> SharedBreakers:
        breakers = SharedBreakers(
            self.store,
            process=name,
            limits=limits,
            clock=lambda: self.seconds,
            random=lambda: 0.5,
        )
        breakers.refresh()
        return breakers

    def now(self) -> datetime:
        return START + timedelta(seconds=self.seconds)

    def state(self) -> State:
        return self.store.read()[1].get("payment", Breaker(dependency="payment")).state


class FaultyBreakerStore(MemoryBreakers):
    """In-memory store that counts round trips and can be made unavailable."""

    def __init__(self, fleet: Fleet) -> None:
        super().__init__(fleet.now, lambda _, limit: min(fleet.backlog, limit))
        self.fleet = fleet
        self.after_read: Callable[[], object] = lambda: None

    def read(self) -> tuple[datetime, Mapping[str, Breaker]]:
        self._round_trip()
        found = super().read()
        after_read, self.after_read = self.after_read, lambda: None
        after_read()
        return found

    def lose_everything(self) -> None:
        self._breakers.clear()

    def compare_and_set(self, after: Breaker, changes: Sequence[Changed], *, process: str) -> bool:
        self._round_trip()
        return super().compare_and_set(after, changes, process=process)

    def _round_trip(self) -> None:
        self.fleet.round_trips += 1
        if self.fleet.store_down:
            raise StoreUnavailable("gone")


def run(number: int = 1) -> Job:
    return Job(JobKey(f"o-{number}", Step.CAPTURE), 1, number)


def calls(breakers: SharedBreakers, count: int, error: Exception | None = None, elapsed_s: float = 0.0) -> None:
    for number in range(count):
        breakers.admit("payment", run(number))
        breakers.report("payment", run(number), error, elapsed_s)


def open_breaker(fleet: Fleet, breakers: SharedBreakers) -> None:
    for number in range(LIMITS.window_calls):
        if fleet.state() is State.CLOSED:
            breakers.report("payment", run(number), SERVER_ERROR, 0.0)
    assert fleet.state() is State.OPEN


def half_open(fleet: Fleet, breakers: SharedBreakers, wanted: int = 10) -> int:
    fleet.seconds += LIMITS.open_s + 0.1
    breakers.refresh()
    return breakers.grant("payment", wanted)
