"""The rules of an order's payment terms: the upfront capture (part of K10) and the scheduled retries (part of K26)."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from datetime import datetime, timedelta

from tests.kit.checker.evidence import Event, Evidence, is_upfront, parse_timestamp
from tests.kit.checker.reference_model import OrderModel
from tests.kit.checker.verdict import Findings

NEVER_RETRIED = {"customer_must_act", "do_not_try_again", "amount_mismatch", "currency_mismatch"}
"""Some of the codes of soft declines that only a person can resolve."""


@dataclass(slots=True)
class RetrySchedule:
    """The retries of one order. `ended_by` says why no further retry may be scheduled."""

    days: Sequence[int] = ()
    declines: list[datetime] = field(default_factory=list)
    ended_by: str = ""

    def apply(self, event: Event) -> None:
        data = event.data
        match "" if event.surcharge else event.type:
            case "OrderPlaced":
                self.days = data.get("retry_days", ())
            case "AuthorizationDeclined":
                self.declines.append(parse_timestamp(data["at"]))
                if data["kind"] == "hard" or data["code"] in NEVER_RETRIED:
                    self.ended_by = f"a {data['kind']} decline with the code {data['code']}"
            case "Authorized" | "PaymentTokenChanged" | "PaymentRetriesStopped":
                self.ended_by = event.type
            case _:
                pass

    def next_retry(self) -> datetime | None:
        """Return the first scheduled time after the latest decline."""
        if self.ended_by or not self.declines:
            return None
        times = (self.declines[0] + timedelta(days=days) for days in self.days)
        return next((at for at in times if at > self.declines[-1]), None)


def retries_follow_the_schedule(evidence: Evidence) -> Findings:
    """A timer retries a payment at most once per scheduled time, never before it, and never after the retries end."""
    for order_id, events in evidence.orders.items():
        schedule, problem = RetrySchedule(), ""
        for event in events:
            data = event.data
            if event.type == "HoldReleased" and data["reason"] == "AWAITING_PAYMENT" and not data.get("name"):
                is_scheduled = data["by"] == "timer" and schedule.days
                problem = _retry_problem(schedule, parse_timestamp(data["at"])) if is_scheduled else ""
            elif event.type == "AuthorizationStarted" and not event.surcharge:
                if problem and data["amount"]["amount"]:  # the timer also ends a hold if nothing is left to pay
                    yield order_id, f"the retry at {event.position} {problem}"
                problem = ""
            schedule.apply(event)


def _retry_problem(schedule: RetrySchedule, at: datetime) -> str:
    if schedule.ended_by:
        return f"follows {schedule.ended_by}"
    due = schedule.next_retry()
    if due is None:
        return "follows the last scheduled retry"
    return f"is {due - at} early, or repeats the previous one" if at < due else ""


def upfront_captures_come_first(evidence: Evidence) -> Findings:
    """An order with an immediate capture is charged once, in full, before its allocation and not before its date."""
    for order_id, events in evidence.orders.items():
        yield from ((order_id, problem) for problem in _upfront_problems(order_id, events))


def _upfront_problems(order_id: str, events: Sequence[Event]) -> Iterator[str]:
    model, is_planned, is_paid, is_captured = OrderModel(order_id), False, False, False
    for event in events:
        data = event.data
        if event.type == "CaptureStarted" and is_upfront(data["fulfillment_id"]):
            not_before = model.placed.get("not_before")
            problems = {
                "although the order has no such term": not model.placed.get("captures_immediately"),
                "without an authorization": model.authorized is None,
                "after the allocation": is_planned,
                "a second time": is_captured,
                f"before {not_before}": not_before and parse_timestamp(data["at"]) < parse_timestamp(not_before),
                f"for more than {_price(model)}": data["amount"]["amount"] > _price(model),
            }
            yield from (f"the upfront capture at {event.position} starts {text}" for text in problems if problems[text])
        elif event.type == "Captured" and is_upfront(data["fulfillment_id"]):
            is_captured = True
        elif event.type == "Authorized" and not event.surcharge:
            is_paid |= bool(data.get("taken"))
        elif event.type == "FulfillmentPlanned" and not is_planned:
            is_planned = True
            paid = sum((model.captured | model.surcharges).values())
            if model.placed.get("captures_immediately") and not is_paid and paid < _price(model):
                yield f"is allocated at {event.position}, although only {paid} of {_price(model)} was captured"
        model.apply(event)


def _price(model: OrderModel) -> int:
    return model.price_of_units(model.ordered - model.cancelled)
