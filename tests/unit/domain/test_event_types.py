"""Check that every event type is registered and fully declared. `test_codec.py` covers examples and summaries."""

import importlib
import pkgutil
from typing import get_args

import pytest
from msgspec.structs import fields

from orderwright import domain
from orderwright.domain.event import Event, TimelineEvent
from orderwright.domain.event_types import EVENT_TYPES
from orderwright.domain.payment import Operation, PaymentEvent
from orderwright.domain.personal import Note, Sealed
from orderwright.domain.process import OrderStreamEvent


def concrete_subclasses(base):
    found = {base} if base.__struct_fields__ and not base.__name__.startswith("_") else set()
    return found.union(*map(concrete_subclasses, base.__subclasses__()))


def test_every_event_class_is_registered_under_a_unique_name():
    for module in pkgutil.walk_packages(domain.__path__, "orderwright.domain."):
        importlib.import_module(module.name)
    assert concrete_subclasses(Event) == set(EVENT_TYPES.values())
    assert concrete_subclasses(TimelineEvent) == set(get_args(OrderStreamEvent))


def test_every_event_has_a_docstring_for_the_event_reference():
    assert [name for name, event in EVENT_TYPES.items() if not event.__doc__] == []


def test_personal_data_is_in_the_fields_that_encryption_and_redaction_look_for():
    personal = {"note": Note, "paid_by_note": Note, "person": Sealed}
    for name, event in EVENT_TYPES.items():
        for field in fields(event):
            if field.name in personal or Sealed in (field.type, *get_args(field.type)):
                assert field.type == personal.get(field.name), f"{name}.{field.name}"


@pytest.mark.parametrize("event", get_args(PaymentEvent))
def test_a_payment_event_declares_its_ledger_effect_and_has_the_fields_for_it(event):
    assert "LEDGER" in vars(event)
    if effect := event.LEDGER:
        needed = {"key", "at", "reference", "amount"} if effect.state == "done" else {"key", "at"}
        assert needed <= set(event.__struct_fields__)
        assert effect.operation or effect.state not in {"open", "done"}


@pytest.mark.parametrize("operation", get_args(Operation))
def test_every_payment_operation_can_start_succeed_and_be_refused(operation):
    declared = {event.LEDGER for event in get_args(PaymentEvent)}
    assert {(state, operation) for state in ("open", "done", "refused")} <= declared
