"""Invariants checked at the end of a simulation, once faults have stopped and all work is done."""

from collections import Counter
from collections.abc import Iterator

from tests.faults.simulation.oracle import Oracle
from tests.faults.simulation.provider_records import ProviderRecords
from tests.faults.simulation.seeded_random import seeded_rng
from tests.kit.checker.order_terms import retries_follow_the_schedule, upfront_captures_come_first
from tests.kit.memory.store import MemoryStore
from tests.kit.money_checks import evidence_of, movement_problems, summary_problems

Finding = tuple[str, str]


def check_final_state(
    oracle: Oracle, records: ProviderRecords, work_left: list[str], *, may_wait: bool
) -> Iterator[Finding]:
    """Yield all violations in the final state. With `may_wait`, an order may still be on hold for an operator.

    A dead-lettered customer email does not block its order, and stays dead if it is obsolete.
    """
    yield from _check_submissions(oracle)
    yield from (("job queue", f"{row} is left") for row in work_left)
    for order_id, order in sorted(oracle.orders.items()):
        blocked = any(step not in ("notify", "custom", "undo") for step, *_ in order.failed)
        if order.placed is not None and not order.closed and not (may_wait and order.holds and not blocked):
            state = "held for " + ", ".join(sorted(order.holds)) if order.holds else "stuck"
            yield order_id, f"is open: {state}, dead: {sorted(order.failed)}"
    yield from _check_captures(oracle, records)
    yield from _check_authorizations(oracle, records)
    yield from _check_surcharges(oracle, records)
    yield from _check_refunds(oracle, records)
    yield from _check_parcels(oracle, records)
    yield from _check_stock(oracle)


def check_history(store: MemoryStore, seed: int) -> Iterator[Finding]:
    """Check the payment terms with the independent checker, and the money that the projections count."""
    log = store.read_all(after=0, limit=1_000_000)
    evidence = evidence_of(log)
    yield from upfront_captures_come_first(evidence)
    yield from retries_follow_the_schedule(evidence)
    yield from (("projections", problem) for problem in movement_problems(log, seeded_rng(seed, "pages")))
    for order_id in evidence.orders:
        yield from ((order_id, problem) for problem in summary_problems(order_id, store.read_orders([order_id])))


def _check_submissions(oracle: Oracle) -> Iterator[Finding]:
    stored = {order_id for order_id, order in oracle.orders.items() if order.placed is not None}
    yield from ((order_id, "lost: acknowledged and not stored") for order_id in sorted(oracle.acknowledged - stored))
    yield from ((order_id, "unexpected: stored, never submitted") for order_id in sorted(stored - oracle.attempted))


def _check_captures(oracle: Oracle, records: ProviderRecords) -> Iterator[Finding]:
    """Compare the gateway's captures with the events. An order charged at checkout has a single capture."""
    captures = Counter(capture.key.partition(":")[0] for capture in records.captures)
    amounts = Counter[str]()
    for capture in records.captures:
        amounts[capture.key.partition(":")[0]] += capture.amount
    yield from ((name, f"captured {times} times") for name, times in sorted(captures.items()) if times > 1)
    recorded = Counter[str]()
    for order_id, order in oracle.orders.items():
        recorded.update({order_id: order.authorized} if order.taken else order.collected)
    if +recorded != amounts:
        yield "captures", f"amounts differ (events / gateway): {_differences(recorded, amounts)}"


def _check_authorizations(oracle: Oracle, records: ProviderRecords) -> Iterator[Finding]:
    """Compare the gateway's authorizations with the events, and check that closed orders hold no funds."""
    for order_id, order in sorted(oracle.orders.items()):
        authorizations = records.authorizations(order_id)
        if len(authorizations) != order.authorizations:
            yield order_id, f"authorized {order.authorizations} times, at the gateway {len(authorizations)} times"
        if sum(auth.amount for auth in authorizations) != order.authorized:
            yield (
                order_id,
                f"authorized {order.authorized}, at the gateway {sum(auth.amount for auth in authorizations)}",
            )
        voided = sum(
            auth.voided for auth in authorizations
        )  # single-capture gateways void the rest before we record it
        if voided < order.voided or (order.closed and voided > order.voided and not order.void_refused):
            yield order_id, f"voided {order.voided}, at the gateway {voided}"
        if order.closed and records.held(order_id) and not order.void_refused:
            yield order_id, f"is closed and {records.held(order_id)} are held"


def _check_surcharges(oracle: Oracle, records: ProviderRecords) -> Iterator[Finding]:
    """Check that the payment for each edit was authorized at most once, and then captured as recorded or voided."""
    for order_id, order in sorted(oracle.orders.items()):
        rows, recorded = records.surcharges(order_id), order.edits.surcharges
        captured = {number: item.amount for number, item in recorded.items() if item.state == "captured"}
        if len(dict(rows)) < len(rows) or {n: row.captured for n, row in rows if row.captured} != captured:
            yield order_id, f"has the surcharges {captured}, at the gateway {rows}"
        for number, row in rows:
            if order.fraud_holds and order.edits.pending and order.edits.pending.number == number:
                continue  # the capture waits until an operator releases the hold
            if row.amount > row.captured + row.voided and recorded[number].state != "unvoidable":
                yield order_id, f"still holds funds for edit {number}"


def _check_refunds(oracle: Oracle, records: ProviderRecords) -> Iterator[Finding]:
    """Check that each requested refund was paid exactly once, through the gateway or externally."""
    refunded = Counter[str]()
    for refund in records.refunds:
        refunded[refund.key.partition(":")[0]] += refund.amount
    recorded = Counter[str]()
    for order_id, order in sorted(oracle.orders.items()):
        for number, shares in order.refunds.items():
            for name, share in shares.items():
                recorded[name] += share.amount if share.state == "refunded" else 0
                if share.state in ("owed", "refused", "bounced"):
                    yield order_id, f"refund {number} of {share.amount} is {share.state}"
    if +recorded != refunded:
        yield "refunds", f"amounts differ (events / gateway): {_differences(recorded, refunded)}"


def _differences(recorded: dict[str, int], actual: Counter[str]) -> str:
    names = sorted({*recorded, *actual})
    return ", ".join(f"{n}: {recorded.get(n)} / {actual.get(n)}" for n in names if recorded.get(n) != actual.get(n))


def _check_parcels(oracle: Oracle, records: ProviderRecords) -> Iterator[Finding]:
    """Check that each label was used or refunded, and that each carrier scan was recorded."""
    for tracking, label in sorted(records.labels.items()):
        order = oracle.orders[label.fulfillment_id.partition("+")[0]]
        boxes = (parcel for parcel in order.parcels.values() if parcel.is_box and parcel.tracking == tracking)
        parcel = next(boxes, order.parcels.get(label.fulfillment_id))
        if parcel is None or tracking not in {*parcel.labels, parcel.tracking}:
            yield tracking, "label is not recorded in any event"
        elif (label.scanned_at is not None) != (parcel.is_shipped() and tracking == parcel.tracking):
            yield tracking, f"scanned: {label.scanned_at}, but the parcel is {parcel.state}"
        elif parcel.state == "cancelled" and not (label.refunded or parcel.sent_anyway):
            yield tracking, "unused label was not refunded"
    for name, parcel in sorted((n, p) for order in oracle.orders.values() for n, p in order.parcels.items()):
        if parcel.tracking and parcel.tracking not in records.labels:
            yield name, f"the carrier has no label {parcel.tracking}"


def _check_stock(oracle: Oracle) -> Iterator[Finding]:
    """Check that shipped stock matches the units that left, and that closed orders reserve no stock."""
    for stream, stock in sorted(oracle.stocks.items()):
        for name in stock.allocated:
            if oracle.orders[name.partition("+")[0]].closed:
                yield stream, f"still allocated to {name}, which is closed"
        for order_id in stock.queue:
            if oracle.orders[order_id].closed:
                yield stream, f"{order_id} is closed and still queued"
    shipped = sum(stock.shipped for stock in oracle.stocks.values())
    left = sum(
        parcel.to_deduct
        for order in oracle.orders.values()
        for parcel in order.parcels.values()
        if not parcel.untracked
    )
    if shipped != left:
        yield "stock", f"{shipped} units were shipped from stock, {left} are with the carrier"
