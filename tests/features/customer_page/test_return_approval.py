"""Routine return requests need no staff, with the settings that `init` writes."""

import pytest

from orderwright import commands as c
from orderwright.application.pipeline.settings.loader import load
from orderwright.entrypoints.bootstrap import Runtime
from orderwright.entrypoints.web.customer.app import CustomerApplication
from tests.kit.orders import BERLIN, order_document
from tests.kit.web.visitor import KEY, URL, Visitor

LINES = (
    {"sku": "cup", "quantity": 3, "amount": 900},
    {"sku": "pot", "quantity": 1, "amount": 3000, "text": "For Greta"},
)


@pytest.fixture
def orderwright_settings(request):
    written_by_init = {"auto_approve_returns": True, "optional_emails": ["return_requested"]}
    return {"customer_url": URL, "customer_link_keys": KEY, **written_by_init, **getattr(request, "param", {})}


@pytest.fixture
def visitor(pipeline):
    pipeline.client.submit(order_document("o1", *LINES, ship_to=BERLIN | {"postal_code": "10115"}))
    pipeline.run_until_idle()
    with Runtime(load({})[0]) as runtime:
        visitor = Visitor(CustomerApplication(runtime), pipeline.client.get_order("o1", personal_data=True).status_url)
        visitor.unlock("10115")
        yield visitor


def returns(pipeline):
    """Return the status of each return, and whether it has a label."""
    pipeline.run_until_idle()
    entries = sorted(pipeline.client.list_returns().items, key=lambda entry: entry.number)
    return [(entry.status, bool(entry.tracking)) for entry in entries]


def test_a_request_without_a_reason_is_confirmed_and_approved_but_a_second_label_needs_staff(pipeline, visitor):
    for _ in range(2):  # a double click
        visitor.post("return", line_1=1, form=1)
        assert visitor.response.status_code == 200
    assert returns(pipeline) == [("approved", True)]
    sent = [row.event.ordinal for row in pipeline.client.events() if row.type == "StepSucceeded"]
    assert sent.count(4_000_016) == 1
    visitor.post("return", line_1=1, form=2)
    assert returns(pipeline) == [("approved", True), ("requested", False)]


@pytest.mark.parametrize("orderwright_settings", [{"customer_return_labels": False}], indirect=True)
def test_without_labels_only_personalized_goods_and_a_request_after_a_rejection_need_staff(pipeline, visitor):
    for form, lines in enumerate(({"line_1": 1}, {"line_1": 1}, {"line_2": 1}), 1):
        visitor.post("return", form=form, **lines)
    pipeline.client.execute(c.RejectReturn("o1", number=3))
    visitor.post("return", line_1=1, form=4)
    assert [status for status, _ in returns(pipeline)] == ["approved", "approved", "rejected", "requested"]


@pytest.mark.parametrize(
    "orderwright_settings", [{"carrier_service": "manual", "warehouse_service": "manual"}], indirect=True
)
def test_a_shop_with_manual_labels_neither_promises_nor_orders_a_return_label(pipeline, visitor):
    pipeline.client.execute(c.ShipParcel("o1", tracking="T"))
    assert "prepaid label" not in visitor.get()
    assert "Your label" not in visitor.post("return", line_1=1, form=1)
    assert returns(pipeline) == [("approved", False)]
