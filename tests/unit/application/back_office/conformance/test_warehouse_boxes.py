"""The warehouse checks find an adapter that loses boxes, and skip what the sandbox does not let them test."""

from collections.abc import Callable
from functools import partial
from itertools import count
from typing import Any

import pytest
from msgspec.structs import replace

from orderwright.application.back_office.conformance import CHECKS, CheckRunner, run_checks
from orderwright.domain.outside import PickStatus, PickStoodDown, Refused
from orderwright.infrastructure.gateways.inprocess import InProcessServices
from orderwright.infrastructure.simulator import Behavior
from tests.kit.contracts.gateways import ship_unit

CANCELS = "A pick can be cancelled unless the parcel has shipped"
STATUS = "The status of a pick lists every box that has left"
CANCELLATION = "A cancellation lists the boxes that had left"
Fault = Callable[[Any], Any]


def not_passed(pick_ms: int = 3_600_000, *, can_ship: bool = True, **faults: Fault) -> dict[str, str]:
    """Check a warehouse whose methods pass their results through `faults`."""
    services = InProcessServices(Behavior(pick_ms=pick_ms))
    for name, fault in faults.items():
        method = getattr(services.warehouse, name)
        setattr(services.warehouse, name, lambda request, method=method, fault=fault: fault(method(request)))
    ship = partial(ship_unit, services.warehouse) if can_ship else None
    runner = CheckRunner(service=services.gateways(), ship_unit=ship, timeout_s=0.05, sleep=lambda _: None)
    results = run_checks(CHECKS["warehouse"][:-1], runner)  # the last one needs a token
    return {result.promise: result.state for result in results if result.state != "ok"}


def with_boxes(change: Fault) -> Fault:
    return lambda result: replace(result, boxes=tuple(change(result.boxes))) if hasattr(result, "boxes") else result


def only_once() -> Fault:
    seen: set[object] = set()

    def new(boxes: Any) -> Any:
        found = [box for box in boxes if box not in seen]
        seen.update(found)
        return found

    return with_boxes(new)


def test_a_correct_warehouse_passes() -> None:
    assert not_passed() == {}


def test_a_warehouse_that_reports_a_box_late_passes() -> None:
    polls = count()
    late: list[PickStatus] = []

    def previous(status: PickStatus) -> PickStatus:
        late.append(status)
        return late[-2] if next(polls) and status.boxes else status

    assert not_passed(follow=previous) == {}


IDS = count()
STATUS_FAULTS: dict[str, Fault] = {
    "no boxes": with_boxes(lambda _: ()),
    "only the latest": with_boxes(lambda boxes: boxes[-1:]),
    "only the first": with_boxes(lambda boxes: boxes[:1]),
    "only new ones": only_once(),
    "newest first": with_boxes(reversed),
    "one ID": with_boxes(lambda boxes: [replace(box, id="box") for box in boxes]),
    "changing IDs": with_boxes(lambda boxes: [replace(box, id=str(next(IDS))) for box in boxes]),
    "wrong units": with_boxes(lambda boxes: [replace(box, units=box.units * 2) for box in boxes]),
    "none at the end": lambda status: replace(status, boxes=()) if status.status == "shipped" else status,
    "shipped too early": lambda status: replace(status, status="shipped") if status.boxes else status,
    "never shipped": lambda status: replace(status, status="picking"),
}


@pytest.mark.parametrize("name", STATUS_FAULTS)
def test_a_wrong_list_of_boxes_fails(name: str) -> None:
    assert not_passed(follow=STATUS_FAULTS[name]) == {STATUS: "fail"}


@pytest.mark.parametrize("methods", [("stand_down", "inquire"), ("inquire",)])
def test_a_cancellation_or_its_lookup_without_the_boxes_fails(methods: tuple[str, ...]) -> None:
    assert not_passed(**dict.fromkeys(methods, with_boxes(lambda _: ()))) == {CANCELLATION: "fail"}


def test_boxes_are_not_checked_without_a_ship_command() -> None:
    assert not_passed(can_ship=False) == {STATUS: "skip", CANCELLATION: "skip"}


def test_open_picks_are_not_checked_if_the_sandbox_ships_at_once() -> None:
    assert not_passed(pick_ms=0) == {CANCELS: "skip", STATUS: "skip", CANCELLATION: "skip"}


def test_a_cancellation_after_a_box_is_not_checked_if_the_service_refuses_it() -> None:
    def refuse(result: Any) -> Any:
        return Refused(code="too_late") if isinstance(result, PickStoodDown) and result.boxes else result

    assert not_passed(stand_down=refuse) == {CANCELLATION: "skip"}
