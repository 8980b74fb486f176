"""Call the Python functions of custom steps, and turn their exceptions into errors that name the place."""

from collections.abc import Callable, Iterable

from orderwright.application.custom_steps.definition import CustomStep
from orderwright.application.custom_steps.step_order import StepOrder, step_order
from orderwright.application.user_code import describe_exception
from orderwright.domain.errors import ConditionFailed, Transient
from orderwright.domain.outside import StepSubject
from orderwright.domain.personal import Person


def select_steps(steps: Iterable[CustomStep], subject: StepSubject, person: Person | None) -> list[CustomStep]:
    """Return the steps that apply to the order. Raises `ConditionFailed` if a `when` function fails."""

    def applies(step: CustomStep) -> bool:
        if step.when is None:
            return True
        order = step_order(subject, person, personal_data=step.personal_data)
        try:
            return bool(step.when(order))
        except (Exception, SystemExit) as error:
            raise ConditionFailed(f"`when` of the step {step.name} raised {describe_exception(error)}") from error

    return list(filter(applies, steps))


def call_function(label: str, function: Callable[[StepOrder, str], object], order: StepOrder, key: str) -> object:
    """Call `run` or `undo`. Every exception becomes `Transient`, so that the worker retries the call."""
    try:
        return function(order, key)
    except (Exception, SystemExit) as error:
        delay_s = error.retry_after_s if isinstance(error, Transient) else None
        raise Transient(f"{label} raised {describe_exception(error)}", retry_after_s=delay_s) from error
