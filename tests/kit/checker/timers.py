"""Timer invariant (K26): a timer fires once, never early by the database clock, and within the allowed delay."""

from datetime import datetime, timedelta

from tests.kit.checker.evidence import Event, Evidence, parse_timestamp
from tests.kit.checker.expect import Expect
from tests.kit.checker.order_terms import RetrySchedule
from tests.kit.checker.verdict import Findings

MAX_SKEW = timedelta(seconds=60)
POLLED_EVENTS = {"Delivered", "Undelivered"}
"""These events carry the carrier's timestamp and are recorded later, when the carrier is polled."""


def timers_fire_once_in_time(evidence: Evidence, expect: Expect) -> Findings:
    for order_id, events in evidence.orders.items():
        yield from ((order_id, problem) for problem in _hold_timer_problems(events, evidence.snapshot_time, expect))
    for event in evidence.events:
        timestamp = event.data.get("at") or event.data.get("placed_at")
        ahead = parse_timestamp(timestamp) - parse_timestamp(event.recorded_at) if timestamp else timedelta(0)
        if ahead > MAX_SKEW or (-ahead > MAX_SKEW and event.type not in POLLED_EVENTS):
            yield event.stream, f"{event.type} was recorded at {event.recorded_at} but has the timestamp {timestamp}"


def _hold_timer_problems(events: list[Event], now: datetime, expect: Expect) -> list[str]:
    """Return the timer violations for one order's holds."""
    problems: list[str] = []
    due: dict[str, datetime] = {}
    schedule, deadline = RetrySchedule(), None
    for event in events:
        schedule.apply(event)
        at, data = parse_timestamp(event.recorded_at), event.data
        match event.type:
            case "HoldPlaced" if data["until"] and data["by"] == "payment" and (retry := schedule.next_retry()):
                due["AWAITING_PAYMENT"], deadline = retry, parse_timestamp(data["until"])
            case "PaymentRetriesStopped" if deadline and "AWAITING_PAYMENT" in due:
                due["AWAITING_PAYMENT"] = deadline
            case "HoldPlaced" if data["until"]:
                deadline = None if data["by"] == "payment" else deadline
                due[data.get("name") or data["reason"]] = parse_timestamp(data["until"])
            case "HoldReleased" if data["by"] != "timer":
                due.pop(data.get("name") or data["reason"], None)
            case "CancellationRequested" | "HoldReleased" if data["by"] == "timer":
                problems += _firing_problems(at, min(due.values(), default=None), expect)
                due.clear()
            case "CancellationRequested" | "OrderClosed" if not data.get("units"):  # a partial one keeps the holds
                due.clear()
            case _:
                pass
    late = timedelta(seconds=expect.late_s)
    return problems + [
        f"the timer of {reason} was due at {at}, and did not fire" for reason, at in due.items() if at + late < now
    ]


def _firing_problems(at: datetime, due: datetime | None, expect: Expect) -> list[str]:
    if due is None:
        return ["a timer fired that was not set or had already fired"]
    if at < due:
        return [f"a timer fired at {at}, {due - at} early"]
    late = (at - due).total_seconds()
    return [f"a timer fired {late:.0f} s late"] if late > expect.late_s else []
