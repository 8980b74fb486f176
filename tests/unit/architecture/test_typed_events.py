"""Test that mypy can check every argument of a stored event, because a wrong value stays in the store for good."""

import ast
import re

import pytest

from orderwright.domain.event_types import EVENT_TYPES
from tests.kit.paths import ROOT

pytestmark = pytest.mark.slow

PACKAGES = ("domain", "application", "infrastructure", "workers", "entrypoints")
EVENTS = {event.__name__ for event in EVENT_TYPES.values()}


def name_of(node):
    return getattr(node, "id", None) or getattr(node, "attr", None)


def untyped_constructions(source):
    """Yield the lines that unpack keywords into an event, or pass its class to a callable that takes any arguments."""
    has_untyped_callable = "Callable[...," in source
    for call in ast.walk(ast.parse(source)):
        if not isinstance(call, ast.Call):
            continue
        function = name_of(call.func)
        unpacks = any(keyword.arg is None for keyword in call.keywords)
        passes_class = EVENTS.intersection(map(name_of, [*call.args, *(keyword.value for keyword in call.keywords)]))
        loses_types = function in {"partial", "convert"} or (has_untyped_callable and function != "isinstance")
        if (function in EVENTS and unpacks) or (passes_class and loses_types):
            yield call.lineno


def test_no_stored_event_is_built_from_untyped_keywords():
    found = []
    for path in (path for package in PACKAGES for path in (ROOT / package).rglob("*.py")):
        source = path.read_text(encoding="utf-8")
        if EVENTS.intersection(re.findall(r"[A-Z]\w+", source)):
            found += [f"{path.relative_to(ROOT)}:{line}" for line in untyped_constructions(source)]
    assert found == []


@pytest.mark.parametrize(
    "source",
    [
        "events.Refunded(key=key, **asdict(self))",
        "StockAdjusted(**vars(command))",
        "msgspec.convert(command, type=StockAdjusted, from_attributes=True)",
        "partial(MessageEdited, copy=1)",
        "make: Callable[..., object] = select(MessageDiscarded)",
    ],
)
def test_the_check_finds_an_untyped_construction(source):
    assert list(untyped_constructions(source)) == [1]
