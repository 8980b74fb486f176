"""Corruptions that add custom steps to the orders of a valid history, which then ignore them."""

from tests.integration.kit.checker.order_corruptions import Corruption
from tests.kit.checker.evidence import Row
from tests.kit.checker.mutable_evidence import MutableEvidence


def _add_events(run: MutableEvidence, outcome: str, **events: Row) -> None:
    """Insert events after the assessment of the first order that was authorized and has this outcome."""
    rows = run.tables["events"]
    closed = [row["stream"] for row in rows if row["type"] == "OrderClosed" and row["data"]["outcome"] == outcome]
    authorized = {row["stream"].removeprefix("payment-") for row in rows if row["type"] == "Authorized"}
    order_id = next(name for stream in closed if (name := stream.removeprefix("order-")) in authorized)
    previous = assessed = run.event("RiskAssessed", order_id)
    stream = f"process-{order_id}"
    for name, data in events.items():
        key = {"key": f"{order_id}:step:erp:1"} if name == "CustomStepStarted" else {}
        event = assessed | {"type": name, "stream": stream, "data": data | key | {"at": assessed["data"]["at"]}}
        previous = run.insert_event(event, previous)
    in_order = sorted((row for row in rows if row["stream"] == stream), key=lambda row: row["position"])
    for version, row in enumerate(in_order, start=1):
        row["version"] = version


def an_order_ships_without_its_step(run: MutableEvidence) -> None:
    _add_events(
        run, "delivered", CustomStepsPlanned={"steps": [{"name": "erp", "before": "dispatch", "has_run": True}]}
    )


def a_cancelled_order_closes_without_its_undo(run: MutableEvidence) -> None:
    step = {"name": "erp", "parcel": 0}
    _add_events(
        run,
        "cancelled",
        CustomStepsPlanned={"steps": [{"name": "erp", "before": "authorize", "has_run": True, "has_undo": True}]},
        CustomStepStarted=step | {"calls": True, "address": 0, "country": "US"},
        CustomStepSignaled=step | {"outcome": "skipped", "by": "staff"},
    )


STEP_CORRUPTIONS: list[tuple[str, Corruption]] = [
    ("K43", an_order_ships_without_its_step),
    ("K44", a_cancelled_order_closes_without_its_undo),
]
