"""Fake warehouse that accepts and cancels picking requests, reports missing items and ships parcels.

When the warehouse accepts a picking request, it schedules a time to ship the parcel. No background timer runs. Instead,
the warehouse checks the clock whenever it receives a request about the parcel. If the scheduled time has passed, the
warehouse records that the parcel shipped at the scheduled time.
"""

import json
from dataclasses import replace
from typing import NamedTuple

from orderwright.infrastructure.simulator import carrier
from orderwright.infrastructure.simulator.call_types import OperationResult, RequestContext, failure, rejection, success
from orderwright.infrastructure.simulator.ledger import iso_timestamp
from orderwright.infrastructure.simulator.request_bodies import HandOver, Pick, PickUnits, StandDown


class _PickRecord(NamedTuple):
    """A row of the `find_pick` query."""

    tracking: str
    missing: str
    at: int
    ready_ms: int
    shipped_ms: int | None
    stood_down_ms: int | None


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
    return success("short", missing=missing) if short_immediately else success("accepted", reference=reference)


def pick_status(context: RequestContext, reference: str) -> OperationResult:
    record = _find(context, reference)
    if record is None:
        return failure(404, "unknown_pick", "no pick has this reference")
    if record.stood_down_ms is not None:
        return failure(409, "stood_down", "the parcel will not be sent")
    if record.shipped_ms is not None:
        tracking, name = (record.tracking, "Northpost") if record.tracking == _own_label(reference) else ("", "")
        return success("shipped", at=iso_timestamp(record.shipped_ms), tracking=tracking, carrier=name)
    missing = json.loads(record.missing)
    if missing and record.ready_ms <= context.now_ms:
        return success("short", at=iso_timestamp(record.ready_ms), missing=missing)
    return success("picking", at=iso_timestamp(record.at))


def stand_down(context: RequestContext, body: StandDown) -> OperationResult:
    record = _find(context, body.reference)
    if record is None:
        return rejection("unknown_pick")
    if record.shipped_ms is not None:
        return rejection("already_shipped")
    if record.stood_down_ms is None:
        context.record("add_stand_down", reference=body.reference)
    return success("stood_down", reference=body.reference)


def _find(context: RequestContext, reference: str) -> _PickRecord | None:
    """Load a pick, first shipping it if it is due. A parcel whose label was refunded does not ship."""
    row = context.ledger.row("find_pick", reference=reference)
    if row is None:
        return None
    record = _PickRecord(*row)
    can_ship = record.missing == "[]" and record.shipped_ms is None and record.stood_down_ms is None
    if not can_ship or context.now_ms < record.ready_ms:
        return record
    backdated = replace(context, key=reference, now_ms=record.ready_ms)
    if carrier.hand_over(backdated, HandOver(tracking=record.tracking)) == rejection("label_refunded"):
        return record
    context.ledger.run("ship_pick", reference=reference)
    return record._replace(shipped_ms=record.ready_ms)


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
