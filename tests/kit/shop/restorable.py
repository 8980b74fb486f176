"""The part of `Shop` that backs up and restores its store while the providers keep their state, and the fake Stripe."""

import sqlite3
from collections import Counter
from contextlib import closing, contextmanager
from dataclasses import replace
from datetime import timedelta

import orjson
from msgspec import structs

from orderwright.application.back_office.reconcile.payments import PaymentReconciler
from orderwright.application.back_office.reconcile.stock import reconcile_stock
from orderwright.application.back_office.recovery.orders import OrderRecovery
from orderwright.application.pipeline.engine.job_queue_repair import rebuild_job_queue
from orderwright.application.pipeline.ports.store import AppendRequest
from orderwright.domain.outside import ListedCall
from orderwright.domain.process import Policy
from orderwright.domain.process.core.restore import Restore
from orderwright.infrastructure.gateways import responses
from orderwright.infrastructure.gateways.lost_calls import LabelHistory, PaymentHistory, services_without_history
from orderwright.infrastructure.simulator.payments import list_transactions
from orderwright.infrastructure.simulator.stripe.request_handler import RequestHandler
from tests.kit.payments.storage import Bindings
from tests.kit.servers.stripe import InProcessAccount
from tests.kit.shop.faulty_stores import FaultyMemory

KEYS_EXPIRED = timedelta(days=2)
STRIPE = Policy(sync_payments=True, paid_before=("pi_", "cs_"))
"""A shop with such a policy takes payments through the fake Stripe."""
FOREVER_S = 10**7
_CONTROLS = {"Authorized": "payment", "LabelPurchased": "carrier", "PickAccepted": "warehouse"}


class Backups:
    """Without `has_ledger`, the simulated gateway cannot list its operations."""

    has_ledger = True

    def _connect_stripe(self):
        self.stripe = InProcessAccount(RequestHandler(lambda: self.clock().timestamp()))
        self.use(replace(self.router, payments=self.stripe.gateway(multicapture=True, bindings=Bindings())))

    def token(self, kind, amount=4499, **fields):
        """Return a Stripe token for a "saved card", an authorized "checkout" or a "prepaid" one."""
        if kind == "saved card":
            customer = self.stripe.customer()
            method = self.stripe.post("payment_methods/pm_card_visa/attach", {"customer": customer})["id"]
            return f"{customer}/{method}"
        return self.stripe.paid(amount, capture_method="automatic" if kind == "prepaid" else "manual", **fields)

    def at_stripe(self):
        """Return the amount received per payment that reached the bank, and the amount of each refund."""
        intents = [intent for intent in self.stripe.all("payment_intent") if intent["latest_charge"]]
        refunds = self.stripe.all("refund")
        return [intent["amount_received"] for intent in intents], [refund["amount"] for refund in refunds]

    def back_up(self):
        return self.store.head(), self.clock.now

    def commit_positions(self):
        """Return the position of the last event of each append. A backup never splits one."""
        events = self.store.read_all(after=0, limit=100_000)
        return [
            row.position
            for row, following in zip(events, [*events[1:], None], strict=True)
            if not following or following.meta != row.meta
        ]

    def restore(self, backup, after=KEYS_EXPIRED):
        """Keep only the events of the backup, and let the workers detect a new timeline."""
        head, since = backup
        events = self.store.read_all(after=0, up_to=head, limit=100_000) if head else []
        self.clock.advance(after)
        self.store = FaultyMemory(self.clock)
        for row in events:
            request = AppendRequest(
                lock=row.stream,
                expected={row.stream: row.version - 1},
                events=[(row.stream, row.event)],
                meta=structs.replace(row.meta, command_id=f"restored:{row.position}"),
            )
            assert self.store.append([request])[0].outcome == "appended"
        rebuild_job_queue(self.store, self.policy)
        named = [(type(row.event).__name__, row.event) for row in events if getattr(row.event, "reference", True)]
        controls = {_CONTROLS[name]: event.key for name, event in named if name in _CONTROLS}
        self.store.restore = Restore(at=self.clock.now, since=since, controls=controls)
        self.clock.advance(timedelta(seconds=1))
        self.restart()

    @contextmanager
    def unchanged_services(self):
        """Undo what the simulator does during the block, so that one history can be restored many times."""
        database = self.world.services.simulator.ledger._db
        with closing(sqlite3.connect(":memory:")) as before:
            database.backup(before)
            yield
            before.backup(database)

    def recover(self, *, dry_run=False, erased=()):
        """Do what `orderwright recover` does with the orders. Return (result, detail) by order ID."""
        recovery = OrderRecovery(
            handler=self.handler, providers=self, warehouses=self.warehouses, actor="test", dry_run=dry_run
        )
        self.recovery = recovery
        restore = recovery.with_listed_calls(structs.replace(self.store.restore, at=self.clock.now, confirmed=True))
        if not dry_run:
            self.store.restore = restore
        outcomes = {item.order_id: (item.result, item.detail) for item in recovery.check_orders(restore, erased)}
        self.clock.advance(timedelta(seconds=1))
        return outcomes

    # --- the port `Providers` ---

    def list_payments(self, since):
        if isinstance(self.router.payments, PaymentHistory):
            return self.router.payments.list_calls(since)
        if not self.has_ledger:
            return None
        return [
            ListedCall(key=e.key, operation=e.operation, reference=e.reference, amount=e.amount, at=e.at)
            for e in self._statement()
        ]

    def list_labels(self, since):
        return self.router.carrier.list_calls(since) if isinstance(self.router.carrier, LabelHistory) else ()

    def find(self, request):
        return self.world.call(request, inquire_first=False, before_acting=lambda: None)

    def without_history(self, controls):
        return services_without_history(self.router, controls)

    # --- what the simulator has done ---

    def _statement(self):
        cursor = "start"
        while cursor:
            page = list_transactions(self.world.services.simulator.ledger, cursor)
            yield from (entry.to_domain() for entry in responses.MOVEMENTS.validate_json(orjson.dumps(page)).movements)
            cursor = page["next"]

    def effects(self):
        """Return the number of rows in each of the simulator's tables of money and goods."""
        tables = ("authorizations", "captures", "voids", "refunds", "labels", "scans", "picks")
        return {table: count for table in tables if (count := len(self.ledger(table)))}

    def repeated_keys(self):
        tables = ("authorizations", "captures", "voids", "refunds", "labels", "picks")
        return [
            key for key, count in Counter(row["key"] for t in tables for row in self.ledger(t)).items() if count > 1
        ]

    def differences(self):
        """Return what `orderwright reconcile` would list."""
        payments = PaymentReconciler(self.store, [list(self._statement())]).compare()
        return [f"{item.kind}: {item.subject}" for item in (*payments, *reconcile_stock(self.store))]
