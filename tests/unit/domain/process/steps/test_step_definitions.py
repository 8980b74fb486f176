"""Test that every order processing step has a complete definition."""

import re
from pathlib import Path
from typing import get_args

import pytest

from orderwright.domain.fulfillment.state import Call
from orderwright.domain.payment import Operation
from orderwright.domain.process import scheduling
from orderwright.domain.process.core.jobs import Step
from orderwright.domain.process.steps.definitions import DEFINITIONS, is_payment


@pytest.mark.parametrize("step", Step)
def test_a_step_has_a_description_and_its_own_handlers(step):
    definition = DEFINITIONS[step]
    assert definition.description
    assert definition.begin.__name__ == f"begin_{step}"
    if definition.dependency:
        assert definition.conclude.__name__ == f"conclude_{step}"
    else:
        assert (definition.conclude, definition.stock_to_conclude, definition.manual) == (None, None, None)


@pytest.mark.parametrize("name", [*get_args(Operation), *get_args(Call), "deliver"])
def test_an_operation_that_can_stay_open_can_be_resolved_manually(name):
    manual = DEFINITIONS[Step(name)].manual
    assert manual.if_happened
    assert manual.if_not


def test_the_payment_steps_are_the_operations_of_the_payment_aggregate():
    assert set(filter(is_payment, Step)) == set(get_args(Operation))


def test_the_scheduling_rules_mention_every_step():
    source = "".join(path.read_text(encoding="utf-8") for path in Path(scheduling.__file__).parent.glob("*.py"))
    assert set(re.findall(r"\bStep\.(\w+)", source)) == set(Step.__members__)
