"""A shop that works in rounds. In each round, every service answers one call per slot of each worker."""

from collections import defaultdict
from datetime import timedelta
from itertools import count

from orderwright.application.pipeline.breakers.rate_limiter import RateLimiter
from orderwright.application.pipeline.breakers.worker_interfaces import AllClosed
from orderwright.domain.process import Policy
from orderwright.domain.process.core.jobs import Step
from orderwright.domain.process.steps.job_dependencies import dependency_of
from orderwright.infrastructure.messaging.wakeups import split_into_batches
from orderwright.infrastructure.simulator.settings import Behavior
from orderwright.workers.step_worker.call_pools import CallQueue, QueuedCall
from orderwright.workers.step_worker.mailbox import WakeUp
from tests.kit.shop.pipeline import step_once
from tests.kit.shop.shop import Shop
from tests.kit.worker_fakes import FakeTokenBucket

SLOTS = 2


class SlowShop(Shop):
    """A shop whose calls wait for the next round, and whose broker delivers each wake-up to one worker."""

    def __init__(self, workers, **policy):
        self.bucket = FakeTokenBucket(0)
        self.limiter = RateLimiter(AllClosed(), self.bucket)
        super().__init__(Policy(**policy), ["north"], behavior=Behavior(transit_ms=3_600_000))
        self.queues = defaultdict(CallQueue)
        self.messages = count()
        self.answered = []
        for _ in range(workers - 1):
            self.worker(lease=timedelta(days=1), warehouses=self.warehouses)
        for worker in self.workers:
            self._delay_calls(worker)

    def worker(self, **settings):
        return super().worker(grants=self.limiter, **settings)

    def _delay_calls(self, worker):
        execute = worker.calls.submit
        worker.calls.submit = lambda call: self.queues[execute, dependency_of(call.job)].put(
            QueuedCall(call=call, lease=0, at=0)
        )

    def send_wakeups(self, pairs):
        pairs = list(pairs)
        for step in Step:
            for batch in split_into_batches(step, [order_id for name, order_id in pairs if name == step], size=20):
                worker = self.workers[next(self.messages) % len(self.workers)]
                worker.mailbox.put(WakeUp(batch.orders, lambda: None, steps=[step]))

    def accept(self, *order_ids, is_checkout=True):
        self.place(*order_ids, is_checkout=is_checkout)
        self.send_wakeups((Step.RISK, order_id) for order_id in order_ids)

    def run_round(self):
        for worker in self.workers:
            self.bucket.tokens = 1
            step_once(worker)
            while worker.loop.is_busy():
                step_once(worker)
        for (execute, _), calls in self.queues.items():
            for _ in range(min(SLOTS, calls.qsize())):
                call = calls.get().call
                self.answered.append(call.job.key)
                execute(call)

    def rounds_until(self, condition):
        for rounds in range(500):
            if condition():
                return rounds
            self.run_round()
        raise AssertionError("the workers did not finish")

    def finish(self):
        self.rounds_until(lambda: all(job.due_at > self.store.now() for job in self.store.runs()))

    def called(self, step):
        return [key.order_id for key in self.answered if key.step is step]

    def rounds_to_label(self, order_id):
        self.accept(order_id)
        return self.rounds_until(lambda: order_id in self.called(Step.LABEL))

    def make_timers_due(self):
        self.finish()
        self.answered.clear()
        self.clock.advance(timedelta(hours=2))
        self.relay.poll()
