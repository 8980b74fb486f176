"""The polling loop loses neither a wake-up nor a request to stop."""

import time
from threading import Event, Thread

import pytest

from orderwright.application.support.concurrency.polling import PollingLoop

LONG_S = 30.0


def test_loop_that_was_stopped_before_it_runs_never_polls():
    loop = PollingLoop()
    loop.stop()
    loop.run(lambda: pytest.fail("the loop polled"))


def test_wake_and_stop_during_a_poll_skip_the_pause():
    loop, started = PollingLoop(), time.monotonic()
    actions = [loop.wake, loop.stop]

    def poll():
        actions.pop(0)()
        return LONG_S

    loop.run(poll)
    assert not actions
    assert time.monotonic() - started < LONG_S


def test_stop_ends_a_pause_and_a_sleep_in_other_threads():
    loop, polled = PollingLoop(), Event()
    threads = [
        Thread(target=loop.run, args=[lambda: polled.set() or LONG_S], daemon=True),
        Thread(target=loop.sleep, args=[LONG_S], daemon=True),
    ]
    for thread in threads:
        thread.start()
    assert polled.wait(LONG_S)
    loop.stop()
    for thread in threads:
        thread.join(LONG_S / 3)
        assert not thread.is_alive()


def test_wake_does_not_end_a_sleep():
    loop, started = PollingLoop(), time.monotonic()
    loop.wake()
    loop.sleep(0.05)
    assert time.monotonic() - started >= 0.04
