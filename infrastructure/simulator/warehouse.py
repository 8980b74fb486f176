"""Fake warehouse that accepts, stops and cancels picks, reports missing items and ships parcels in one or more boxes.

When the warehouse accepts a picking request, it schedules a time to ship the parcel. No background timer runs. Instead,
the warehouse checks the clock whenever it receives a request about the parcel. If the scheduled time has passed, the
warehouse records that the parcel shipped at the scheduled time.
"""

import json
from collections import Counter
from dataclasses import replace
from typing import NamedTuple

from orderwright.infrastructure.simulator import carrier
from orderwright.infrastructure.simulator.call_types import OperationResult, RequestContext, failure, rejection, success
from orderwright.infrastructure.simulator.ledger import iso_timestamp
from orderwright.infrastructure.simulator.request_bodies import HandOver, Pick, PickUnits, ShipUnit, StandDown

_REASONS = {"rejected": "restricted_goods", "on_hold": "incorrect_address"}


class _PickRecord(NamedTuple):
    """A row of the `find_pick` query."""

    tracking: str
    missing: str
    at: int
    ready_ms: int
    shipped_ms: int | None
    stood_down_ms: int | None
    units: str
    first_box_ms: int | None
    corrects: int | None
    stop: str | None

    def is_open(self) -> bool:
        return self.missing == "[]" and self.shipped_ms is None and self.stood_down_ms is None


def pick(context: RequestContext, body: Pick) -> OperationResult:
    if context.chance(context.behavior.refused_pick_share, "refused pick", context.key):
        return rejection("over_capacity")
    units, missing = [_units_json(line, line.quantity) for line in body.units], _missing(context, body)
    short_immediately = bool(missing) and context.draw("short at once", context.key) < 0.5
    pick_ms = int(context.behavior.pick_ms + context.behavior.pick_jitter_ms * context.draw("pick", context.key))
    reference = context.reference("pick")
    context.record(
        "add_pick",
        reference=reference,
        fulfillment_id=body.fulfillment_id,
        warehouse=body.warehouse,
        service=body.service,
        tracking=_own_label(reference) if body.buy_label else body.tracking,
        units=json.dumps(units),
        missing=json.dumps(missing),
        due=int(body.due.timestamp() * 1000),
        ready_at=context.now_ms if short_immediately else context.now_ms + pick_ms,
    )
    if not missing:
        _plan(context, reference, body, pick_ms)
    return success("short", missing=missing) if short_immediately else success("accepted", reference=reference)


def pick_status(context: RequestContext, reference: str) -> OperationResult:
    record = _find(context, reference)
    if record is None:
        return failure(404, "unknown_pick", "no pick has this reference")
    if record.stood_down_ms is not None:
        return failure(409, "stood_down", "the parcel will not be sent")
    is_due = record.ready_ms <= context.now_ms
    boxes = _boxes_field(context, reference, has_wrong_numbers=bool(record.corrects) and not is_due)
    if record.shipped_ms is not None:
        contents = boxes or _label_fields(reference, record.tracking)
        return success("shipped", at=iso_timestamp(record.shipped_ms), **contents)
    if is_due and (missing := json.loads(record.missing)):
        return success("short", at=iso_timestamp(record.ready_ms), missing=missing)
    if is_due and record.stop:
        return success(record.stop, at=iso_timestamp(record.ready_ms), reason=_REASONS[record.stop], **boxes)
    return success("picking", at=iso_timestamp(record.at), **boxes)


def stand_down(context: RequestContext, body: StandDown) -> OperationResult:
    record = _find(context, body.reference)
    if record is None:
        return rejection("unknown_pick")
    if record.shipped_ms is not None:
        return rejection("already_shipped")
    if record.stood_down_ms is None:
        context.record("add_stand_down", reference=body.reference)
    return success("stood_down", reference=body.reference, **_boxes_field(context, body.reference))


def ship_unit(context: RequestContext, body: ShipUnit) -> OperationResult:
    """Ship one unit now, in a box of its own. This is a control for tests, and not a part of the protocol."""
    record = _find(context, body.reference)
    if record is None or not record.is_open() or record.ready_ms <= context.now_ms:
        return rejection("not_picking")
    rest = _unshipped(context, body.reference, record)
    if body.sku not in rest:
        return rejection("unknown_sku")
    if rest.total() == 1:
        context.record("finish_pick_now", reference=body.reference)
    else:
        _ship_early_box(context, body.reference, body.sku)
    return success("shipped")


def _plan(context: RequestContext, reference: str, body: Pick, pick_ms: int) -> None:
    """Decide whether the pick ships in parts, and whether the warehouse stops it."""
    behavior = context.behavior
    has_several_units = sum(line.quantity for line in body.units) > 1
    is_split = has_several_units and context.chance(behavior.split_share, "split", context.key)
    shares = {"rejected": behavior.late_rejection_share, "on_hold": behavior.on_hold_share}
    stop = next((status for status, share in shares.items() if context.chance(share, status, context.key)), None)
    if is_split or stop:
        first_box_at = context.now_ms + pick_ms // 2 if is_split else None
        corrects = context.chance(behavior.corrected_share, "corrected", context.key)
        context.record("add_pick_plan", reference=reference, first_box_at=first_box_at, corrects=corrects, stop=stop)


def _find(context: RequestContext, reference: str) -> _PickRecord | None:
    """Load a pick, first shipping what is due. A parcel whose label was refunded does not ship."""
    row = context.ledger.row("find_pick", reference=reference)
    if row is None:
        return None
    record = _PickRecord(*row)
    if not record.is_open():
        return record
    has_boxes = context.ledger.row("find_boxes", reference=reference) is not None
    if not has_boxes and record.first_box_ms is not None and record.first_box_ms <= context.now_ms:
        _ship_early_box(replace(context, now_ms=record.first_box_ms), reference, json.loads(record.units)[0]["sku"])
        has_boxes = True
    if record.stop or context.now_ms < record.ready_ms:
        return record
    backdated = replace(context, key=reference, now_ms=record.ready_ms)
    if carrier.hand_over(backdated, HandOver(tracking=record.tracking)) == rejection("label_refunded"):
        return record
    if has_boxes:
        rest = json.dumps(_unshipped(context, reference, record))
        backdated.record("add_box", reference=reference, units=rest, tracking=record.tracking)
    context.ledger.run("ship_pick", reference=reference)
    return record._replace(shipped_ms=record.ready_ms)


def _ship_early_box(context: RequestContext, reference: str, sku: str) -> None:
    """Ship one unit with a label that the warehouse buys. The last box gets the label of the request."""
    number = len(context.ledger.rows("find_boxes", reference=reference)) + 1
    tracking = f"{_own_label(reference)}-{number}"
    context.record("add_box", reference=reference, units=json.dumps({sku: 1}), tracking=tracking)


def _unshipped(context: RequestContext, reference: str, record: _PickRecord) -> Counter[str]:
    rest: Counter[str] = Counter()
    for line in json.loads(record.units):
        rest[line["sku"]] += line["quantity"]
    for _, units, *_ in context.ledger.rows("find_boxes", reference=reference):
        rest -= Counter(json.loads(units))
    return rest


def _boxes_field(context: RequestContext, reference: str, *, has_wrong_numbers: bool = False) -> dict[str, object]:
    """Return a response's `boxes`, if the pick ships in parts. Like many warehouses, this one names only SKUs."""
    boxes = [
        {
            "id": str(number),
            "units": [{"sku": sku, "quantity": quantity} for sku, quantity in json.loads(units).items()],
            "at": iso_timestamp(at_ms),
            **_label_fields(reference, f"{tracking}-WRONG" if has_wrong_numbers else tracking),
        }
        for number, units, tracking, at_ms in context.ledger.rows("find_boxes", reference=reference)
    ]
    return {"boxes": boxes} if boxes else {}


def _label_fields(reference: str, tracking: str) -> dict[str, object]:
    is_own = tracking.startswith(_own_label(reference))
    return {"tracking": tracking, "carrier": "Northpost"} if is_own else {"tracking": "", "carrier": ""}


def _own_label(reference: str) -> str:
    """Return the tracking number of a label that the warehouse buys."""
    return f"NP-{reference}"


def _missing(context: RequestContext, body: Pick) -> list[dict[str, object]]:
    """Select one unit of one line as missing, with probability `short_share`."""
    if not context.chance(context.behavior.short_share, "short", context.key):
        return []
    return [_units_json(body.units[int(context.draw("missing", context.key) * len(body.units))], 1)]


def _units_json(units: PickUnits, quantity: int) -> dict[str, object]:
    return {"line": units.line, "sku": units.sku, "quantity": quantity}
