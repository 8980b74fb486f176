"""Each family of keys has one owner. The clerk also checks this for every item that it sees in other tests."""

import ast
import inspect
import re

import pytest

from orderwright.application.back_office.attention.sources import SOURCES
from orderwright.domain.process.attention.order_problems import failure_item, order_rules
from orderwright.infrastructure.postgres.queries import load
from tests.kit.attention_keys import FAMILIES, owners_of

OWNERS = (*order_rules(), failure_item, *SOURCES)


def written_keys(owner):
    """Yield the keys that an owner's code and its SQL statements spell out, with 1 for each value."""
    code = inspect.getsource(owner)
    for literal in re.findall(r'\bkey ?= ?(f?"[a-z][^"]*")', code):
        yield re.sub(r"{.*?}", "1", ast.literal_eval(literal.removeprefix("f")))
    for name in re.findall(r"rows\.(\w+)\(\)\.page", code):
        for expression in re.findall(r"('[^,]*) AS key", load("attention")[name].decode()):
            yield "".join(part.strip("'") if part[0] == "'" else "1" for part in expression.split(" || "))


def test_every_rule_and_source_lists_its_families():
    assert sorted(owner.__name__ for owner in OWNERS) == sorted(FAMILIES)


@pytest.mark.parametrize("owner", FAMILIES)
def test_no_other_owner_has_a_matching_family(owner):
    examples = [re.sub("[N*]", "1", family) for family in FAMILIES[owner]]
    assert [key for key in examples if owners_of(key) != [owner]] == []


def test_each_owner_writes_only_its_own_keys():
    written = {(owner.__name__, key) for owner in OWNERS for key in written_keys(owner)}
    assert {("shortfall_items", "shortfall-1"), ("ShopCounts", "shop-stock-1+1")} <= written
    assert [(name, key) for name, key in written if owners_of(key) != [name]] == []
