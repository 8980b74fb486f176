"""Fake shipping carrier that sells and refunds labels, accepts parcels and reports their tracking status.

Once the carrier has picked up a parcel, the pickup cannot be canceled. A second pickup request for the same parcel
returns the record of the first pickup, even if the request has a new idempotency key.
"""

from base64 import b64encode
from functools import cache
from hashlib import shake_128
from html import escape

from orderwright.infrastructure.simulator.call_types import OperationResult, RequestContext, failure, rejection, success
from orderwright.infrastructure.simulator.ledger import iso_timestamp
from orderwright.infrastructure.simulator.request_bodies import HandOver, Label, LabelRefund, Recipient

CARRIER = "Swallow Express"
_WIDTH = 352  # of a line of text, in hundredths of an inch
_PDF_HEADER = b"%PDF-1.4\n"
_FILE_PLACEHOLDER = b64encode(_PDF_HEADER)


def buy_label(context: RequestContext, body: Label, *, is_return: bool = False) -> OperationResult:
    if context.chance(context.behavior.refused_label_share, "label", body.fulfillment_id):
        return rejection("address_undeliverable")
    currency = context.behavior.label_currency
    reuses_tracking = context.chance(context.behavior.same_tracking_share, "same tracking", context.key)
    if reuses_tracking and (last := context.ledger.row("last_label")):
        return success("bought", tracking=str(last[0]), carrier=CARRIER, cost=500, currency=currency)
    tracking = context.reference("trk")
    cost = 450 + 50 * min(body.units, 100)
    context.record(
        "add_label",
        tracking=tracking,
        fulfillment_id=body.fulfillment_id,
        warehouse=body.warehouse,
        country=body.ship_to.country,
        units=body.units,
        cost=cost,
        currency=currency,
    )
    extra = {}
    if context.behavior.label_bytes:
        extra["label_document"] = {"media_type": "application/pdf", "base64": _FILE_PLACEHOLDER.decode()}
    elif context.behavior.sample_labels:
        extra["label_document"] = sample_label(body, CARRIER, tracking, is_return=is_return)
    return success("bought", tracking=tracking, carrier=CARRIER, cost=cost, currency=currency, **extra)


def with_label_file(response: bytes, size: int) -> bytes:
    """Replace the placeholder with a file of `size` bytes. Storing each file in the ledger would slow a load test."""
    return response.replace(_FILE_PLACEHOLDER, _random_file_base64(size))


@cache
def _random_file_base64(size: int) -> bytes:
    content = _PDF_HEADER + shake_128().digest(size)
    return b64encode(content[:size])


def refund_label(context: RequestContext, body: LabelRefund) -> OperationResult:
    row = context.ledger.row("find_parcel", tracking=body.tracking)
    if row is None:
        return rejection("unknown_label")
    refunded_at, scan_id, *_ = row
    if scan_id is not None:
        return rejection("already_accepted")
    if refunded_at is not None:
        return rejection("already_refunded")
    context.record("refund_label", tracking=body.tracking)
    return success("refunded", tracking=body.tracking)


def hand_over(context: RequestContext, body: HandOver) -> OperationResult:
    row = context.ledger.row("find_parcel", tracking=body.tracking)
    if row is None:
        return rejection("unknown_label")
    refunded_at, scan_id, scanned_ms, _ = row
    if refunded_at is not None:
        return rejection("label_refunded")
    if scan_id is None:
        scan_id, scanned_ms = context.reference("scan"), context.now_ms
        delivered_ms = scanned_ms + _transit_ms(context, body.tracking)
        context.record("add_scan", tracking=body.tracking, scan_id=scan_id, delivered_at=delivered_ms)
    return success("accepted", scan_id=scan_id, at=iso_timestamp(scanned_ms))


def track(context: RequestContext, tracking: str) -> OperationResult:
    row = context.ledger.row("find_parcel", tracking=tracking)
    if row is None:
        return failure(404, "unknown_label", "no label has this tracking number")
    refunded_at, scan_id, scanned_ms, delivered_ms = row
    if scan_id is None and refunded_at is None and context.behavior.drop_offs:
        hand_over(context, HandOver(tracking=tracking))
        return success("in_transit", at=iso_timestamp(context.now_ms))
    if scan_id is None:
        return failure(409, "not_accepted", "the parcel has not been handed over")
    if delivered_ms <= context.now_ms:
        return success(_delivery_outcome(context, tracking), at=iso_timestamp(delivered_ms))
    return success("in_transit", at=iso_timestamp(scanned_ms))


def _delivery_outcome(context: RequestContext, tracking: str) -> str:
    if context.chance(context.behavior.lost_share, "lost", tracking):
        return "lost"
    return "returned" if context.chance(context.behavior.returned_share, "returned", tracking) else "delivered"


def _transit_ms(context: RequestContext, tracking: str) -> int:
    behavior = context.behavior
    jitter = behavior.transit_jitter_ms * context.draw("transit", tracking) if behavior.transit_jitter_ms else 0
    return int(behavior.transit_ms + jitter)


def sample_label(body: Label, carrier: str, tracking: str, *, is_return: bool) -> dict[str, str]:
    """Return the `label_document` of a purchase response."""
    shipment = body.shipment
    warehouse = _address_lines(shipment.ship_from) if shipment else [f"Warehouse {body.warehouse}"]
    customer = _address_lines(body.ship_to)
    sender, recipient = (customer, warehouse) if is_return else (warehouse, customer)
    details = [f"Parcel {body.fulfillment_id}"]
    if shipment:
        details.append(shipment.service + (f", {shipment.weight_g} g" if shipment.weight_g else ""))
    svg = (
        '<svg xmlns="http://www.w3.org/2000/svg" width="4in" height="6in" viewBox="0 0 400 600" '
        'font-family="sans-serif"><rect width="400" height="600" fill="#fff"/>'
        '<path d="M10 10H390V590H10ZM10 64H390M10 204H390M10 420H390M10 540H390" fill="none" stroke="#000"/>'
        + _text([f"{carrier} RETURN" if is_return else carrier], top=46, size=24)
        + _text(["FROM", *sender], top=86, size=13)
        + _text(["TO", *recipient], top=236, size=20)
        + _text([tracking], top=458, size=22)
        + _text(details, top=494, size=14)
        + _text(["SAMPLE - NOT VALID FOR SHIPPING"], top=572, size=17)
        + "</svg>"
    )
    return {"media_type": "image/svg+xml", "base64": b64encode(svg.encode()).decode()}


def _address_lines(address: Recipient) -> list[str]:
    city = " ".join(filter(None, (address.postal_code, address.city, address.region)))
    return list(filter(None, (address.company, address.name, address.street, address.street2, city, address.country)))


def _text(lines: list[str], *, top: int, size: int) -> str:
    """Return one element per line. A long line gets a smaller font."""
    return "".join(
        f'<text x="24" y="{top + index * size * 1.35:.0f}" font-size="{min(size, _WIDTH / 0.62 / len(line)):.1f}">'
        f"{escape(''.join(char if char.isprintable() else ' ' for char in line))}</text>"
        for index, line in enumerate(lines)
    )
