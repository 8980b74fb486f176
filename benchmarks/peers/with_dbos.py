"""The benchmark workflow as a DBOS workflow, with one DBOS step per step and no broker.

Settings follow the DBOS reference: a queue with a per-process concurrency limit, and an executor ID per process. The
queue is polled 20 times per second. Each concurrent workflow has one thread and one connection.
"""

import os
import signal
import sys
import threading
from collections.abc import Callable

from dbos import DBOS, DBOSClient

from benchmarks.peers.job import STEPS, Job, make_order

CONCURRENCY = 16
QUEUE = "orders"
thread_state = threading.local()


def job() -> Job:
    """Return the current thread's job."""
    if not hasattr(thread_state, "job"):
        thread_state.job = Job(os.environ["DATABASE_URL"])
    current: Job = thread_state.job
    return current


def _step(number: int) -> Callable[[int], None]:
    def run(order: int) -> None:
        STEPS[number](job(), make_order(order))

    return DBOS.step(name=STEPS[number].__name__)(run)


DBOS_STEPS = [_step(number) for number in range(len(STEPS))]


@DBOS.workflow(name="process_order")
def process_order(order: int) -> None:
    for step in DBOS_STEPS:
        step(order)


def print_ready() -> None:
    sys.stdout.write("ready\n")
    sys.stdout.flush()


def work() -> None:
    """Run a worker until SIGTERM."""
    stopped = threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: stopped.set())
    DBOS(
        config={
            "name": "peers",
            "system_database_url": os.environ["SYSTEM_URL"],
            "application_version": "1",
            "executor_id": f"worker-{os.getpid()}",
            "log_level": "ERROR",
            "max_executor_threads": CONCURRENCY,
            "sys_db_pool_size": CONCURRENCY,
        }
    )
    DBOS.launch()
    DBOS.register_queue(QUEUE, worker_concurrency=CONCURRENCY, polling_interval_sec=0.05)
    print_ready()
    stopped.wait()
    DBOS.destroy()


def send(count: int) -> None:
    client = DBOSClient(system_database_url=os.environ["SYSTEM_URL"])
    print_ready()
    for number in range(count):
        client.enqueue({"queue_name": QUEUE, "workflow_name": "process_order", "app_version": "1"}, number)
    client.destroy()


if __name__ == "__main__":
    if sys.argv[1] == "work":
        work()
    else:
        send(int(sys.argv[1]))
