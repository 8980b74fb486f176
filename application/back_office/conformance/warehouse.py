"""Check that a warehouse integration correctly accepts, tracks and cancels pick requests.

A pick request asks the warehouse to prepare a parcel for shipping. The checks of boxes need a sandbox that ships a part
of a pick on request. They are skipped, and never pass, if that does not happen.
"""

import time
from collections.abc import Callable, Sequence
from datetime import UTC, datetime, timedelta

from msgspec.structs import replace

from orderwright.application.back_office.conformance.check import (
    Check,
    CheckFailed,
    CheckRunner,
    CheckSkipped,
    describe,
)
from orderwright.domain import outside
from orderwright.domain.values import Units

_POLL_INTERVAL_S = 0.5


def _pick_request(runner: CheckRunner, quantity: int = 1) -> outside.PickParcel:
    order = runner.new_order_id()
    return outside.PickParcel(
        key=f"{order}+1:pick:1",
        fulfillment_id=f"{order}+1",
        warehouse=runner.warehouse,
        person=runner.person(),
        units=(Units(line=1, sku=runner.sku, quantity=quantity),),
        service="standard",
        tracking=f"label-of-{order}",
        due=datetime.now(UTC).replace(microsecond=0) + timedelta(days=2),
        buy_label=runner.buys_labels,
        order_id=order,
    )


def _create_pick(runner: CheckRunner) -> str:
    return runner.expect(_pick_request(runner), outside.PickAccepted).reference


def _cancel_request(runner: CheckRunner, reference: str) -> outside.StandDownPick:
    return outside.StandDownPick(key=f"{runner.new_order_id()}+1:stand-down:1", reference=reference)


def _check_key_reuse(runner: CheckRunner) -> None:
    request = _pick_request(runner)
    runner.expect(request, outside.PickAccepted)
    runner.expect_key_conflict(replace(request, units=(Units(line=1, sku=runner.sku, quantity=2),)))


def _status(runner: CheckRunner, reference: str) -> outside.PickStatus:
    return runner.expect(outside.FollowPick(reference=reference), outside.PickStatus)


def _check_status(runner: CheckRunner) -> None:
    _status(runner, _create_pick(runner))


def _check_cancellation(runner: CheckRunner) -> None:
    reference = _create_pick(runner)
    request = _cancel_request(runner, reference)
    response = runner.send(request)
    runner.expect_next_key_unknown(request)
    if isinstance(response, outside.PickStoodDown):
        runner.expect_same(request, response)
        return
    if not isinstance(response, outside.Refused):
        raise CheckFailed("stood_down, or refused if the parcel has shipped", response)
    status = _status(runner, reference).status
    if status in {"picking", "on_hold"}:
        raise CheckFailed("stood_down, because the parcel has not shipped", response)
    raise CheckSkipped(f"not checked, because the pick had the status {status} before its cancellation")


def _check_boxes(runner: CheckRunner) -> None:
    """Ship three units one by one. An adapter that lists only new boxes, or only the latest, fails at the second."""
    reference, ship_unit = _create_pick_to_split(runner, quantity=3)
    known: list[str] = []
    for count, rest in enumerate(("picking", "picking", "shipped"), start=1):
        ship_unit(reference, runner.sku)
        deadline = time.monotonic() + runner.timeout_s
        report = _status(runner, reference)
        while not (report.status == rest and len(report.boxes) >= count) and time.monotonic() < deadline:
            runner.sleep(_POLL_INTERVAL_S)
            report = _status(runner, reference)
        for response in (report, _status(runner, reference)):
            ids = [box.id for box in response.boxes]
            if response.status != rest or not _has_single_units(runner, response.boxes, count):
                raise CheckFailed(
                    f"{rest}, with all {count} shipped box(es), each with its own ID and one unit", response
                )
            if ids[: len(known)] != known:
                raise CheckFailed(f"the earlier boxes first, with the same IDs ({', '.join(known)})", response)
            known = ids


def _check_boxes_of_cancellation(runner: CheckRunner) -> None:
    """Cancel without a poll after the box has left, because the pipeline never polls a cancelled pick."""
    reference, ship_unit = _create_pick_to_split(runner, quantity=2)
    ship_unit(reference, runner.sku)
    request = _cancel_request(runner, reference)
    response = runner.send(request)
    if isinstance(response, outside.Refused):
        raise CheckSkipped(f"not checked, because the service did not cancel the rest: {describe(response)}")
    if not isinstance(response, outside.PickStoodDown) or not _has_single_units(runner, response.boxes, 1):
        raise CheckFailed("stood_down, with the box of one unit that had left", response)
    runner.expect_same(request, response)
    runner.expect_known(request, response)


def _create_pick_to_split(runner: CheckRunner, *, quantity: int) -> tuple[str, Callable[[str, str], object]]:
    """Return the reference of an open pick, and the function that ships one of its units."""
    if runner.ship_unit is None:
        raise CheckSkipped("not checked; pass --ship-command, which makes the sandbox ship a part of a pick")
    reference = runner.expect(_pick_request(runner, quantity), outside.PickAccepted).reference
    report = _status(runner, reference)
    if report.status != "picking" or report.boxes:
        raise CheckSkipped(f"not checked, because the sandbox did not wait for --ship-command: {describe(report)}")
    return reference, runner.ship_unit


def _has_single_units(runner: CheckRunner, boxes: Sequence[outside.ShippedBox], count: int) -> bool:
    """Return whether these are `count` different boxes, each with one requested unit. Line 0 matches by SKU."""
    valid = [[Units(line=line, sku=runner.sku, quantity=1)] for line in (0, 1)]
    return len(boxes) == len({box.id for box in boxes}) == count and all(list(box.units) in valid for box in boxes)


def _check_unknown_pick(runner: CheckRunner) -> None:
    runner.expect_failure(_cancel_request(runner, runner.new_order_id()), "the pick does not exist")


WAREHOUSE = (
    Check("A pick request is accepted", _create_pick),
    Check.idempotency("Pick requests are idempotent", _pick_request),
    Check("Reusing an idempotency key for a different parcel is an error", _check_key_reuse),
    Check.status_lookup(_pick_request),
    Check("The status of a pick can be queried", _check_status),
    Check("A pick can be cancelled unless the parcel has shipped", _check_cancellation),
    Check("The status of a pick lists every box that has left", _check_boxes),
    Check("A cancellation lists the boxes that had left", _check_boxes_of_cancellation),
    Check("An unknown pick cannot be cancelled", _check_unknown_pick),
    Check.authentication(_pick_request),
)
