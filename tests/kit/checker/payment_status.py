"""Derive what a customer has paid and got back, and the order's expected payment status, from raw events."""

from collections import Counter
from collections.abc import Iterator

from tests.kit.checker.evidence import Event, Row
from tests.kit.checker.reference_model import OrderModel, Parcel, by_line


def payment_columns(model: OrderModel, events: list[Event]) -> Row:
    awaited = _awaited(model, events)
    paid, returned = max(0, _paid_or_awaited(model, events) - awaited), _returned(model, events)
    return {"paid": paid, "returned": returned, "payment": _status(model, events, paid, returned, awaited)}


def _own(events: list[Event], kind: str) -> list[Row]:
    """Return the data of the events of one type, except those of the payments for edits."""
    return [event.data for event in events if event.type == kind and not event.surcharge]


def _total(rows: list[Row]) -> int:
    return sum(row["amount"]["amount"] for row in rows)


def paid_for_gateway_share(model: OrderModel, events: list[Event]) -> int:
    """Return all captures, and what staff have collected in place of one."""
    prepayments = {row["taken"]: row for row in _own(events, "Authorized") if row.get("taken")}
    charges = [row for row in _own(events, "Captured") if row["reference"] not in prepayments]
    paid = _total([*prepayments.values(), *charges, *_own(events, "CapturedExternally")])
    paid += _total([row for row in _own(events, "ParcelSettled") if row["how"] == "elsewhere"])
    return paid + sum(model.surcharges.values())


def _paid_or_awaited(model: OrderModel, events: list[Event]) -> int:
    paid = paid_for_gateway_share(model, events)
    reads = _own(events, "ShopOrderRead")
    if reads and reads[-1].get("is_paid_later"):  # the rules of a direct order apply
        reads = []
    if not (reads and reads[-1].get("is_unpaid")):
        # A debt that the connector settled without a refund was never paid.
        by_connector = [row for row in _own(events, "MoneyOwedSettled") if row["by"].startswith("shop:")]
        never_paid = max(0, _total(by_connector) - reads[-1].get("explained", 0)) if reads else 0
        if not reads:
            never_paid = _uncollected(model, events) + _undelivered(model, events) + _not_invoiced(model, events)
        settled = sum(part["amount"] for part in model.placed.get("settled", []))
        if reads and reads[-1].get("is_paid_on_delivery") and (undelivered := _undelivered(model, events)):
            never_paid = max(never_paid, min(undelivered + _uncollected(model, events), settled - _repaid(events)))
        paid += max(0, settled - never_paid)
    return paid + _overpaid(model, events)


def _awaited(model: OrderModel, events: list[Event]) -> int:
    """Return the open invoice and the cash in transit, unless a connected shop reports the payment."""
    reads = _own(events, "ShopOrderRead")
    if reads and not reads[-1].get("is_paid_later"):
        return 0
    open_invoice = max(0, _invoice(model) - _paid_for_invoice(events)) - _not_invoiced(model, events)
    if any(row.get("reports_cash") for row in _own(events, "ReplacementLinked")):
        return 0
    return max(0, open_invoice) + _cash_in_transit(model, events) + _reshipped(model, events)


def _reshipped(model: OrderModel, events: list[Event]) -> int:
    """Return the cash of undelivered parcels that replacements have yet to collect."""
    uncollected = Counter(
        {row["order_id"]: row["uncollected"]["amount"] for row in _own(events, "ReplacementCashChanged")}
    )
    if not uncollected or _may_have_paid_in_shop(events):
        return 0
    unpaid = Counter({row["order_id"]: row["amount"]["amount"] for row in _own(events, "ReplacementUnpaid")})
    failed = sum(due for parcel, due in _cash_by_parcel(model) if parcel.state in {"lost", "returned"})
    return min((uncollected - unpaid).total(), failed - _undelivered(model, events))


def _cash_in_transit(model: OrderModel, events: list[Event]) -> int:
    """Return the cash on delivery that is neither recorded by staff nor due for a parcel that has arrived or never will."""
    on_delivery = int(model.placed.get("cash_on_delivery", 0))
    if not on_delivery or _may_have_paid_in_shop(events):
        return 0
    units = model.ordered - model.cancelled
    claims = {row["number"] for row in _own(events, "ClaimOpened")}
    returns = [row for row in _own(events, "ReturnReceived") if row["number"] not in claims]
    sent_back = by_line(units for row in returns for units in (*row["restocked"], *row["written_off"]))
    damaged = {row["parcel"] for row in _own(events, "ClaimOpened") if row["problem"] == "damaged"}
    ended = [parcel for parcel in model.active_parcels() if parcel.state in {"delivered", "lost", "returned"}]
    in_transit = [parcel for parcel in model.active_parcels() if parcel.state == "handed_over"]
    ended += [parcel for parcel in in_transit if parcel.number in damaged or by_line(parcel.units) & sent_back]
    if units <= by_line(units for parcel in ended for units in parcel.units):
        return 0
    of_ended = sum(cash for parcel, cash in _cash_by_parcel(model) if parcel in ended)
    recorded = _total(_own(events, "AwaitedPaymentReceived")) - _total(_own(events, "RecordedPaymentReversed"))
    instead_of_cash = recorded - _paid_for_invoice(events) - _kept(events)
    return max(0, on_delivery - _uncollected(model, events) - of_ended - instead_of_cash)


def _cash_by_parcel(model: OrderModel) -> Iterator[tuple[Parcel, int]]:
    on_delivery = int(model.placed.get("cash_on_delivery", 0))
    in_advance = sum(part["amount"] for part in model.placed.get("settled", [])) - on_delivery
    units = Counter({line: (model.ordered - model.cancelled)[line] for line in model.digital_lines})
    due_so_far = 0
    for parcel in sorted((each for each in model.active_parcels() if each.warehouse), key=lambda each: each.number):
        units += by_line(parcel.units)
        due = min(on_delivery, max(0, model.gross_price(units) - in_advance)) - due_so_far
        due_so_far += due
        yield parcel, due


def _invoice(model: OrderModel) -> int:
    cash = model.placed.get("cash_on_delivery", 0)
    parts = model.placed.get("settled", [])
    promised = [part for part in parts if part.get("paid_later") or (not cash and part["by"].endswith(" at import)"))]
    return int(max(0, sum(part["amount"] for part in promised) - cash))


def _kept(events: list[Event]) -> int:
    cancelled: int = sum(row.get("kept", 0) for row in _own(events, "RecordedPaymentReversed"))
    return _total(_own(events, "ExcessKept")) - cancelled


def _paid_for_invoice(events: list[Event]) -> int:
    """Return the recorded payments that are not reversed, not kept as an excess, and replace no cash on delivery."""
    reversals = {row["number"]: row.get("uncollected", 0) for row in _own(events, "RecordedPaymentReversed")}
    receipts = [row for n, row in enumerate(_own(events, "AwaitedPaymentReceived"), start=1) if n not in reversals]
    cash: int = sum(row.get("instead_of_cash", 0) for row in receipts) + sum(reversals.values())
    return _total(receipts) - cash - _kept(events)


def _overpaid(model: OrderModel, events: list[Event]) -> int:
    """Return what staff have recorded beyond the invoice and the cash on delivery."""
    return max(0, _paid_for_invoice(events) - _invoice(model)) + _kept(events)


def _not_invoiced(model: OrderModel, events: list[Event]) -> int:
    """Return the part of an invoice that is neither received nor awaited, because the price has fallen."""
    parts = model.placed.get("settled", [])
    promised = [part for part in parts if part.get("paid_later") or part["by"].endswith(" (unpaid at import)")]
    if not promised or model.placed.get("cash_on_delivery"):
        return 0
    unpaid = sum(part["amount"] for part in promised) - _paid_for_invoice(events)
    unused = max(0, sum(part["amount"] for part in parts) - model.gross_price(model.ordered - model.cancelled))
    granted = _total(_own(events, "OutsideRefundApproved")) - _total(_own(events, "OutsideRefundWithdrawn"))
    repaid = _total([row for row in _own(events, "MoneyOwedSettled") if row["debt"] == "outside"])
    if reads := _own(events, "ShopOrderRead"):
        granted += max(0, _total(_own(events, "ShopRefundRecorded")) - reads[-1].get("explained", 0))
        repaid = _repaid(events)
    return int(max(0, min(unpaid, unused + granted - repaid)))


def _uncollected(model: OrderModel, events: list[Event]) -> int:
    """Return the cash on delivery for goods that the order no longer has, unless the customer may have paid it."""
    on_delivery = int(model.placed.get("cash_on_delivery", 0))
    if not on_delivery or _may_have_paid_in_shop(events):
        return 0
    physical = {parcel.fulfillment_id for parcel in model.parcels.values() if parcel.warehouse}
    departures = [event.position for event in events if event.type == "HandedOver" and event.subject in physical]
    later = [event for event in events if departures and event.position > min(departures)]
    for_edits = [row["settled"] for row in _own(later, "OrderEdited") if "settled" in row]
    paid_late = sum(part["amount"] for part in for_edits if not part.get("paid_later"))
    paid_late += _total(_own(events, "PaidElsewhere"))
    unpaid = model.cancelled - _delivered_surplus(events)
    price = max(0, model.gross_price(model.ordered - unpaid) - _total(_own(events, "ParcelSettled")))
    unused = int(sum(part["amount"] for part in model.placed.get("settled", [])) - price - paid_late)
    return min(on_delivery, max(0, unused))


def _delivered_surplus(events: list[Event]) -> Counter[int]:
    """Return the units that shipped despite their cancellation and arrived, unless they became a shipment."""
    kinds = {"Delivered", "Undelivered", "DeliveryWithdrawn"}
    outcomes = {event.subject: event.type for event in events if event.type in kinds}
    delivered = [event for event in events if outcomes.get(event.subject) == "Delivered"]
    reports = [event for event in delivered if event.type == "SentAnyway" and not _has_corrected_label(event, events)]
    sent = [units for row in _own(reports, "SentAnyway") for units in row.get("units", [])]
    accepted = [units for row in _own(delivered, "ShipmentAccepted") for units in row["units"]]
    return by_line(sent) - by_line(accepted)


def _has_corrected_label(report: Event, events: list[Event]) -> bool:
    """Return whether the label's amount comes from a document without the lines that shipped anyway."""
    own = [event for event in events if event.subject == report.subject]
    discarded = [printout for row in _own(own, "PrintoutsDiscarded") for printout in row["printouts"]]
    kept = [row["printout"] for row in _own(own, "ParcelPrinted") if row["printout"] not in discarded]
    for document in ("address", "slip"):
        if listed := [units for each in kept if each["document"] == document for units in each.get("units", [])]:
            return not by_line(listed) & by_line(report.data.get("units", []))
    return False


def _undelivered(model: OrderModel, events: list[Event]) -> int:
    """Return the cash on delivery of the parcels that were lost or came back, unless a replacement collects it."""
    on_delivery = int(model.placed.get("cash_on_delivery", 0))
    if not on_delivery or _may_have_paid_in_shop(events):
        return 0
    replaced = {row["number"] for row in _own(events, "ReturnSettled") if row.get("replacement_id")}
    reshipped = {row["parcel"] for row in _own(events, "ClaimOpened") if row["number"] in replaced}
    undelivered = of_reshipped = 0
    for parcel, due in _cash_by_parcel(model):
        if parcel.state in {"lost", "returned"} and parcel.number in reshipped:
            of_reshipped += due
        elif parcel.state in {"lost", "returned"}:
            undelivered += due
    refunds = [row for row in _own(events, "ReturnCredited") if row["order_id"] != model.order_id]
    by_replacement = Counter[str]()
    for row in refunds:
        by_replacement[row["order_id"]] += _withheld(model, row)
    uncollected = {row["order_id"]: row["uncollected"]["amount"] for row in _own(events, "ReplacementCashChanged")}
    for row in _own(events, "ReplacementUnpaid"):
        amount = row["amount"]["amount"]
        by_replacement[row["order_id"]] = min(amount, uncollected.get(row["order_id"], amount))
    return undelivered + min(of_reshipped, by_replacement.total())


def _withheld(model: OrderModel, credit: Row) -> int:
    """Return the part of a refund's price that was neither paid out nor deducted for a stated reason."""
    units = by_line(credit["units"])
    price = sum(line["amount"] * units[line["number"]] // line["quantity"] for line in model.placed["lines"])
    price += credit["shipping"] + credit.get("order_fees", 0)
    deductions = sum(credit.get(name, 0) for name in ("fee", "deducted", "deducted_external"))
    return max(0, int(price - deductions - credit["amount"]["amount"]))


def _may_have_paid_in_shop(events: list[Event]) -> bool:
    changes = {row["change"] for row in _own(events, "ShopChangeDetected")}
    return bool(changes & {"edited", "refunded", "partially_refunded"})


def _returned(model: OrderModel, events: list[Event]) -> int:
    last_events = {
        (event.data["number"], event.data["fulfillment_id"]): event.type
        for event in events
        if event.type in {"RefundPending", "Refunded", "RefundRefused", "RefundBounced", "RefundSettled"}
    }
    pending = sum(model.refunds[share].amount for share, kind in last_events.items() if kind == "RefundPending")
    disputes = {row["reference"]: row for row in _own(events, "Disputed")}
    latest = {event.data["reference"]: event.data for event in events if event.type in {"Disputed", "DisputeDecided"}}
    lost = _total([disputes[name] for name, row in latest.items() if row.get("lost") and not row.get("refund")])
    kept = _total([row for row in _own(events, "MoneyOwedSettled") if row.get("is_kept")])
    return model.refunded + pending + lost + _repaid(events) - kept


def _repaid(events: list[Event]) -> int:
    settlements, reads = _own(events, "MoneyOwedSettled"), _own(events, "ShopOrderRead")
    if not reads:
        return _total(settlements)
    by_staff = _total([row for row in settlements if not row["by"].startswith("shop:")])
    if reads[-1].get("is_paid_later"):
        return by_staff + int(reads[-1].get("repaid", 0))
    if reads[-1].get("is_unpaid"):
        return 0
    explained = reads[-1].get("explained", 0)
    by_shop = max(explained, _total(_own(events, "ShopRefundRecorded")) - reads[-1].get("surplus", 0))
    return by_shop + max(0, min(by_staff, _total(settlements) - explained))  # staff may record the shop's refund too


def _status(model: OrderModel, events: list[Event], paid: int, returned: int, awaited: int) -> str:  # noqa: PLR0911 - one case per status
    parcels = model.parcels.values()
    for status in ("unpaid", "written_off"):
        if any(parcel.money == status for parcel in parcels):
            return status
    authorizations = _own(events, "Authorized")
    in_advance = [bool(row.get("taken") or not row["amount"]["amount"]) for row in authorizations]
    settled = sum(parcel.settled or 0 for parcel in parcels)
    is_used = any(in_advance) or model.captured or settled
    is_released = model.voided == model.authorized if authorizations else model.has_void
    # Until the order's own payment is used, the refund of an edit's payment does not change the status.
    ignored = 0 if is_used or is_released or model.outcome else sum(model.surcharges.values())
    total = model.placed["total"]["amount"]
    if is_used and sum((model.captured | model.surcharges).values()) - returned > total:
        return "overcharged"
    reads = _own(events, "ShopOrderRead")
    is_unpaid_in_shop = reads and reads[-1].get("is_unpaid") and not reads[-1].get("is_paid_later")
    has_failed = model.outcome in {"cancelled", "undelivered"}
    if (awaited or (is_unpaid_in_shop and not has_failed)) and (authorizations or is_released or model.outcome):
        return "partially_paid" if paid > returned else "awaiting_payment"
    if paid and returned > ignored and paid - returned < total:
        return "refunded" if returned >= paid else "partially_refunded"
    if not is_used and not is_released and (authorizations or not model.outcome):
        return "authorized" if authorizations else "none"
    if not is_used and not paid:
        return "voided"
    if paid >= total:
        return "paid"
    if not is_used and model.gross_price(+(model.ordered - model.cancelled)) > paid:
        return "partially_paid"
    if any(in_advance[-1:]) or not is_used:
        cash = sum(due for _, due in _cash_by_parcel(model)) - _undelivered(model, events)
        is_short = model.outcome == "cancelled" or (has_failed and not model.cancelled and cash <= 0)
        return "voided" if not paid else "partially_paid" if is_short else "paid"
    is_open = sum(model.captured.values()) + settled < (model.authorized or 0) - model.voided
    unshipped = model.ordered - model.cancelled - model.shipped()
    return "partially_paid" if (is_open or unshipped) and not model.outcome else "paid"
