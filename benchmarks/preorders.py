"""Measure the CPU time for ten times the paid preorders of one SKU. Linear growth gives 10, and the aim is at most 11.

`orderwright run` takes orders that were paid at a fake Stripe, reserves their stock, and then handles Stripe's webhooks
for them. With `--compare`, the benchmark also measures another checkout.
"""

import argparse
import signal
import sys
from contextlib import closing
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from pathlib import Path

import orjson

from benchmarks.checkout import api_port
from benchmarks.deployed import IS_IDLE, ONE_PROCESS, Deployment, deploy
from benchmarks.resource_usage import CpuMeter, postmaster_of
from tests.kit.deployment.fake_providers import WebhookSender
from tests.kit.orders import order_document
from tests.kit.servers.stripe import SECRET_KEY, WEBHOOK_SECRET, StripeAccount

PRICE = 2500
QUEUED = "SELECT count(DISTINCT data ->> 'order_id') FROM events WHERE type = 'StockBackordered'"
INBOX_IS_EMPTY = "SELECT NOT EXISTS (SELECT FROM hints WHERE followed_at IS NULL)"


def measure(deployment: Deployment) -> dict[str, float]:
    """Return the CPU seconds of `run` and of PostgreSQL. Fail unless every order has joined the queue."""
    with closing(StripeAccount()) as stripe:
        environment = {
            "ORDERWRIGHT_PAYMENT_SERVICE": "stripe",
            "ORDERWRIGHT_STRIPE_SECRET_KEY": SECRET_KEY,
            "ORDERWRIGHT_STRIPE_URL": stripe.url,
            "ORDERWRIGHT_STRIPE_WEBHOOK_SECRET": WEBHOOK_SECRET,
        }
        with deploy(replace(deployment, environment=environment, processes=ONE_PROCESS)) as pipeline:
            webhooks = WebhookSender(stripe, api_port(pipeline))
            orders = [_preorder(number, stripe) for number in range(deployment.orders)]
            (pipeline.simulator.folder / "preorders.jsonl").write_bytes(b"\n".join(orders))
            meter = CpuMeter({"run": pipeline.pids("run")[:1], "PostgreSQL": [postmaster_of(pipeline.dsn)]})
            pipeline.cli("submit", "preorders.jsonl")
            pipeline.wait_until(IS_IDLE)
            assert pipeline.row(QUEUED) == (deployment.orders,), "some preorders have not joined the queue"
            webhooks.deliver(webhooks.pending())
            pipeline.wait_until(INBOX_IS_EMPTY)
            pipeline.wait_until(IS_IDLE)
            used = meter.used()
            assert not webhooks.pending(), "some webhooks were rejected"
            return used


def _preorder(number: int, stripe: StripeAccount) -> bytes:
    line = {"sku": "PREORDER", "quantity": 1, "amount": PRICE}
    order = order_document(f"P{number:07d}", line, shipping=0, token=stripe.paid(PRICE, capture_method="automatic"))
    return orjson.dumps(order | {"not_before": datetime.now(UTC).date() + timedelta(days=30)})


def main() -> None:
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # run cleanup, which stops the servers
    parser = argparse.ArgumentParser(prog="python -m benchmarks.preorders", description=__doc__)
    parser.add_argument("--orders", type=int, default=300, help="orders in the smaller run")
    parser.add_argument("--compare", type=Path, metavar="EXECUTABLE", help="another checkout's `orderwright` command")
    options = parser.parse_args()
    deployments = {"this checkout": Deployment(orders=options.orders)}
    if options.compare:
        deployments["other checkout"] = Deployment(orders=options.orders, executable=options.compare.absolute())
    print(f"CPU time for {options.orders} and {10 * options.orders} preorders of one SKU")
    for name, deployment in deployments.items():
        small = measure(deployment)
        large = measure(replace(deployment, orders=10 * options.orders))
        for role, seconds in small.items():
            print(
                f"{name}, {role}: {seconds:.1f} s, {large[role]:.1f} s, {large[role] / seconds:.1f} times", flush=True
            )


if __name__ == "__main__":
    main()
