"""Concurrent calls share a batch, but never wait for one to fill."""

from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from threading import Event

import pytest

from orderwright.application.support.concurrency import call_batching
from orderwright.application.support.concurrency.call_batching import CallBatcher
from orderwright.domain.errors import StoreUnavailable
from tests.kit.waiting import await_that


class Doubler:
    """Doubles numbers. A batch with 0 blocks until `release` is set, and one with an exception raises it."""

    def __init__(self):
        self.batches, self.release, self.call = [], Event(), CallBatcher(self._run)

    def _run(self, items):
        self.batches.append(list(items))
        if 0 in items:
            assert self.release.wait(20)
        for item in items:
            if isinstance(item, Exception):
                raise item
        return [2 * item for item in items]

    @contextmanager
    def behind_a_running_batch(self, *items):
        with ThreadPoolExecutor(len(items) + 1) as threads:
            threads.submit(self.call, 0)
            await_that(lambda: self.batches)
            try:
                yield [threads.submit(self.call, item) for item in items]
            finally:
                self.release.set()


@pytest.fixture
def doubler(monkeypatch):
    monkeypatch.setattr(call_batching, "MAX_WAIT_S", 60)
    return Doubler()


def shared_batch(doubler, *items):
    with doubler.behind_a_running_batch(*items) as calls:
        await_that(lambda: len(doubler.call._waiting) == len(items))
    return [call.exception() or call.result() for call in calls]


def test_sequential_calls_run_at_once(doubler):
    assert ([doubler.call(item) for item in (1, 2)], doubler.batches) == ([2, 4], [[1], [2]])


def test_calls_that_arrive_during_a_batch_form_the_next(doubler):
    assert shared_batch(doubler, 1, 2, 3) == [2, 4, 6]
    assert list(map(sorted, doubler.batches)) == [[0], [1, 2, 3]]


def test_an_unexpected_error_fails_only_its_own_call(doubler):
    bug = ValueError()
    assert shared_batch(doubler, 1, bug, 3) == [2, bug, 6]


def test_an_outage_fails_the_whole_batch_without_repeats(doubler):
    outage = StoreUnavailable("down")
    assert (shared_batch(doubler, 1, outage), len(doubler.batches)) == ([outage, outage], 2)


def test_a_blocked_batch_does_not_stop_later_calls():
    with Doubler().behind_a_running_batch(1) as [call]:
        assert call.result(10) == 2


def test_every_call_of_many_threads_gets_its_own_result(doubler):
    with ThreadPoolExecutor(16) as threads:
        assert list(threads.map(doubler.call, range(1, 2001))) == list(range(2, 4002, 2))
    assert sorted(item for batch in doubler.batches for item in batch) == list(range(1, 2001))
