"""500 renewals with `capture = "immediate"` and `retry_days = [1, 3, 7]`, on real processes and the fake Stripe.

The shop submits them at noon on day 0, while two workers are killed. It takes a backup that evening, and restores it on
day 4, which loses the retries of days 1 and 3. The scenario runs once, and the tests compare Stripe's records with the
table `KINDS` and with Orderwright's records.
"""

from collections import Counter, defaultdict
from contextlib import ExitStack
from dataclasses import dataclass
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal

import pytest

from orderwright import commands as c
from orderwright.domain.order import HoldReason
from orderwright.infrastructure.simulator.stripe.cards import CARDS
from tests.kit.deployment.deployment import fail_points
from tests.kit.keys import MASTER_KEY_ENV
from tests.kit.orders import order_document
from tests.system.e2e.moving_calendar import ROLES, Installation

pytestmark = [pytest.mark.process, pytest.mark.night, pytest.mark.timeout(900)]

DAY = timedelta(days=1)
RETRY_DAYS = (1, 3, 7)
RESTORE_DAY, LAST_DAY = 4, 12
TEA, CUP = 1000, 700
GOOD, SOFT, HARD = "pm_card_visa", "pm_card_visa_chargeDeclinedInsufficientFunds", "pm_card_visa_chargeDeclinedLostCard"


@dataclass(frozen=True)
class Kind:
    """A group of renewals, and what Stripe must record for each.

    `declined` and `charged` are the days of the attempts for the order's total. `extra` is the amount that an edit
    charges, and `refund` is an amount or `all`.
    """

    count: int
    card: str
    declined: tuple[int, ...] = ()
    charged: int | None = None
    extra: int = 0
    refund: int | str = 0
    submitted: int = 0

    @property
    def is_cancelled(self):
        return self.charged is None or self.refund == "all"


KINDS = {
    "killed": Kind(1, GOOD, charged=0),
    "shipped-early": Kind(244, GOOD, charged=0),
    "paid": Kind(30, GOOD, charged=0),
    "due-on-2": Kind(10, GOOD, charged=2),
    "due-on-5": Kind(10, GOOD, charged=5),
    "funds-on-1": Kind(25, SOFT, (0,), 1),
    "funds-on-3": Kind(25, SOFT, (0, 1), 3),
    "funds-on-7": Kind(25, SOFT, (0, 1, 3), 7),
    "no-funds": Kind(25, SOFT, (0, 1, 3, 7)),
    "lost-card": Kind(20, HARD, (0,)),
    "lost-card-on-1": Kind(5, SOFT, (0, 1)),
    "new-card-on-2": Kind(5, SOFT, (0, 1), 2),
    "new-account-on-2": Kind(5, SOFT, (0, 1), 2),  # the new card belongs to another Stripe customer
    "new-card-on-5": Kind(10, SOFT, (0, 1, 3), 5),
    "retried-on-5": Kind(5, SOFT, (0, 1, 3, 5), 7),
    "stopped-on-5": Kind(5, SOFT, (0, 1, 3)),
    "unpaid-cancelled-on-2": Kind(5, SOFT, (0, 1)),
    "cancelled-on-2": Kind(5, GOOD, charged=0, refund="all"),
    "cancelled-on-6": Kind(10, GOOD, charged=0, refund="all"),
    "partly-shipped": Kind(10, GOOD, charged=0, refund=TEA),
    "cup-added": Kind(5, GOOD, charged=0, extra=CUP),
    "tea-removed": Kind(5, GOOD, charged=0, refund=TEA),
    "resubmitted": Kind(5, GOOD, charged=2, submitted=2),
    # The restore loses the first decline, so the remaining retries count from day 4. They come two days late.
    "resubmitted-no-funds": Kind(5, SOFT, (2, 3, 7, 11), submitted=2),
}


def named(*kinds):
    return [f"{kind}.{number}" for kind in kinds for number in range(KINDS[kind].count)]


ORDERS = {order_id: KINDS[kind] for kind in KINDS for order_id in named(kind)}
NEW_ACCOUNTS = named("new-account-on-2")
SHIPPING = {order_id: 100 + number for number, order_id in enumerate(ORDERS)}
"""Each order has its own total, so that two errors do not offset each other in a day's sum."""


def total(order_id):
    return 3 * TEA + SHIPPING[order_id]


class Renewals:
    """The actions of the shop, its customers and their banks."""

    def __init__(self, folder, stack):
        self.folder = folder
        self.shop = Installation(folder, stack)
        self.stripe = self.shop.stripe
        self.start = datetime.now(UTC).replace(hour=12, minute=0, second=0, microsecond=0) + 2 * DAY
        self.tokens = {order_id: self.stripe.saved_card(kind.card) for order_id, kind in ORDERS.items()}

    def play(self):
        self.shop.move_to(self.start)
        self.submit_while_workers_are_killed()
        self.ship(named("shipped-early"))
        self.shop.back_up()
        for day in range(1, LAST_DAY + 1):
            self.update_cards(day)
            # A retry that is scheduled too early runs at the first of these times.
            for time_of_day in (timedelta(minutes=-5), timedelta(minutes=30 + day * 10)):
                self.shop.move_to(self.start + day * DAY + time_of_day)
                self.shop.settle()
            self.act(day)
        self.ship(ORDERS)

    def submit_while_workers_are_killed(self):
        for sku in ("TEA", "CUP"):
            self.shop.run(f"stock receive MAIN {sku} 2000 --delivery {sku}")
        self.shop.start("relay", "projector")

        # The first worker has stored the authorization, and is about to request the capture. The risk check was call 1.
        self.submit(named("killed"))
        self.shop.start("worker", **fail_points(self.folder, "before_call:kill@3"))
        self.shop.await_kill("worker")
        assert [intent["status"] for intent in self.stripe.all("payment_intent")] == ["requires_capture"]
        assert self.shop.query("SELECT count(*) FROM events WHERE type = 'Authorized'") == [(1,)]

        # The second has many orders in progress, and has received a response that it has not stored.
        self.submit(order_id for order_id, kind in ORDERS.items() if not kind.submitted)
        self.shop.start("worker", **fail_points(self.folder, "after_call_before_commit:kill@600"))
        self.shop.await_kill("worker")
        assert "requires_capture" in [intent["status"] for intent in self.stripe.all("payment_intent")[1:]]

        self.shop.start("worker")
        self.shop.settle()

    def update_cards(self, day):
        """Change how the banks answer. A card works ahead of its retry, so that an early or extra attempt is charged."""
        changes = {
            1: {"funds-on-1": GOOD, "lost-card-on-1": HARD},
            2: {"funds-on-3": GOOD},
            3: {"unpaid-cancelled-on-2": GOOD, "lost-card": GOOD, "lost-card-on-1": GOOD},
            4: {"funds-on-7": GOOD},
            6: {"retried-on-5": GOOD, "stopped-on-5": GOOD, "new-card-on-2": GOOD, "new-card-on-5": GOOD},
        }
        for kind, card in changes.get(day, {}).items():
            for order_id in named(kind):
                self.stripe.handler._store.cards[self.tokens[order_id].partition("/")[2]] = CARDS[card]

    def act(self, day):
        if day == 2:
            self.submit(named("resubmitted", "resubmitted-no-funds"))
            self.change_cards("new-card-on-2")
            self.execute(c.ChangePaymentToken(name, token=self.stripe.saved_card()) for name in NEW_ACCOUNTS)
            self.execute(map(c.CancelOrder, named("cancelled-on-2", "unpaid-cancelled-on-2")))
        elif day == RESTORE_DAY:
            self.restore()
        elif day == 5:
            self.change_cards("new-card-on-5")
            self.execute(map(c.RetryPayment, named("retried-on-5")))
            self.execute(map(c.StopPaymentRetries, named("stopped-on-5")))
        elif day == 6:
            self.ship(named("partly-shipped"), lines={1: 2})
            self.execute(map(c.CancelOrder, named("cancelled-on-6", "partly-shipped")))
            cup = c.NewLine(sku="CUP", quantity=1, amount=CUP)
            self.execute(c.EditOrder(name, add=[cup], payment=self.tokens[name]) for name in named("cup-added"))
            self.execute(c.EditOrder(name, remove={1: 1}) for name in named("tea-removed"))
        self.shop.settle()

    def restore(self):
        """Follow "After a restore" in the manual."""
        self.shop.restore()
        before = self.stripe.all("event")
        self.shop.run("recover --dry-run")
        self.shop.run("recover --yes")
        assert self.stripe.all("event") == before
        for order_id in named("cancelled-on-2", "unpaid-cancelled-on-2"):
            self.shop.run(f"orders cancel {order_id} --yes")
        self.shop.run("resume")
        self.shop.start(*ROLES)
        self.submit(named("resubmitted", "resubmitted-no-funds"))
        self.shop.settle()
        held = [order.order_id for order in self.orders() if HoldReason.RECOVERY in order.holds]
        self.execute(c.ReleaseOrder(order_id, reason=HoldReason.RECOVERY) for order_id in held)

    def submit(self, order_ids):
        with self.shop.client() as client:
            outcomes = client.submit_many(map(self.document, order_ids))
        assert {type(outcome).__name__ for outcome in outcomes} <= {"Accepted", "AlreadyKnown"}, outcomes

    def document(self, order_id):
        fields = {"payment": {"token": self.tokens[order_id], "capture": "immediate", "retry_days": RETRY_DAYS}}
        if order_id.startswith("due-on"):
            fields["not_before"] = (self.start + ORDERS[order_id].charged * DAY).isoformat()
        tea = {"sku": "TEA", "quantity": 3, "amount": 3 * TEA}
        return order_document(order_id, tea, shipping=SHIPPING[order_id], customer_id=order_id, **fields)

    def change_cards(self, kind):
        commands = []
        for order_id in named(kind):
            customer = self.tokens[order_id].partition("/")[0]
            card = self.stripe.post(f"payment_methods/{GOOD}/attach", {"customer": customer})["id"]
            commands.append(c.ChangePaymentToken(order_id, token=f"{customer}/{card}"))
        self.execute(commands)

    def ship(self, order_ids, **options):
        """Report the open parcels of these orders as shipped."""
        self.execute(
            c.ShipParcel(order.order_id, parcel=parcel.number, tracking=f"{order.order_id}-{parcel.number}", **options)
            for order in self.orders()
            for parcel in order.parcels
            if order.order_id in order_ids and parcel.status == "picking"
        )

    def execute(self, commands):
        with self.shop.client() as client:
            for command in commands:
                client.execute(command)
        self.shop.settle()

    def orders(self):
        with self.shop.client() as client:
            page = client.list_orders(limit=200)
            orders = [*page.items]
            while page.next_cursor:
                page = client.list_orders(limit=200, cursor=page.next_cursor)
                orders += page.items
        return orders

    def by_order(self, kind):
        """Return Stripe's objects of this type for each order, oldest first."""
        objects = defaultdict(list)
        for each in self.stripe.all(kind):
            objects[each["metadata"]["orderwright_order"]].append(each)
        return objects

    def day_of(self, moment):
        """Return the number of the day of a date, or of one of Stripe's timestamps."""
        day = moment if isinstance(moment, date) else datetime.fromtimestamp(moment, UTC).date()
        return (day - self.start.date()).days

    def gateway_movements(self):
        """Return the order, day, type and amount of each capture and refund at Stripe."""
        owners = {charge["id"]: order_id for order_id, charges in self.by_order("charge").items() for charge in charges}
        movements = []
        for event in self.stripe.all("event"):
            if event["type"] == "charge.captured":
                charge = event["data"]["object"]
                movements += [
                    (owners[charge["id"]], self.day_of(event["created"]), "capture", charge["amount_captured"])
                ]
        for refund in self.stripe.all("refund"):
            movements += [(owners[refund["charge"]], self.day_of(refund["created"]), "refund", refund["amount"])]
        return sorted(movements)

    def reported_movements(self):
        """Return the same for each row of the payments report."""
        first, last = self.start.date() - 3 * DAY, self.start.date() + (LAST_DAY + 1) * DAY
        return sorted(
            (row["order_id"], self.day_of(date.fromisoformat(row["date"])), row["type"], abs(Decimal(row["net"])) * 100)
            for row in self.shop.run(f"report payments --from {first} --to {last} --json").json()
        )

    def projected_days(self):
        rows = self.shop.query("SELECT day, captured, refunded, net FROM daily_revenue")
        return {self.day_of(day): tuple(amounts) for day, *amounts in rows}


def per_day(movements):
    """Return the captured, refunded and net amount of each day."""
    sums = defaultdict(Counter)
    for _, day, kind, amount in movements:
        sums[day][kind] += amount
    return {day: (each["capture"], each["refund"], each["capture"] - each["refund"]) for day, each in sums.items()}


@pytest.fixture(scope="module")
def renewals(tmp_path_factory):
    assert len(ORDERS) == 500
    with ExitStack() as stack, pytest.MonkeyPatch.context() as patch:
        for name, value in MASTER_KEY_ENV.items():
            patch.setenv(name, value)
        renewals = Renewals(tmp_path_factory.mktemp("renewals"), stack)
        renewals.play()
        yield renewals


def test_each_renewal_is_charged_once_or_cancelled(renewals):
    expected = []
    for order_id, kind in ORDERS.items():
        captures = [] if kind.charged is None else [total(order_id), kind.extra]
        refund = total(order_id) if kind.refund == "all" else kind.refund
        expected += [(order_id, "capture", amount) for amount in captures if amount]
        expected += [(order_id, "refund", refund)] if refund else []
    moved = [(order_id, kind, amount) for order_id, _, kind, amount in renewals.gateway_movements()]
    assert sorted(moved) == sorted(expected)
    assert {intent["status"] for intent in renewals.stripe.all("payment_intent")} == {
        "succeeded",
        "requires_payment_method",
    }
    statuses = {order.order_id: order.status for order in renewals.orders()}
    for order_id, kind in ORDERS.items():
        assert statuses[order_id] == ("cancelled" if kind.is_cancelled else "shipped"), order_id


def test_no_retry_comes_early_or_twice(renewals):
    charges = renewals.by_order("charge")
    for order_id, kind in ORDERS.items():
        attempts = [charge for charge in charges[order_id] if charge["amount"] == total(order_id)]
        expected = [(day, False) for day in kind.declined] + ([] if kind.charged is None else [(kind.charged, True)])
        assert [(renewals.day_of(charge["created"]), charge["paid"]) for charge in attempts] == expected, order_id
        assert attempts[0]["created"] >= (renewals.start + expected[0][0] * DAY).timestamp(), order_id
        for charge in attempts:
            days = renewals.day_of(charge["created"]) - renewals.day_of(attempts[0]["created"])
            assert charge["created"] >= attempts[0]["created"] + days * DAY.total_seconds(), order_id


def test_the_projection_and_the_report_agree_for_each_day(renewals):
    assert renewals.projected_days() == per_day(renewals.reported_movements())


def test_the_report_has_each_movement_of_the_gateway_on_its_day_or_on_the_day_of_its_recovery(renewals):
    expected = sorted(
        (order_id, RESTORE_DAY if 0 < day < RESTORE_DAY else day, kind, amount)
        for order_id, day, kind, amount in renewals.gateway_movements()
    )
    assert renewals.reported_movements() == expected


def test_staff_only_have_to_check_the_parcels_that_were_edited_during_picking(renewals):
    with renewals.shop.client() as client:
        items = [(name, item.kind) for name in ORDERS for item in client.list_attention_items(name)]
    assert items == [(name, "parcel_check") for name in named("cup-added", "tea-removed")]


def test_reconciliation_finds_no_difference(renewals):
    assert renewals.shop.run("reconcile --json").json() == []
