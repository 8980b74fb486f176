"""Compute the demo's totals from events, and check that they match the payment gateway's ledger exactly."""

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass
from typing import Any

from orderwright.application.pipeline.feed.reader import LogReader
from orderwright.application.pipeline.ports.store import EventReader
from orderwright.domain import fulfillment as fulfillments
from orderwright.domain import payment as payments
from orderwright.domain import stock as stocks
from orderwright.domain.order import OrderPlaced
from orderwright.domain.streams import require_order_id
from orderwright.entrypoints.demo.sales_check import SalesCheck
from orderwright.entrypoints.demo.techniques import Result

Totals = Mapping[str, int]


@dataclass(frozen=True, slots=True, kw_only=True)
class Summary:
    """The result of a demo run.

    `axes` counts orders by (order, payment, fulfillment) status. `ours` (from events) and `theirs` (from the gateway)
    hold payment totals by operation and currency, in minor units. `missing_orders` are not in the event log.
    `duplicate_charges` are those of the gateway's `charges` beyond the ones that the events record.
    """

    orders: int
    ended: int
    axes: Mapping[tuple[str, str, str], int]
    ours: Mapping[str, Totals]
    theirs: Mapping[str, Totals]
    sales: SalesCheck
    stock: Totals
    parcels: Totals
    people: Totals
    faults: Totals
    events: int
    restarts: int
    seconds: float
    missing_orders: int
    charges: int
    duplicate_charges: int
    techniques: Mapping[str, Result]

    def problems(self) -> list[str]:
        """Return a message for each failed consistency check."""
        problems = [] if self.ended == self.orders else [f"{self.orders - self.ended} orders did not finish"]
        if self.missing_orders:
            problems.append(f"{self.missing_orders} orders are not in the event log")
        if self.duplicate_charges:
            problems.append(f"{self.duplicate_charges} charges at the gateway are not in the event log")
        problems += [f"{name}: {result.text}" for name, result in self.techniques.items() if not result.passed]
        for kind, sums in self.ours.items():
            if dict(sums) != dict(self.theirs.get(kind, {})):
                problems.append(f"{kind}: recorded {dict(sums)}, at the gateway {dict(self.theirs.get(kind, {}))}")
        problems += self.sales.problems()
        stock = self.stock
        if stock["received"] != stock["on hand"] + stock["shipped"] + stock["missed"]:
            problems.append(
                f"stock: {stock['received']} received, but {stock['on hand']} on hand, "
                f"{stock['shipped']} shipped and {stock['missed']} missing"
            )
        if stock["allocated"] or stock["backordered"]:
            problems.append(
                f"stock: {stock['allocated']} units allocated and {stock['backordered']} backordered at the end"
            )
        return problems

    def as_json(self) -> dict[str, Any]:
        """Return the summary in the shape of the JSON output."""
        axes = [
            {"order": order, "payment": payment, "fulfillment": fulfillment, "orders": count}
            for (order, payment, fulfillment), count in self.axes.items()
        ]
        counts = {name: getattr(self, name) for name in ("orders", "ended", "events", "restarts", "seconds")}
        totals = {"ours": self.ours, "theirs": self.theirs, "stock": self.stock, "parcels": self.parcels}
        return {
            **counts,
            "axes": axes,
            **totals,
            "sales": asdict(self.sales),
            "people": self.people,
            "faults": self.faults,
            "missing_orders": self.missing_orders,
            "charges": self.charges,
            "duplicate_charges": self.duplicate_charges,
            "techniques": {
                name: {"passed": result.passed, **result.figures} for name, result in self.techniques.items()
            },
            "problems": self.problems(),
        }


def placed_orders(store: EventReader) -> set[str]:
    """Return the encoded ID of each order in the event log."""
    events = LogReader(store).events("order")
    return {require_order_id(recorded.stream) for recorded in events if isinstance(recorded.event, OrderPlaced)}


def duplicate_charges(store: EventReader, charges: Sequence[str]) -> int:
    """Count the gateway's charges that no event refers to. A call that was executed twice leaves such a charge."""
    references = set()
    for recorded in LogReader(store).events("payment"):
        match recorded.event:
            case payments.Authorized(reference=reference) | payments.Captured(reference=reference):
                references.add(reference)
            case payments.CapturedExternally(payment=reference):
                references.add(reference)
            case _:
                pass
    return len(charges) - len(references.intersection(charges))


def payment_totals(store: EventReader) -> dict[str, Totals]:
    """Sum the authorized, captured, voided and refunded amounts per currency from payment events."""
    sums: dict[str, Counter[str]] = {kind: Counter() for kind in ("authorized", "captured", "voided", "refunded")}
    for recorded in LogReader(store).events("payment"):
        match recorded.event:
            case payments.Authorized(amount=amount):
                sums["authorized"][amount.currency] += amount.amount
            case payments.Captured(amount=amount):
                sums["captured"][amount.currency] += amount.amount
            case payments.CapturedExternally(amount=amount, from_authorization=recorded_before):
                sums["authorized"][amount.currency] += amount.amount - recorded_before
                sums["captured"][amount.currency] += amount.amount
            case payments.Voided(amount=amount, reference=reference) if reference:  # otherwise the capture released it
                sums["voided"][amount.currency] += amount.amount
            case payments.Refunded(amount=amount):
                sums["refunded"][amount.currency] += amount.amount
            case _:
                pass
    return {kind: {currency: amount for currency, amount in totals.items() if amount} for kind, totals in sums.items()}


def stock(store: EventReader) -> Totals:
    """Count received, shipped, missing, on-hand, allocated and backordered units from stock events."""
    streams: dict[str, list[Any]] = {}
    moved: Counter[str] = Counter({"received": 0, "shipped": 0, "missed": 0})
    for recorded in LogReader(store).events("stock"):
        streams.setdefault(recorded.stream, []).append(recorded.event)
        match recorded.event:
            case stocks.StockReceived(quantity=quantity):
                moved["received"] += quantity
            case stocks.StockShipped(quantity=quantity):
                moved["shipped"] += quantity
            case stocks.StockAdjusted(quantity=quantity):
                moved["missed"] -= quantity
            case _:
                pass
    states = [stocks.fold(events) for events in streams.values()]
    return {
        **moved,
        "on hand": sum(state.on_hand for state in states),
        "allocated": sum(state.allocated for state in states),
        "backordered": sum(state.backordered for state in states),
    }


def parcel_totals(store: EventReader) -> Totals:
    """Count shipped parcels, short picks and split orders from fulfillment events."""
    sent: Counter[str] = Counter()
    short = 0
    for recorded in LogReader(store).events("fulfillment"):
        if isinstance(recorded.event, fulfillments.HandedOver):
            sent[require_order_id(recorded.stream)] += 1
        short += isinstance(recorded.event, fulfillments.ShortPicked)
    return {"sent": sent.total(), "short picks": short, "split orders": sum(count > 1 for count in sent.values())}
