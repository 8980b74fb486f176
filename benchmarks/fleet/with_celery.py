"""The slow call as one Celery task on RabbitMQ.

A worker reserves only the tasks that it runs, because a larger prefetch count distributes long tasks unevenly.
Durability matches Orderwright: a durable queue and messages, publisher confirms, and acknowledgment after completion.
"""

import os
import sys

from celery import Celery, signals  # type: ignore[import-untyped]

from benchmarks.fleet.slow_call import call_service
from benchmarks.peers.job import submit_all

CLIENTS = 8
app = Celery("fleet", broker=os.environ["BROKER_URL"])
app.conf.update(
    broker_transport_options={"confirm_publish": True},
    task_acks_late=True,
    task_ignore_result=True,
    task_reject_on_worker_lost=True,
    worker_enable_remote_control=False,
    worker_prefetch_multiplier=1,
    worker_redirect_stdouts=False,
    worker_send_task_events=False,
)
task = app.task(call_service, name="call_service")


@signals.worker_ready.connect  # type: ignore[untyped-decorator]
def print_ready(**_: object) -> None:
    print("ready", flush=True)


if __name__ == "__main__":
    app.finalize()
    with app.producer_or_acquire() as producer:
        producer.connection.connect()
    print_ready()
    orders, prefix = sys.argv[1:]
    submit_all(lambda number: task.delay(f"{prefix}{number}"), range(int(orders)), CLIENTS)
