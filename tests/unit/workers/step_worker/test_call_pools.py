"""Test the sequence of a pool's queued calls, and when its service counts as fast."""

from itertools import count
from types import SimpleNamespace

import pytest

from orderwright.domain.process.core.jobs import Job, JobKey, Step
from orderwright.workers.step_worker.call_pools import CallQueue, ConcurrencyControl, QueuedCall


def test_checkout_calls_pass_the_backlog_without_starving_it():
    queue = CallQueue()
    queue.put(None)  # closing the pool must wake a thread after the last call
    for order_id in ("b1", "b2", "b3", "b4", "c1", "c2"):
        job = Job(JobKey(order_id, Step.AUTHORIZE), 1, 1, is_checkout=order_id.startswith("c"))
        queue.put(QueuedCall(call=SimpleNamespace(job=job), lease=0, at=0))
    assert [queue.get().call.job.key.order_id for _ in range(6)] == ["c1", "b1", "c2", "b2", "b3", "b4"]
    assert (queue.get(), queue.empty()) == (None, True)


@pytest.mark.parametrize(
    ("service", "is_fast"),
    [
        ("carrier", True),
        ("carrier:other", True),
        ("mail", True),
        ("risk", False),
        ("payment", False),
        ("step:erp", False),
    ],
)
def test_a_growing_limit_makes_a_service_fast_only_after_the_allocation(service, is_fast):
    pool = SimpleNamespace(dependency=service, size=0, fast_batches=0, demand=lambda: 32)
    pool.resize = lambda size: setattr(pool, "size", size)
    control = ConcurrencyControl(pool, count(step=0.02).__next__, initial=16, ceiling=256, max_latency_s=2.5)
    assert not pool.fast_batches
    for _ in range(40):
        control.record("call", object(), 0.3, 0.0)
    assert pool.size > 16
    assert bool(pool.fast_batches) is is_fast
