"""Count the authorizations that pass a checkout, and the statements per callback. Exits with status 1 above a bound.

- Authorizations: a file has passed its risk checks and waits for `rates.payment`. The count is the median, over five
  checkouts, of the file's authorizations that start between a checkout's acceptance and its own authorization. The low
  rate keeps the machine's speed out of the count: a checkout must stall for three seconds to reach the bound, whereas
  one that waits behind the file is passed by most of its orders.
- Statements: this thread processes an inbox in which each callback concerns a pending authorization. The count includes
  the wake-ups, but not the receipt of a callback or the worker's lookup.
- Notifications: the payments of those five checkouts must be announced to waiting clients, and none of the file's.
- Reads: a client waits two seconds for an order that does not change. It reads the order at the start and at the end.
"""

import signal
import sys
import time
from contextlib import suppress
from statistics import median

from benchmarks.checkout_wait.measurements import ARE_PENDING, IS_INBOX_EMPTY, STORE_CALLBACKS
from benchmarks.commit_comparison import count_work
from benchmarks.deployed import Deployment, Pipeline, deploy
from benchmarks.peers.job import make_order
from benchmarks.peers.systems import Workload, start_orderwright, submission
from orderwright.application.pipeline.settings.loader import load
from orderwright.entrypoints.bootstrap import Runtime
from orderwright.models import Order

AUTHORIZATIONS = "checkout: a file's authorizations that start before its own"
STATEMENTS = "callback: statements"
NOTIFICATIONS = "checkout: missing or needless notifications"
READS = "waiting client: reads of an unchanged order"
BOUNDS = {AUTHORIZATIONS: 30, NOTIFICATIONS: 0, READS: 2, STATEMENTS: 0.5}
ORDERS = 300
PAYMENTS_PER_S = 10
CHECKOUTS = 5
CHECKOUT_INTERVAL_S = 0.33
HAS_EVENTS = "SELECT count(*) >= %s FROM events WHERE type = %s"
HAVE_STARTED = "SELECT count(*) = %s FROM events WHERE stream = ANY (%s) AND type = 'AuthorizationStarted'"
STARTED_BETWEEN = """
    SELECT count(*) FROM events
    WHERE type = 'AuthorizationStarted' AND stream <> ALL (%s)
        AND position > (SELECT min(position) FROM events WHERE stream = 'order-' || %s)
        AND position < (SELECT min(position) FROM events WHERE stream = 'payment-' || %s)"""
PENDING_ORDERS = "SELECT array_agg(order_id) FROM step_runs WHERE step = 'authorize'"


def measure() -> dict[str, float]:
    return {**_count_checkouts(), STATEMENTS: _statements_per_callback()}


def _count_checkouts() -> dict[str, float]:
    with start_orderwright(Workload(orders=1)) as system:
        pipeline = system.pipeline
        pipeline.cli("settings", "set", f"rates.payment={PAYMENTS_PER_S}", "--reason", "benchmark")
        system.kill_workers()  # new workers know the rate before their first claim
        system.submit_file(system.next_numbers(ORDERS))
        system.database.execute("LISTEN orderwright_waiters")
        system.start_workers()
        pipeline.wait_until(HAS_EVENTS, ORDERS, "RiskAssessed")
        numbers = system.next_numbers(CHECKOUTS)
        with pipeline.client() as client:
            for number in numbers:
                client.submit(submission(number))
                time.sleep(CHECKOUT_INTERVAL_S)
        order_ids = [make_order(number)["order_id"] for number in numbers]
        payments = [f"payment-{order_id}" for order_id in order_ids]
        pipeline.wait_until(HAVE_STARTED, CHECKOUTS, payments)
        passed = median(pipeline.row(STARTED_BETWEEN, payments, order_id, order_id)[0] for order_id in order_ids)
        notified = {notice.payload for notice in system.database.notifies(timeout=30, stop_after=CHECKOUTS)}
        system.kill_workers()
        reads = list[Order]()
        with pipeline.client() as client, suppress(TimeoutError):
            client.wait_for(make_order(ORDERS - 1)["order_id"], reads.append, timeout=2)
    return {AUTHORIZATIONS: passed, NOTIFICATIONS: len(notified ^ set(order_ids)), READS: len(reads)}


def _statements_per_callback() -> float:
    with deploy(Deployment(orders=ORDERS, processes=[["worker"]])) as pipeline:
        pipeline.simulator.behave(pending_share=1.0, pending_ms=3_600_000)
        pipeline.cli("submit", "orders.jsonl")
        pipeline.wait_until(ARE_PENDING, ORDERS)
        pipeline.kill_workers()
        pipeline.row(STORE_CALLBACKS, *pipeline.row(PENDING_ORDERS))
        statements = _process_inbox(pipeline)
        assert pipeline.row(IS_INBOX_EMPTY)[0], "some callbacks were not processed"
        assert not pipeline.row(ARE_PENDING, 1)[0], "some callbacks did not make their jobs due"
    return statements / ORDERS


def _process_inbox(pipeline: Pipeline) -> float:
    with pipeline.settings(), Runtime(load()[0]) as runtime:
        processor = runtime.webhooks.processor(runtime.messaging.wakeup_sender())
        return count_work(lambda: iter(processor.process_batch, 0))["statements"]


def main() -> None:
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # run cleanup, which stops the servers
    counts = measure()
    for name, bound in BOUNDS.items():
        print(f"{name:66}{counts[name]:>7.2f}  at most {bound:>4}  {'ok' if counts[name] <= bound else 'TOO HIGH'}")
    sys.exit(any(counts[name] > bound for name, bound in BOUNDS.items()))


if __name__ == "__main__":
    main()
