"""Test that two always-failing orders in a low-traffic shop are dead-lettered and stop tripping the breaker.

The real worker loop and breakers run on a fake clock.
"""

from collections.abc import Sequence
from datetime import timedelta
from random import Random

from orderwright.application.breakers.shared_breakers import SharedBreakers
from orderwright.application.engine.retry import RetryPolicy, RetryTable
from orderwright.domain.errors import OutcomeUnknown
from orderwright.domain.outside import Answer, AuthorizePayment, Request
from orderwright.domain.process.core.jobs import JobRow, Step
from orderwright.workers.step_worker.dependencies import Dependencies
from orderwright.workers.step_worker.lease import WorkerLease
from orderwright.workers.step_worker.loop import WorkerLoop
from orderwright.workers.step_worker.mailbox import CallResult, Mailbox
from orderwright.workers.step_worker.service_calls import CallDispatcher
from orderwright.workers.step_worker.settings import WorkerSettings
from tests.kit.memory.breakers import MemoryBreakers
from tests.kit.memory.store import MemoryStore
from tests.kit.orders import NOON
from tests.kit.shop.pipeline import RecordingGateway, new_order_request

BAD = ("bad-1", "bad-2")
ORDER_INTERVAL_S = 60.0
ITERATION_S = 0.5
HOUR_S = 3600.0


class SelectivelyFailingGateway(RecordingGateway):
    """Fake gateway that fails every authorization of the `BAD` orders."""

    def call(self, request: Request, *, inquire_first: bool, **kwargs: object) -> Answer:
        if isinstance(request, AuthorizePayment) and request.order_id in BAD:
            self.calls.append((request, inquire_first))
            raise OutcomeUnknown("status 500")
        return super().call(request, inquire_first=inquire_first, **kwargs)  # type: ignore[arg-type]


class LowTrafficShop:
    """A shop with one worker and one valid order per minute."""

    def __init__(self) -> None:
        self.seconds, self.good = 0.0, 0
        rng = Random(1)
        self.store = MemoryStore(lambda: NOON + timedelta(seconds=self.seconds), rng.random)
        self.breaker_store = MemoryBreakers(self.store.now, lambda steps, limit: len(self._waiting(steps)[:limit]))
        self.gateway, mailbox = SelectivelyFailingGateway(), Mailbox()
        breakers = SharedBreakers(
            self.breaker_store,
            process="w",
            restore_attempts=self.store.restore_attempts,
            clock=lambda: self.seconds,
            random=rng.random,
        )
        lease = WorkerLease(self.store, "w", timedelta(days=1), lambda: None, lambda: self.seconds)
        calls = CallDispatcher(
            self.gateway,
            lambda run, answer: mailbox.put(CallResult(run, answer)),
            threads=0,
            breakers=breakers,
            clock=lambda: self.seconds,
            lease=lease.current_epoch,
        )
        deps = Dependencies(
            store=self.store,
            calls=calls,
            send_wakeups=lambda _: None,
            mailbox=mailbox,
            lease=lease,
            breakers=breakers,
            grants=breakers,
            clock=lambda: self.seconds,
            random=rng.random,
        )
        self.worker = WorkerLoop(
            deps, WorkerSettings(name="w", threads=0, retry=RetryTable(default=RetryPolicy(attempts=8)))
        )
        self.place(*BAD)

    def _waiting(self, steps: Sequence[Step]) -> list[JobRow]:
        now, rows = self.store.now(), self.store.runs()
        return [row for row in rows if row.state == "ready" and row.due_at <= now and row.key.step in steps]

    def place(self, *order_ids: str) -> None:
        self.store.append([new_order_request(order_id, self.store) for order_id in order_ids])

    def simulate(self, hours: float) -> None:
        until = self.seconds + hours * HOUR_S
        while self.seconds < until:
            if self.seconds >= self.good * ORDER_INTERVAL_S:
                self.good += 1
                self.place(f"good-{self.good}")
            self.worker.run_once()
            self.seconds += ITERATION_S


def test_orders_that_always_fail_become_dead_letters_while_others_are_served() -> None:
    shop = LowTrafficShop()
    shop.simulate(hours=1)
    assert {
        dead_letter.order_id for dead_letter in shop.store.dead_letters() if dead_letter.step == "authorize"
    } == set(BAD)
    calls = len(shop.gateway.requests(AuthorizePayment)) - shop.good
    assert calls < 100
    openings = len(shop.breaker_store.transitions("payment", 10_000))
    shop.simulate(hours=1)
    assert len(shop.breaker_store.transitions("payment", 10_000)) <= openings + 2
    assert len(shop.gateway.requests(AuthorizePayment)) - shop.good <= calls + 1
