"""Count the provider requests for a paid order whose parcel waits on the pick list for a week.

A real worker runs the Stripe and EasyPost adapters against their fakes, with an in-memory store and a simulated clock.
The counts therefore do not depend on the machine. They omit the poll of Stripe's events, which all orders share and
which `benchmarks.idle` counts.
"""

import argparse
import os
import subprocess
import sys
from contextlib import ExitStack, closing
from dataclasses import replace
from datetime import timedelta
from pathlib import Path
from typing import NamedTuple
from unittest.mock import patch

from orderwright.application.pipeline.settings.loader import load
from orderwright.entrypoints.bootstrap.process_config import policy
from orderwright.infrastructure.encryption.decrypting_gateway import DecryptingGateway
from orderwright.infrastructure.gateways.adapter_selection import build_router
from orderwright.infrastructure.gateways.easypost import carrier
from orderwright.infrastructure.gateways.in_memory_shipment_ids import MemoryShipments
from orderwright.infrastructure.gateways.inprocess import StatelessServices
from orderwright.infrastructure.simulator.stripe.request_handler import RequestHandler
from tests.kit.keys import MASTER_KEY_ENV
from tests.kit.logs import capture_logs
from tests.kit.orders import an_order
from tests.kit.servers import easypost
from tests.kit.servers.stripe import InProcessAccount
from tests.kit.shop.faulty_stores import FaultyMemory
from tests.kit.shop.pipeline import InProcessPipeline, RecordingGateway, drive

DAYS = 7


class DailyRequests(NamedTuple):
    carrier: float
    stripe: float


def measure(*, has_webhook: bool) -> DailyRequests:
    """Return the average requests per day, from the moment at which the parcel is on the pick list."""
    store = FaultyMemory()
    stripe = InProcessAccount(RequestHandler(lambda: store.now().timestamp()))
    with ExitStack() as stack:
        stack.enter_context(capture_logs())
        for module in (carrier, easypost):
            stack.enter_context(patch.object(module, "datetime")).now = lambda _zone: store.now()
        account = stack.enter_context(closing(easypost.FakeEasyPost()))
        values = account.settings("north") | {
            "warehouses": "north",
            "warehouse_service": "manual",
            "gateway_url": account.url,
        }
        if not has_webhook:
            del values["easypost_webhook_secret"]
        shipments = MemoryShipments()
        # Webhooks about other parcels keep arriving. The adapter caches their time by the real clock.
        end_of_run = store.now() + timedelta(days=DAYS)
        stack.enter_context(patch.object(shipments, "last_webhook_at", return_value=end_of_run, create=True))
        configured = build_router(load(values, environment=MASTER_KEY_ENV)[0], stack, None, shipments)
        router = replace(
            StatelessServices().gateways(),
            payments=stripe.gateway(),
            carrier=configured.carrier,
            label_defaults=configured.label_defaults,
        )
        shop = InProcessPipeline(store, DecryptingGateway(router, RecordingGateway().key_store))
        stack.callback(shop.close)
        shop.policy = policy(load(values | {"payment_service": "stripe"}, environment=MASTER_KEY_ENV)[0])
        shop.worker(lease=timedelta(days=2 * DAYS))
        shop.receive()
        shop.place("o1", payment_token=stripe.paid(an_order().total.amount, capture_method="automatic"))

        def run_due_jobs() -> None:
            drive(shop, lambda: all(job.due_at > store.now() for job in store.runs()), wake_ready_jobs=True)

        run_due_jobs()
        to_carrier = stack.enter_context(patch.object(account, "respond", wraps=account.respond))
        to_stripe = stack.enter_context(patch.object(stripe.handler, "handle", wraps=stripe.handler.handle))
        end = store.now() + timedelta(days=DAYS)
        while (due := min(job.due_at for job in store.runs())) <= end:
            store.clock.advance(due - store.now())
            run_due_jobs()
        assert shop.view("o1").fulfillments[1].picking, "the parcel left the pick list"
        return DailyRequests(carrier=to_carrier.call_count / DAYS, stripe=to_stripe.call_count / DAYS)


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.waiting", description=__doc__)
    parser.add_argument("--compare", type=Path, metavar="EXE", help=".venv/bin/orderwright in another release's clone")
    other = parser.parse_args().compare
    for name, has_webhook in (("without a webhook", False), ("with a webhook", True)):
        daily = measure(has_webhook=has_webhook)
        sys.stdout.write(f"{name:18}{daily.carrier:6.1f} carrier requests and {daily.stripe:.1f} Stripe reads a day\n")
    if other:
        sys.stdout.write(f"{other}:\n")
        sys.stdout.flush()
        clone = other.absolute().parents[2]  # its in-memory store matches its worker
        environment = os.environ | {"PYTHONPATH": str(clone)}
        subprocess.run([other.with_name("python"), "-BP", __file__], env=environment, check=True)


if __name__ == "__main__":
    main()
