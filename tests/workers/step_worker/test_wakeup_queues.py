"""Frames of steps that cannot be served stay at the broker until they can."""

from collections.abc import Iterable
from dataclasses import replace

import pytest

from orderwright.domain.process.runs import Step
from orderwright.workers.step_worker.wakeup_queues import WakeUpQueues
from orderwright.workers.step_worker.worker import StepWorker
from tests.support.shop import PostgresShop, round_of
from tests.workers.step_worker.test_limited import ToldBreakers

STEPS = frozenset({Step.NOTIFY, Step.CAPTURE, Step.AUTHORIZE})


class Consumer:
    """Remembers which queues rest."""

    def __init__(self) -> None:
        self.connected = True
        self.resting: set[str] = set()

    def pause(self, queues: Iterable[str]) -> None:
        self.resting |= set(queues)

    def resume(self, queues: Iterable[str]) -> None:
        self.resting -= set(queues)


@pytest.fixture
def consumer() -> Consumer:
    return Consumer()


def worker_of(shop: PostgresShop, consumer: Consumer, breakers: ToldBreakers) -> StepWorker:
    return shop.worker(steps=STEPS, breakers=breakers, frames=WakeUpQueues(consumer, STEPS, "q.{}".format))


def pause(worker: StepWorker, *steps: Step) -> None:
    worker.adopt(replace(worker.conductor.settings, paused=frozenset(steps)))
    round_of(worker)


def test_the_queues_of_paused_steps_and_of_limited_dependencies_rest(shop: PostgresShop, consumer: Consumer) -> None:
    breakers = ToldBreakers("mail")
    worker = worker_of(shop, consumer, breakers)
    pause(worker, Step.CAPTURE, Step.LABEL)
    assert consumer.resting == {"q.notify", "q.capture"}
    pause(worker)
    assert consumer.resting == {"q.notify"}
    breakers.now_limited = {"payment"}
    round_of(worker)
    assert consumer.resting == {"q.authorize", "q.capture"}
    breakers.now_limited.clear()
    round_of(worker)
    assert consumer.resting == set()


def test_a_step_that_is_held_twice_over_goes_on_when_neither_holds_it_any_more(
    shop: PostgresShop, consumer: Consumer
) -> None:
    breakers = ToldBreakers("payment")
    worker = worker_of(shop, consumer, breakers)
    pause(worker, Step.CAPTURE)
    breakers.now_limited.clear()
    round_of(worker)
    assert consumer.resting == {"q.capture"}
    pause(worker)
    assert consumer.resting == set()
