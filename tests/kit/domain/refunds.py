"""Views of a paid order with a refund, and helpers that run the refund step."""

from typing import Any

from orderwright.domain import outside
from orderwright.domain.process import OrderView, steps
from orderwright.domain.process.core.jobs import Job, JobKey, Step
from orderwright.domain.process.payments import refunds
from tests.kit.orders import CUPS, LATER, NOON, POT, assigned, units
from tests.kit.views import authorized, captured, handed_over, planned, view_after

PAID = captured(handed_over(planned(authorized(), assigned(1, units(CUPS), units(POT)))), 4499)
REFUND_DETAILS = {"reason": "goodwill", "by": "ann", "note": "", "at": NOON}
REFUND = JobKey("o1", Step.REFUND, 1, 1)


def with_refund(view: OrderView = PAID, **options: Any) -> OrderView:
    return view_after(
        *refunds.approve_refund(view, refunds.RefundRequest(**REFUND_DETAILS, **options))[0][1], view=view
    )


def apply_result(view: OrderView, result: steps.StepResult) -> OrderView:
    return view_after(*[event for _, events in result.changes for event in events], view=view)


def begin(view: OrderView, key: JobKey = REFUND) -> tuple[OrderView, steps.StepResult]:
    result = steps.begin(view, Job(key, 1, 1), steps.Context(now=NOON))
    return apply_result(view, result), result


def respond(view: OrderView, response: outside.Answer, key: JobKey = REFUND) -> tuple[OrderView, steps.StepResult]:
    result = steps.conclude(view, Job(key, 1, 1), response, steps.Context(now=LATER))
    return apply_result(view, result), result
