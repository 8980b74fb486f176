"""`stock count` in a warehouse whose staff pick without scanning."""

import pytest

from orderwright.domain.process import Policy
from orderwright.domain.process.core.jobs import Step


@pytest.fixture(autouse=True)
def three_cups_on_the_pick_list(operator, monkeypatch):
    monkeypatch.setenv("ORDERWRIGHT_WAREHOUSES", '[{"id": "north"}]')
    operator.shop.policy = Policy(sender="person")
    operator.place()
    operator.work(skip=Step.SHIP)


def test_picked_units_are_added_to_the_count_and_raise_no_check(operator):
    operator.run("stock count north cup 996 --picked 3 --packed included", code=2)
    assert "changes from 1000 to 999" in operator.run("stock count north cup 996 --picked 3").output
    assert (operator.shop.stock().available(), operator.items()) == (996, [])


def test_a_file_that_leaves_out_picked_units_names_those_that_it_cannot_add(operator, tmp_path):
    file = tmp_path / "count.csv"
    file.write_text("warehouse,sku,quantity\nnorth,cup,997\nnorth,pot,1000\n")
    operator.run(f"stock count --file {file} --key k --picked 3", code=2)
    output = operator.run(f"stock count --file {file} --key k --packed excluded").output
    assert "does not include 3 units on the pick list that nobody scanned as packed" in output
    assert "does not include 1 unit on the pick list" in output
    operator.run("stock count north cup 997 --picked 3")
    assert operator.shop.stock().available() == 997
