"""A customer's data is exported and erased, and the records of the money and of other customers stay."""

import pytest

from tests.kit.orders import BERLIN, BOSTON, order_document


@pytest.fixture(autouse=True)
def _customers(pipeline, monkeypatch):
    pipeline.client.submit(order_document("o1", customer_id="c1", ship_to=BOSTON))
    pipeline.client.submit(order_document("o2", customer_id="c2", ship_to=BERLIN))
    invoice = [{"by": "Invoice", "amount": 4499, "paid_later": True}]
    pipeline.client.submit(order_document("o3", customer_id="c3", payment=None, settled=invoice))
    imported = [{"by": "Shop (unpaid at import)", "amount": 4499}]
    pipeline.client.submit(order_document("o4", customer_id="c4", payment=None, settled=imported))
    monkeypatch.setattr("orderwright.application.pipeline.intake.accept.KEY_TTL_S", 0)  # an erasure waits this long


def test_an_export_has_only_the_data_of_that_customer(run_command):
    exported = run_command("customers export c1")
    assert BOSTON["street"] in exported
    assert BERLIN["street"] not in exported


def test_a_customer_is_erased_only_after_the_order_has_closed(pipeline, run_command):
    run_command("customers erase c1 --reason request --yes", code=3)
    pipeline.run_until_idle()
    assert BOSTON["street"] in run_command("orders show o1")

    run_command("customers erase c1 --reason request --yes")
    shown = run_command("orders show o1")
    assert BOSTON["street"] not in shown
    assert "EUR 44.99" in shown
    assert BERLIN["street"] in run_command("orders show o2")


@pytest.mark.parametrize(
    "remedy",
    [
        "orders collect o3 --how elsewhere --amount 44.99",
        "payments refund o3 --amount 44.99 --outside-gateway --reason other",
    ],
)
def test_a_debtor_is_erased_only_after_the_payment_or_a_write_off(pipeline, run_command, remedy):
    pipeline.run_until_idle()
    run_command("customers erase c3 --reason request --yes", code=3)
    run_command(remedy)
    run_command("customers erase c3 --reason request --yes")


def test_an_unpaid_import_prevents_erasure(pipeline, run_command):
    pipeline.run_until_idle()
    run_command("customers erase c4 --reason request --yes", code=3)
    run_command("customers erase c4 --reason request --yes --include-unpaid")
