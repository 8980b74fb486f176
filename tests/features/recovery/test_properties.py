"""Random histories of one order, restored from a backup that was taken at any moment."""

import json
import re
from collections import Counter
from contextlib import closing, contextmanager, suppress
from dataclasses import dataclass
from datetime import timedelta

import pytest
from hypothesis import example, given, note
from hypothesis import strategies as st
from msgspec import structs

from orderwright import commands as c
from orderwright.application.pipeline.commands.command import OrderCommand
from orderwright.domain.errors import CommandRefused
from orderwright.domain.process import Policy, steps
from orderwright.domain.process.accounts.balance import balance
from orderwright.domain.process.core.attention_item import ActionName, Condition
from orderwright.domain.process.core.jobs import JobKey
from orderwright.domain.process.steps.definitions import is_payment
from orderwright.domain.values import OrderLine, by_line
from tests.kit.clerk import Clerk, Facts
from tests.kit.orders import eur
from tests.kit.shop.restorable import STRIPE
from tests.kit.shop.shop import Shop

TOTAL, UNITS = 4499, 4
MUG = OrderLine(number=1, sku="mug", quantity=1, amount=0)
COMMANDS = {
    "cancel": c.CancelOrder("o1"),
    "cancel a cup": c.CancelOrder("o1", lines=[(1, 1)]),
    "hold": c.HoldOrder("o1"),
    "release": c.ReleaseOrder("o1"),
    "refund": c.RefundOrder("o1", amount=100),
    "ship 1": c.ShipParcel("o1", parcel=1),
    "ship 2": c.ShipParcel("o1", parcel=2),
}
CALL_TABLES = ("authorizations", "captures", "voids", "refunds", "labels", "scans", "picks")
PARCEL_KEY = re.compile(":(label|pick):")
EXPIRED_LOOKUPS = {"inquiry_ttl_s": None}
actions = st.lists(st.sampled_from([*COMMANDS, "cups arrive", "a pot arrives", "a week passes"]), max_size=7)
behaviors = st.sampled_from(
    [
        {},
        {"one_capture": True},
        {"soft_decline_share": 1.0},
        {"short_share": 0.5},
        {"pick_ms": 3_600_000},
        EXPIRED_LOOKUPS,
    ]
)


def act(shop, action):
    with suppress(CommandRefused):
        if action in COMMANDS:
            shop.do(COMMANDS[action])
        elif action == "a week passes":
            shop.clock.advance(timedelta(days=7))
        else:
            shop.receive(*(("cup", 3) if action == "cups arrive" else ("pot", 1)))
    shop.work()


def money(shop):
    """Return the totals that the gateway has captured and refunded."""
    captured, refunded = shop.at_stripe() if shop.policy.paid_before else map(shop.amounts, ("captures", "refunds"))
    return sum(captured), sum(refunded)


def shipped_units(shop):
    labels = {row["tracking"]: row["units"] if row["key"].startswith("o1") else 0 for row in shop.ledger("labels")}
    picked = [json.loads(row["units"]) for row in shop.ledger("picks") if row["shipped_at"] and "o1" in row["key"]]
    by_warehouse = sum(units["quantity"] for parcel in picked for units in parcel)
    return by_warehouse or sum(labels[row["tracking"]] for row in shop.ledger("scans"))


def handed_over(view):
    return by_line(units for parcel in view.fulfillments.values() if parcel.handed_over for units in parcel.units)


def units_that_left(view, sender):
    """Return the quantities by line that have left, or that a warehouse service has agreed to ship."""
    parcels = [parcel for parcel in view.fulfillments.values() if not parcel.stood_down]
    left = [parcel for parcel in parcels if parcel.handed_over or (sender == "service" and parcel.pick)]
    return by_line(units for parcel in left for units in parcel.units)


@dataclass(frozen=True, kw_only=True)
class ResolveCall(OrderCommand):
    """Record what `dlq resolve` records. Without a reference, the call did not happen."""

    operation, records = "resolve", ()

    job: JobKey
    reference: str

    def stock_streams(self, view):
        return steps.stock_to_conclude(view, self.job)

    def decide(self, view, context):
        return steps.resolve_manually(view, self.job, bool(self.reference), self.reference, context).changes


class Records(Facts):
    """What the shop's own records say about the time before the restore. `left` also counts later manual shipments."""

    def __init__(self, shop):
        self.shop, self.before = shop, shop.view("o1")
        self.left = units_that_left(self.before, shop.policy.sender)
        self.refunded = money(shop)[1]

    def is_true(self, action):
        match action.when:
            case Condition.PARCEL_LEFT:
                return bool(self.contents(action))
            case Condition.CANCELLED_AFTER_BACKUP:
                return bool(self.before.order.cancelled) and not self.before.has_unshipped_goods()
            case _:
                return False

    def contents(self, action):
        view = self.shop.view("o1")
        parcel = view.fulfillments[action.parcel]
        if parcel.handed_over:
            return dict(by_line(parcel.units))
        unreported = (self.left - handed_over(view)) & by_line(parcel.units or parcel.last_units)
        shipment = view.process.recovery.shipped and self.lost_parcel(action)  # the advice asks for separate reports
        return dict(unreported & by_line(shipment.units) if shipment else unreported)

    def lost_parcel(self, action):
        """Return the first parcel that left before the restore with unreported units of the action's parcel."""
        view = self.shop.view("o1")
        unreported = by_line(view.fulfillments[action.parcel].reportable_units()) & (self.left - handed_over(view))
        left = [parcel for parcel in self.before.fulfillments.values() if parcel.handed_over or parcel.pick]
        return next((parcel for parcel in left if not parcel.stood_down and by_line(parcel.units) & unreported), None)

    def payment_token(self):
        return self.shop.token("saved card") if self.shop.policy.paid_before else f"tok_{self.shop.store.head()}"

    def tracking(self, action):
        parcel = self.lost_parcel(action) or self.before.fulfillments.get(action.parcel)
        return (parcel and parcel.tracking) or super().tracking(action)

    def prepare(self, item, action):
        """Repeat the lost cancellations of single cups, for which an item has no action."""
        if action.name is ActionName.RELEASE_HOLD and action.hold == "RECOVERY":
            cancelled = by_line(self.before.order.cancelled) - by_line(self.shop.view("o1").order.cancelled)
            if cancelled:
                self.shop.do(c.CancelOrder("o1", lines=dict(cancelled)))

    def resolve_expired_calls(self):
        """Look up each call whose key has expired in the provider's own records."""
        for job in self.shop.store.runs():
            if job.state == "dead" and job.key.order_id == "o1" and "KeyExpired" in job.last_error:
                view = self.shop.view("o1")
                key = view.payment.open.key if is_payment(job.key.step) else view.fulfillments[job.key.part].open_key
                rows = [row for table in CALL_TABLES for row in self.shop.ledger(table) if row["key"] == key]
                reference = rows and (rows[0].get("reference") or rows[0].get("scan_id") or rows[0]["tracking"])
                self.shop.do(ResolveCall("o1", job=job.key, reference=reference or ""))

    def ship_the_pick_list(self):
        for number, parcel in self.shop.view("o1").fulfillments.items():
            if parcel.picking and self.shop.policy.sender == "person" and not self.shop.holds():
                self.shop.do(c.ShipParcel("o1", parcel=number))
                self.left += by_line(parcel.units)


@contextmanager
def restored(*, payment, sender, behavior, stocked, history, moment, with_command):
    base = Policy(one_capture="one_capture" in behavior) if payment == "simulator" else STRIPE
    with closing(Shop.with_backups(structs.replace(base, sender=sender), **behavior)) as shop:
        changes = {}
        if payment != "simulator":
            shop.stripe.behave(multicapture="one_capture" not in behavior)
            changes["payment_token"] = shop.token(payment, **shop.stripe.checkout_options())
        if behavior is EXPIRED_LOOKUPS:  # only the command can handle this, and it needs an earlier call to notice it
            with_command = True
            shop.receive("mug", 1)
            shop.submit("earlier", lines=(MUG,), shipping=eur(0), total=eur(0))
        for action in stocked:
            act(shop, action)
        start = shop.store.head()
        shop.submit(**changes)
        for action in history:
            act(shop, action)
        positions = [start, *(position for position in shop.commit_positions() if position > start)]
        records = Records(shop)

        shop.restore((positions[moment % len(positions)], shop.clock.now))
        if with_command:
            shop.recover()
        if shop.view("o1").order.placed is None:
            shop.submit(**changes)
        act(shop, "cups arrive")
        act(shop, "a pot arrives")
        act(shop, "a week passes")
        yield shop, records


@pytest.mark.slow
@given(
    payment=st.sampled_from(["simulator", "simulator", "checkout", "saved card", "prepaid"]),
    sender=st.sampled_from(["carrier", "service", "person"]),
    behavior=behaviors,
    stocked=st.lists(st.sampled_from(["cups arrive", "a pot arrives"]), unique=True),
    history=actions,
    moment=st.integers(0, 60),
    with_command=st.booleans(),
)
@example(  # the payment is older than Stripe's list, so only the order's own check shows that it was lost
    payment="prepaid",
    sender="service",
    behavior=EXPIRED_LOOKUPS,
    stocked=["a pot arrives"],
    history=["a week passes"],
    moment=0,
    with_command=True,
)
@example(  # the backup has neither stock nor a parcel for the goods that left
    payment="prepaid",
    sender="carrier",
    behavior=EXPIRED_LOOKUPS,
    stocked=[],
    history=["refund", "cups arrive", "a week passes", "refund", "cups arrive"],
    moment=59,
    with_command=True,
)
@example(  # a hold in the backup expires after the goods have left
    payment="simulator",
    sender="carrier",
    behavior={"soft_decline_share": 1.0},
    stocked=["a pot arrives"],
    history=["release", "a week passes", "a pot arrives", "cups arrive"],
    moment=21,
    with_command=True,
)
@example(  # a parcel that was withdrawn in the backup has left
    payment="saved card",
    sender="service",
    behavior={"short_share": 0.5},
    stocked=["a pot arrives", "cups arrive"],
    history=["cups arrive", "ship 2", "cancel", "a pot arrives", "a pot arrives"],
    moment=18,
    with_command=True,
)
@example(  # only the second of two lost parcels exceeds the captures
    payment="saved card",
    sender="service",
    behavior={"short_share": 0.5},
    stocked=["a pot arrives", "cups arrive"],
    history=["a pot arrives", "refund", "ship 2"],
    moment=7,
    with_command=False,
)
@example(  # staff shipped a parcel that the restored stock does not produce
    payment="prepaid",
    sender="person",
    behavior={},
    stocked=[],
    history=["refund", "cups arrive", "cancel a cup", "a pot arrives", "cups arrive", "cups arrive", "ship 1"],
    moment=4,
    with_command=False,
)
@example(  # the payment for the other goods is declined before the lost parcel is recorded
    payment="checkout",
    sender="carrier",
    behavior={"one_capture": True},
    stocked=["cups arrive"],
    history=[],
    moment=0,
    with_command=False,
)
@example(  # only parcel 2 has left, and the restored order plans all goods as parcel 1
    payment="simulator",
    sender="person",
    behavior=EXPIRED_LOOKUPS,
    stocked=["cups arrive"],
    history=["refund", "a pot arrives", "ship 2", "hold"],
    moment=0,
    with_command=True,
)
@example(  # no capture shows that the only lost parcel lacked the pot
    payment="prepaid",
    sender="carrier",
    behavior={},
    stocked=["cups arrive"],
    history=[],
    moment=0,
    with_command=False,
)
@example(  # the warehouse is still picking a lost parcel that lacks the pot
    payment="prepaid",
    sender="service",
    behavior={"pick_ms": 3_600_000},
    stocked=["cups arrive"],
    history=[],
    moment=0,
    with_command=True,
)
@example(  # two lost parcels were picked short and never left
    payment="prepaid",
    sender="service",
    behavior={"short_share": 0.5},
    stocked=["cups arrive"],
    history=["cups arrive", "refund", "a pot arrives", "cups arrive", "a pot arrives"],
    moment=0,
    with_command=True,
)
@example(  # a prepaid parcel of the backup was picked short and then shipped
    payment="prepaid",
    sender="service",
    behavior={"short_share": 0.5},
    stocked=["a pot arrives", "cups arrive"],
    history=[],
    moment=5,
    with_command=True,
)
@example(  # only a lookup of its capture shows that a withdrawn parcel has left
    payment="simulator",
    sender="service",
    behavior={"short_share": 0.5},
    stocked=["a pot arrives"],
    history=["cups arrive", "ship 1"],
    moment=28,
    with_command=False,
)
def test_nothing_is_charged_refunded_or_shipped_twice(**scenario):
    with restored(**scenario) as (shop, records):
        check(shop, records)
        if scenario["behavior"] is EXPIRED_LOOKUPS:
            records.resolve_expired_calls()
        if "RECOVERY" in shop.holds():
            shop.recover()  # the goods have arrived again, so it can create the parcels that may have left
        clerk = Clerk(shop, records, log=note)
        for _ in range(2):
            waiting = clerk.work_through("o1")
            if shop.store.restore.confirmed:  # only the command holds a manual shipment that no provider shows
                records.ship_the_pick_list()
            act(shop, "a week passes")
            check(shop, records, may_repeat_parcel_keys=scenario["behavior"] is EXPIRED_LOOKUPS)
        assert waiting == []
        if scenario["sender"] != "person" and not {"ship 1", "ship 2"} & set(scenario["history"]):
            assert handed_over(shop.view("o1")).total() <= shipped_units(shop)  # the providers saw every shipment
        check_goods_and_refunds(shop, records, clerk, goodwill=100 * scenario["history"].count("refund"))


def check_goods_and_refunds(shop, records, clerk, goodwill):
    """Check that no unit left twice, and that no money went back for goods that the customer has."""
    left = records.left | units_that_left(shop.view("o1"), shop.policy.sender)
    assert left <= Counter({1: 3, 2: 1})
    value = 1000 * left[1] // 3 + 3000 * left[2] + 499 * bool(left)
    captured, refunded = money(shop)
    assert refunded + clerk.paid_back.total() <= max(records.refunded, goodwill + max(0, captured - value))


def check(shop, records, *, may_repeat_parcel_keys=False):
    """A service that has forgotten an unused label or a cancelled pick gets its key again after the release."""
    view, (captured, refunded) = shop.view("o1"), money(shop)
    assert [key for key in shop.repeated_keys() if not (may_repeat_parcel_keys and PARCEL_KEY.search(key))] == []
    assert all("Retry this job only if" in reason or "KeyExpired" in reason for reason in shop.dead_letters().values())
    assert captured <= TOTAL
    assert shipped_units(shop) <= UNITS
    refunded_labels = {row["tracking"] for row in shop.ledger("labels") if row["refunded_at"]}
    refunded_labels -= {parcel.tracking for parcel in records.before.fulfillments.values() if parcel.accepted}
    as_planned = [parcel for parcel in view.fulfillments.values() if parcel.handed_over and not parcel.accepted]
    assert not any(parcel.tracking in refunded_labels for parcel in as_planned)
    assert refunded == records.refunded or view.order.cancelled or view.payment.refunds
    if view.process.recovery.checks:  # without the command, an order is checked only before its next job
        assert (balance(view).received, balance(view).refunded) == (captured, refunded)
        assert shop.policy.paid_before or shop.differences() == []
