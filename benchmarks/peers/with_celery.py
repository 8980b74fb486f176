"""The benchmark workflow as a chain of Celery tasks on RabbitMQ.

Settings follow Celery's optimization guide for many short tasks: a prefetch of 64 per child, no results, no gossip.
Durability matches Orderwright: durable queues and messages, publisher confirms, and acknowledgment after completion.
"""

import os
import sys
from functools import cache

from celery import Celery, Task, chain, signals

from benchmarks.peers.job import STEPS, Job, make_order

app = Celery("peers", broker=os.environ["BROKER_URL"])
app.conf.update(
    broker_transport_options={"confirm_publish": True},
    task_acks_late=True,
    task_ignore_result=True,
    task_reject_on_worker_lost=True,
    worker_prefetch_multiplier=64,
    worker_redirect_stdouts=False,
    worker_send_task_events=False,
)


@cache
def job() -> Job:
    """Create the job on first use, so that each child process has its own connection."""
    return Job(os.environ["DATABASE_URL"])


def _task(number: int) -> Task:
    """Register the task for a step. As Celery recommends, it receives the order's number, not its contents."""

    def run(order: int) -> None:
        STEPS[number](job(), make_order(order))

    return app.task(run, name=STEPS[number].__name__)


TASKS = [_task(number) for number in range(len(STEPS))]


@signals.worker_ready.connect
def print_ready(**_: object) -> None:
    sys.stdout.write("ready\n")
    sys.stdout.flush()


def main() -> None:
    """Send the orders."""
    with app.producer_pool.acquire(block=True) as producer:
        print_ready()
        for order in range(int(sys.argv[1])):
            chain(*(task.si(order) for task in TASKS)).apply_async(producer=producer)


if __name__ == "__main__":
    main()
