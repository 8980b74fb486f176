"""The slow call as a custom step. Orders whose ID starts with `SINGLE_PREFIX` do not have the step."""

from benchmarks.fleet.slow_call import call_service
from orderwright import CustomStep, StepOrder, StepResult

SINGLE_PREFIX = "SINGLE-"


def _run(order: StepOrder, _key: str) -> StepResult:
    call_service(order.order_id)
    return StepResult.done()


STEP = CustomStep("erp", before="authorize", run=_run, when=lambda order: not order.order_id.startswith(SINGLE_PREFIX))
