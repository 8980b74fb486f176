"""A shop with one order on the fake Stripe, and the actions of a Stripe Dashboard user."""

from dataclasses import replace
from datetime import timedelta

import msgspec
import pytest

from orderwright.application.back_office.payments.commands import (
    SyncAfterWebhook,
)
from orderwright.application.back_office.shipping.commands import ShipParcel
from orderwright.application.pipeline.projections.order_summary import fold_order
from orderwright.domain.order import HoldPlaced
from orderwright.domain.process import Policy
from orderwright.infrastructure.encryption.decrypting_gateway import DecryptingGateway
from tests.kit.orders import an_order
from tests.kit.repetitions import execute_again_if_asked
from tests.kit.servers.stripe import SECRET_KEY
from tests.kit.shop.faulty_stores import FaultyMemory
from tests.kit.shop.pipeline import InProcessPipeline, RecordingGateway, order_placed_request, step_once

TOTAL, CUPS_AND_SHIPPING = 4499, 1499
AUTOMATIC = {"capture_method": "automatic"}


class OneOrder(InProcessPipeline):
    """A shop with a manual warehouse and one order. Every action runs the worker until no job is due."""

    def __init__(self, account, secret_key=SECRET_KEY, **options):
        self.account, self.gateway, world = account, account.gateway(secret_key, **options), RecordingGateway()
        world._outside = DecryptingGateway(replace(world.services.gateways(), payments=self.gateway), world.key_store)
        super().__init__(FaultyMemory(), world)
        self.store.clock.now = self.started = account.now()
        self.policy = Policy(sync_payments=True, paid_before=("pi_", "cs_"), sender="person")
        self.handler = replace(self.handler, policy=self.policy)
        self.worker()

    def submit(self, token, stock=("cup", "pot"), **changes):
        for sku in stock:
            self.receive(sku)
        placed = msgspec.structs.replace(an_order(), payment_token=token, **changes)
        self.store.append([order_placed_request(placed, self.store, self.policy)])
        self.run()
        return token

    def paid(self, amount=TOTAL, **fields):
        """Pay at the checkout and save the card, so that a wrong second charge would succeed."""
        return self.account.paid(amount, customer=self.account.customer(), setup_future_usage="off_session", **fields)

    def run(self):
        for _ in range(200):
            if all(
                run.state == "dead" or (run.state == "ready" and run.due_at > self.store.now())
                for run in self.store.runs()
            ):
                return
            self.wake(self.workers[0], *sorted({job.key.order_id for job in self.store.runs()}))
            step_once(self.workers[0])
        pytest.fail(f"jobs keep running: {self.store.runs()} {self.event_types('o1')[-12:]}")

    def do(self, command, order_id="o1", **fields):
        execute_again_if_asked(self.handler, command(order_id, **fields), actor="ada")
        self.run()

    def wait(self, **duration):
        self.account.advance_clock(**duration)
        self.store.clock.advance(timedelta(**duration))
        self.close()  # its lease has expired
        self.workers.clear()
        self.worker()
        self.run()

    def notify(self):
        for _, event in self.gateway.list_events(self.started):
            self.do(
                SyncAfterWebhook, kind=event.kind, payment=event.payment, captured=event.captured, closed=event.closed
            )

    def summary(self):
        return fold_order(sorted(self.store.read_orders(["o1"]), key=lambda row: row.position))

    def picking(self, order_id="o1"):
        return [number for number, parcel in self.view(order_id).fulfillments.items() if parcel.picking]

    def ship(self):
        [parcel] = self.picking()
        self.do(ShipParcel, parcel=parcel)

    def holds(self):
        """Return the notes of the active holds by reason."""
        events = [row.event for row in self.store.read_orders(["o1"]) if isinstance(row.event, HoldPlaced)]
        return {event.reason: event.note for event in events if event.reason in self.view("o1").order.holds}

    def kept(self):
        """Return what Stripe has captured and not refunded, after checking that the order's ledger agrees."""
        payment, kept = self.view("o1").payment, 0
        for intent in self.account.all("payment_intent"):
            refunds = [refund for refund in self.account.all("refund") if refund["payment_intent"] == intent["id"]]
            refunded = sum(refund["amount"] for refund in refunds if refund["status"] != "failed")
            assert payment.captured_on(intent["id"]) == intent["amount_received"]
            assert payment.refunded_on(intent["id"]) == refunded
            assert intent["amount_capturable"] == 0
            kept += intent["amount_received"] - refunded
        assert not self.store.dead_letters()
        return kept


def refund(account, payment, amount=TOTAL):
    return account.post("refunds", {"payment_intent": payment, "amount": amount})["id"]


def capture(account, payment, amount=TOTAL, **fields):
    account.post(f"payment_intents/{payment}/capture", {"amount_to_capture": amount, **fields})


def cancel(account, payment):
    account.post(f"payment_intents/{payment}/cancel")
