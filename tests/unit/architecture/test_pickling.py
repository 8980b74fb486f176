"""Find the exceptions and the public values, and check that a process pool or a task queue can return them."""

import dataclasses
import inspect
import pickle
from types import SimpleNamespace

import msgspec
import pytest

import orderwright
from orderwright import FieldError, OrderwrightError, adapters, commands, events, imports, models, outbox
from orderwright.application.support.files.file_problem import FileProblem
from orderwright.domain.public_model import PublicModel
from orderwright.domain.text import Text, product
from orderwright.infrastructure.postgres.person_keys import KeyAccessDenied
from tests.unit.architecture.classes import field_types, product_classes

pytestmark = pytest.mark.slow


def exported_classes(*modules):
    exports = [getattr(module, name) for module in modules for name in module.__all__]
    return {value for value in exports if isinstance(value, type)}


def example_value(cls):
    """Fill each field with its own name, without validating it."""
    if issubclass(cls, msgspec.Struct):
        return cls(**{name: name for name in cls.__struct_fields__})
    value = object.__new__(cls)
    for name in field_types(cls):
        object.__setattr__(value, name, name)
    return value


def example_error(cls):
    if not inspect.isfunction(cls.__init__):
        return cls("message")
    arguments = {
        "errors": [FieldError(field="total", reason="is wrong")],
        "failures": [SimpleNamespace(order_id="o1", cause="it is unknown", position=1)],
        "problem": example_value(FileProblem),
        "reason": Text("cannot ship ", product("CUP", 2)),
    }
    _self, *names = inspect.signature(cls.__init__).parameters
    return cls(
        *["message"] * ("args" in names), **{name: arguments.get(name, name) for name in names if name != "args"}
    )


def round_trip(value):
    return pickle.loads(pickle.dumps(value))


def public_classes():
    return exported_classes(orderwright, adapters, commands, events, imports, models, outbox)


def test_every_exception_keeps_its_class_message_and_fields():
    classes = {cls for cls in product_classes() if issubclass(cls, OrderwrightError)}
    classes |= {cls for cls in public_classes() if issubclass(cls, Exception)}
    assert orderwright.Refusal in classes
    for cls in classes:
        error = example_error(cls)
        error.add_note("a note")
        copy = round_trip(error)
        assert (type(copy), str(copy), copy.args, vars(copy)) == (cls, str(error), error.args, vars(error))


def test_every_result_keeps_its_class_and_fields():
    classes = public_classes() | {cls for cls in product_classes() if issubclass(cls, PublicModel)}
    classes = {cls for cls in classes if dataclasses.is_dataclass(cls) or issubclass(cls, msgspec.Struct)}
    assert classes >= {orderwright.Refused, models.Order, outbox.OutboxStatus}
    for cls in classes:
        if not inspect.isabstract(cls):
            value = example_value(cls)
            copy = round_trip(value)
            assert type(copy) is cls
            for name in field_types(cls):
                assert getattr(copy, name) == getattr(value, name), cls


def test_celerys_json_results_keep_the_class_and_message_of_the_clients_exceptions():
    from celery import Celery

    backend = Celery(set_as_current=False).backend
    for cls in exported_classes(orderwright) | {KeyAccessDenied}:
        if issubclass(cls, Exception):
            error = example_error(cls)
            stored = backend.encode(backend.prepare_exception(error))
            copy = backend.exception_to_python(backend.decode(stored))
            assert (type(copy), str(copy)) == (cls, str(error))
