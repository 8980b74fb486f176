"""The benchmark workflow as a chain of Celery tasks on RabbitMQ.

Celery's manual recommends the gevent pool for I/O-bound tasks, and a large prefetch count for many short tasks. The
benchmark measures both, without results or gossip.
Durability matches Orderwright: durable queues and messages, publisher confirms, and acknowledgment after completion.
"""

import os
import sys
from functools import cache

from celery import Celery, Task, chain, signals
from psycopg_pool import ConnectionPool

from benchmarks.peers.job import STEPS, Job, Statement, make_order, submit_all

job = Job(int(os.environ["LATENCY_MS"]))
app = Celery("peers", broker=os.environ["BROKER_URL"])
app.conf.update(
    broker_transport_options={"confirm_publish": True},
    task_acks_late=True,
    task_ignore_result=True,
    task_reject_on_worker_lost=True,
    worker_enable_remote_control=False,
    worker_redirect_stdouts=False,
    worker_send_task_events=False,
)


@cache
def pool() -> ConnectionPool:
    """Create the pool on first use, so that each forked process has its own."""
    return ConnectionPool(os.environ["DATABASE_URL"], min_size=1, max_size=16, kwargs={"autocommit": True}, open=True)


def store(statement: Statement) -> None:
    with pool().connection() as connection:
        connection.execute(*statement, prepare=True)


def _task(number: int) -> Task:
    """Register the task for a step. As Celery recommends, it receives the order's number, not its contents."""

    def run(order: int) -> None:
        store(STEPS[number](job, make_order(order)))

    return app.task(run, name=STEPS[number].__name__)


TASKS = [_task(number) for number in range(len(STEPS))]


@signals.worker_ready.connect
def print_ready(**_: object) -> None:
    sys.stdout.write("ready\n")
    sys.stdout.flush()


def submit(order: int) -> None:
    store(job.place(make_order(order)))
    chain(*(task.si(order) for task in TASKS)).apply_async()


if __name__ == "__main__":
    pool().wait()
    print_ready()
    submit_all(submit, int(sys.argv[1]), int(sys.argv[2]))
    pool().close()
