"""Tests that a worker pauses the broker queues of steps that it cannot currently execute."""

from collections.abc import Iterable
from dataclasses import replace

import pytest

from orderwright.domain.process.core.jobs import Step
from orderwright.workers.step_worker.broker_subscriptions import WakeUpQueues
from orderwright.workers.step_worker.worker import StepWorker
from tests.kit.shop.pipeline import PostgresPipeline, step_once
from tests.kit.worker_fakes import FakeBreakers

STEPS = frozenset({Step.NOTIFY, Step.CAPTURE, Step.AUTHORIZE})


class FakeConsumer:
    """Record which queues are paused."""

    def __init__(self) -> None:
        self.connected = True
        self.paused: set[str] = set()

    def pause(self, queues: Iterable[str]) -> None:
        self.paused |= set(queues)

    def resume(self, queues: Iterable[str]) -> None:
        self.paused -= set(queues)


@pytest.fixture
def consumer() -> FakeConsumer:
    return FakeConsumer()


def worker_of(shop: PostgresPipeline, consumer: FakeConsumer, breakers: FakeBreakers) -> StepWorker:
    return shop.worker(steps=STEPS, breakers=breakers, wakeups=WakeUpQueues(consumer, STEPS, "q.{}".format))


def pause(worker: StepWorker, *steps: Step) -> None:
    worker.apply_settings(replace(worker.loop.settings, paused=frozenset(steps)))
    step_once(worker)


def test_queues_of_paused_steps_and_limited_services_are_paused(shop: PostgresPipeline, consumer: FakeConsumer) -> None:
    breakers = FakeBreakers("mail")
    worker = worker_of(shop, consumer, breakers)
    pause(worker, Step.CAPTURE, Step.LABEL)
    assert consumer.paused == {"q.notify", "q.capture"}
    pause(worker)
    assert consumer.paused == {"q.notify"}
    breakers.now_limited = {"payment"}
    step_once(worker)
    assert consumer.paused == {"q.authorize", "q.capture"}
    breakers.now_limited.clear()
    step_once(worker)
    assert consumer.paused == set()


def test_queue_resumes_only_when_neither_paused_nor_limited(shop: PostgresPipeline, consumer: FakeConsumer) -> None:
    breakers = FakeBreakers("payment")
    worker = worker_of(shop, consumer, breakers)
    pause(worker, Step.CAPTURE)
    breakers.now_limited.clear()
    step_once(worker)
    assert consumer.paused == {"q.capture"}
    pause(worker)
    assert consumer.paused == set()
