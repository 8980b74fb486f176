"""The warehouse: picks what it is asked to, misses a unit now and then, and gives its parcels to the carrier.

When a parcel leaves is decided at the request. It is given to the carrier as soon as somebody asks about it after that moment, and the scan says that moment.
"""

import json
from dataclasses import replace
from typing import NamedTuple

from orderwright.infrastructure.simulator import carrier
from orderwright.infrastructure.simulator.request_bodies import HandOver, Pick, PickUnits, StandDown
from orderwright.infrastructure.simulator.request_context import Answer, RequestContext, done, moment, refused


class _Picked(NamedTuple):
    """A row of the books."""

    tracking: str
    missing: str
    at: int
    ready_ms: int
    shipped_ms: int | None
    stood_down_ms: int | None


def pick(scene: RequestContext, body: Pick) -> Answer:
    units, missing = [_told(some, some.quantity) for some in body.units], _missing(scene, body)
    at_once = bool(missing) and scene.draw("short at once", scene.key) < 0.5
    reference = scene.reference("pick")
    scene.ledger.run(
        "add_pick",
        reference=reference,
        key=scene.key,
        fulfillment_id=body.fulfillment_id,
        warehouse=body.warehouse,
        service=body.service,
        tracking=body.tracking,
        units=json.dumps(units),
        missing=json.dumps(missing),
        due=int(body.due.timestamp() * 1000),
        at=scene.now_ms,
        ready_at=scene.now_ms if at_once else scene.now_ms + _pick_ms(scene),
    )
    return done("short", missing=missing) if at_once else done("accepted", reference=reference)


def follow(scene: RequestContext, reference: str) -> Answer:
    picked = _find(scene, reference)
    if picked is None:
        return Answer(status=404, body={"error": "unknown_pick", "message": "no pick has this reference"})
    if picked.stood_down_ms is not None:
        return Answer(status=409, body={"error": "stood_down", "message": "the parcel will not be sent"})
    if picked.shipped_ms is not None:
        return done("shipped", at=moment(picked.shipped_ms), tracking="", carrier="")
    missing = json.loads(picked.missing)
    if missing and picked.ready_ms <= scene.now_ms:
        return done("short", at=moment(picked.ready_ms), missing=missing)
    return done("picking", at=moment(picked.at))


def stand_down(scene: RequestContext, body: StandDown) -> Answer:
    picked = _find(scene, body.reference)
    if picked is None:
        return refused("unknown_pick")
    if picked.shipped_ms is not None:
        return refused("already_shipped")
    if picked.stood_down_ms is None:
        scene.ledger.run("add_stand_down", reference=body.reference, key=scene.key, at=scene.now_ms)
    return done("stood_down", reference=body.reference)


def _find(scene: RequestContext, reference: str) -> _Picked | None:
    """What should have left by now has left. A parcel whose label was refunded stays where it is."""
    row = scene.ledger.row("find_pick", reference=reference)
    if row is None:
        return None
    picked = _Picked(*row)
    is_on_its_way = picked.missing == "[]" and picked.shipped_ms is None and picked.stood_down_ms is None
    if not is_on_its_way or scene.now_ms < picked.ready_ms:
        return picked
    then = replace(scene, key=reference, now_ms=picked.ready_ms)
    if carrier.hand_over(then, HandOver(tracking=picked.tracking)) == refused("label_refunded"):
        return picked
    scene.ledger.run("ship_pick", reference=reference)
    return picked._replace(shipped_ms=picked.ready_ms)


def _missing(scene: RequestContext, body: Pick) -> list[dict[str, object]]:
    """One unit of one line."""
    if not scene.chance(scene.behaviour.short_share, "short", scene.key):
        return []
    return [_told(body.units[int(scene.draw("missing", scene.key) * len(body.units))], 1)]


def _told(units: PickUnits, quantity: int) -> dict[str, object]:
    return {"line": units.line, "sku": units.sku, "quantity": quantity}


def _pick_ms(scene: RequestContext) -> int:
    return int(scene.behaviour.pick_ms + scene.behaviour.pick_jitter_ms * scene.draw("pick", scene.key))
