"""Measure how much of a deployment's throughput outgoing webhooks cost.

Compares no webhook sender, a sender without endpoints, and one endpoint for `parcel.shipped`. The time runs from the
first submission until the last order is closed and the last webhook is delivered. The receiver uses plain HTTP on this
machine and does no work, so the result excludes TLS and the shop's application.
"""

import argparse
import re
import sys
from collections import defaultdict
from dataclasses import replace
from socketserver import StreamRequestHandler, ThreadingTCPServer
from statistics import median
from threading import Thread

import psycopg

from benchmarks.deployed import PROCESSES, Deployment, Result, deploy
from tests.waiting import await_that

SHIPPED = "SELECT count(*) FROM events WHERE type = 'HandedOver'"
DELIVERED = "SELECT count(*) FROM outgoing_webhook_deliveries WHERE state = 'delivered'"
ELAPSED_S = """
    SELECT extract(epoch FROM max(attempted_at)
        - (SELECT min(recorded_at) FROM events WHERE type = 'OrderPlaced'))::float
    FROM outgoing_webhook_deliveries"""


class Receiver(StreamRequestHandler):
    """Accepts every request. `http.server` would use as much CPU time as the sender."""

    def handle(self) -> None:
        length = 0
        for line in self.rfile:
            if match := re.match(rb"Content-Length: (\d+)", line):
                length = int(match[1])
            elif line == b"\r\n":
                self.rfile.read(length)
                self.wfile.write(b"HTTP/1.1 204 No Content\r\n\r\n")


def measure(deployment: Deployment) -> Result:
    """Process the orders. With an endpoint, fail unless every shipment is reported."""
    with deploy(deployment) as pipeline, psycopg.connect(pipeline.dsn, autocommit=True) as connection:
        result = pipeline.process_orders()
        if not deployment.setup:
            return result
        shipped = connection.execute(SHIPPED).fetchone()
        await_that(lambda: connection.execute(DELIVERED).fetchone() == shipped, within_s=300)
        [(elapsed_s,)] = connection.execute(ELAPSED_S)
        return replace(result, orders_per_s=min(result.orders_per_s, deployment.orders / elapsed_s))


def _cases(orders: int, url: str) -> dict[str, Deployment]:
    baseline = Deployment(orders=orders, environment={"ORDERWRIGHT_WEBHOOK_ALLOWED_NETWORKS": "127.0.0.1"})
    with_sender = replace(baseline, processes=[("webhook-sender",), *PROCESSES])
    subscribed = replace(with_sender, setup=[("webhooks", "add", url, "--event", "parcel.shipped")])
    return {"no sender": baseline, "no endpoints": with_sender, "one endpoint": subscribed}


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.outgoing_webhooks", description=__doc__)
    parser.add_argument("--orders", type=int, default=5000)
    parser.add_argument("--rounds", type=int, default=1)
    options = parser.parse_args()
    rates = defaultdict(list)
    with ThreadingTCPServer(("127.0.0.1", 0), Receiver) as server:
        server.socket.listen(64)
        Thread(target=server.serve_forever, daemon=True).start()
        cases = _cases(options.orders, f"http://127.0.0.1:{server.server_address[1]}/")
        for name in list(cases) * options.rounds:
            result = measure(cases[name])
            rates[name].append(result.orders_per_s)
            cpu = ", ".join(f"{role} {ms:.2f}" for role, ms in result.cpu_ms.items())
            sys.stdout.write(f"{name:14}{result.orders_per_s:5.0f} orders/s; CPU ms per order: {cpu}\n")
            sys.stdout.flush()
        server.shutdown()
    baselines = rates.pop("no sender")
    for name, values in rates.items():
        ratio = median(rate / baseline for rate, baseline in zip(values, baselines, strict=True))
        sys.stdout.write(f"{name}: {ratio:.0%} of the throughput without a sender\n")


if __name__ == "__main__":
    main()
