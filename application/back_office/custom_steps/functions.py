"""Call the Python functions of custom steps, and turn their exceptions into errors that name the place."""

from collections.abc import Callable, Iterable
from functools import partial

from orderwright.application.back_office.custom_steps.definition import CustomStep
from orderwright.application.back_office.custom_steps.step_order import StepOrder, step_order
from orderwright.application.support.user_calls.calls import call_user_code
from orderwright.application.support.user_calls.failures import type_and_location
from orderwright.domain.errors import ConditionFailed, Transient, adapter_code
from orderwright.domain.id_encoding import encode_id
from orderwright.domain.outside import StepSubject
from orderwright.domain.outside_text import quote, with_code
from orderwright.domain.personal import Person


def select_steps(steps: Iterable[CustomStep], subject: StepSubject, person: Person | None) -> list[CustomStep]:
    """Return the steps that apply to the order. Raises `ConditionFailed` if a `when` function fails."""

    def applies(step: CustomStep) -> bool:
        if step.when is None:
            return True
        order = step_order(subject, person, personal_data=step.personal_data)
        label = f"`when` of the step {step.name}"
        try:
            return bool(
                call_user_code(partial(step.when, order), name=label, order_id=subject.placed.order_id, step=step.name)
            )
        except Exception as error:
            raise ConditionFailed(f"{label} raised {_describe(error)}") from error

    return list(filter(applies, steps))


def call_function(
    label: str, function: Callable[[StepOrder, str], object], order: StepOrder, key: str, *, step: str
) -> object:
    """Call `run` or `undo`. Every exception becomes `Transient`, so that the worker retries the call."""
    try:
        return call_user_code(partial(function, order, key), name=label, order_id=encode_id(order.order_id), step=step)
    except Exception as error:
        delay_s = error.retry_after_s if isinstance(error, Transient) else None
        raise Transient(f"{label} raised {_describe(error)}", retry_after_s=delay_s) from error


def _describe(error: Exception) -> str:
    return f"{type_and_location(error)}: {with_code(adapter_code(error), quote(str(error)))}"
