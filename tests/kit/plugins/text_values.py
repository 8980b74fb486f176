"""Fail a test in which the product builds a sentence that has lost a value, as an f-string does with a `Text`.

The plugin sees the needs-attention items of every test that runs the product in its own process. It also lets a
rule's exception fail the test, where the product would list it as an item.
"""

import re

import pytest

from orderwright.domain.process.attention import order_problems
from orderwright.domain.text import parts_of

_VALUE = re.compile(r"\b(EUR|USD) -?\d+\.\d\d\b|\d\d:\d\d UTC|\b\d+ x (cup|pot)\b|\bon \d{4}-\d\d-\d\d|\d unit\(s\)")


def lost_values(*texts):
    """Return the plain parts of the texts that spell a value."""
    return [part for text in texts for part in parts_of(text) if isinstance(part, str) and _VALUE.search(part)]


@pytest.fixture(autouse=True, scope="session")
def _items_carry_their_values():
    find_items = order_problems.items_of

    def checked(rule, view):
        items = find_items(rule, view)
        for item in items:
            assert not lost_values(item.tag, item.problem, item.action), "build this sentence with `Text`"
        return items

    def reraise(_order_id, error):
        raise error

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(order_problems, "items_of", checked)
        patch.setattr(order_problems, "failure_item", reraise)
        yield
