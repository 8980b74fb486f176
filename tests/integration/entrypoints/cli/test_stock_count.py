"""`stock count` in a warehouse whose staff pick without scanning."""

import pytest

from orderwright.domain.process import Policy
from orderwright.domain.process.core.jobs import Step
from tests.kit.stock_exports import WOOCOMMERCE


@pytest.fixture(autouse=True)
def three_cups_on_the_pick_list(operator, monkeypatch):
    monkeypatch.setenv("ORDERWRIGHT_WAREHOUSES", '[{"id": "north"}]')
    operator.shop.policy = Policy(sender="person")
    operator.place()
    operator.work(skip=Step.SHIP)


def test_picked_units_are_added_to_the_count_and_raise_no_check(operator):
    operator.run("stock count north cup 996 --picked 3 --packed included", code=2)
    assert "changes from 1000 to 999" in operator.run("stock count north cup 996 --picked 3 --yes").output
    assert (operator.shop.stock().available(), operator.items()) == (996, [])


def test_a_nightly_file_skips_and_lists_the_doubtful_skus_and_applies_the_others(operator, tmp_path):
    file = tmp_path / "count.csv"
    file.write_text("warehouse,sku,quantity\nnorth,cup,997\nnorth,pot,1000\nnorth,lid,4\n")
    operator.run(f"stock count --file {file} --key k --picked 3", code=2)
    nightly = f"stock count --file {file} --at 0m --packed excluded --key k"
    output = operator.run(nightly, code=4).output
    assert "cup at north: skipped, because the change from 1000 to 997 may be due to the 3 units on the pick" in output
    assert [operator.shop.stock(sku).on_hand for sku in ("cup", "pot", "lid")] == [1000, 1000, 4]
    assert "stays at 1000" in operator.run("stock count north cup 997 --picked 3").output


def test_an_export_that_omits_the_units_of_open_orders_is_refused(operator, tmp_path):
    file = tmp_path / "export.csv"
    file.write_text(WOOCOMMERCE)
    head = operator.shop.store.head()
    assert "--add-reserved" in operator.run(f"stock count north --file {file} --key k --yes", code=3).output
    assert operator.shop.store.head() == head


def test_a_repeated_count_does_not_write_off_a_delivery_that_arrived_in_between(operator):
    operator.run("stock receive north mug 20 --delivery m1")
    operator.run("stock count north mug 19")
    operator.run("stock receive north mug 10 --delivery m2")
    assert "an equal request" in operator.run("stock count north mug 19", code=3).output
    assert "changes from 29 to 19" in operator.run("stock count north mug 19 --yes").output
