"""The pytest fixture runs a warehouse adapter without waiting, and passes callbacks to the adapter's parser."""

from datetime import UTC, datetime, timedelta

import pytest

from orderwright import Misconfigured
from orderwright.adapters import InvalidSignature, Pending, PickAccepted, PickStatus, Provider, Webhook
from tests.kit.orders import order_document

ENTRY = {"id": "MAIN", "service": f"{__name__}:PROVIDER", "buys_labels": True}
SIGNED = {"X-Secret": "secret"}


class Warehouse:
    def __init__(self):
        self.reported_mode = "test"
        self.is_accepting = True
        self.statuses = []

    def mode(self):
        return self.reported_mode

    def pick(self, request):
        self.key = request.key
        return self.inquire(request)

    def inquire(self, request):
        if self.is_accepting:
            return PickAccepted(reference=request.key)
        return Pending(reference=request.key, after=timedelta(seconds=1))

    def follow(self, _request):
        status = self.statuses.pop(0) if self.statuses else "picking"
        return PickStatus(status=status, at=datetime.now(UTC), tracking="T1")


def parse(headers, body):
    if headers.get("x-secret") != "secret":
        raise InvalidSignature("the secret is wrong")
    return Webhook(key=body.decode())


WAREHOUSES = []
PROVIDER = Provider(name="depot", service="warehouse", build=lambda _: WAREHOUSES[-1], webhooks=lambda _: parse)


@pytest.fixture
def warehouse():
    WAREHOUSES.append(Warehouse())
    yield WAREHOUSES[-1]
    WAREHOUSES.pop()


@pytest.fixture
def orderwright_settings(warehouse):
    return {"warehouses": [ENTRY]}


@pytest.fixture
def pipeline(orderwright_pipeline):
    for sku in ("cup", "pot"):
        orderwright_pipeline.receive_stock(sku, 10)
    orderwright_pipeline.client.submit(order_document("A"))
    return orderwright_pipeline


def is_charged(pipeline):
    pipeline.run_until_idle(timeout=15)  # less than the 20 seconds for which a worker polls every second
    return bool(pipeline.client.get_order("A").captured)


@pytest.mark.parametrize("is_accepting", [True, False])
def test_a_run_ends_while_the_warehouse_has_not_answered(pipeline, warehouse, is_accepting):
    warehouse.is_accepting = is_accepting
    assert not is_charged(pipeline)
    warehouse.is_accepting = True
    warehouse.statuses = ["picking", "picking", "shipped"]
    assert is_charged(pipeline)


def test_only_a_valid_callback_for_the_pick_makes_its_poll_due(pipeline, warehouse):
    pipeline.run_until_idle()
    pipeline.advance_time(timedelta(hours=6))
    pipeline.run_until_idle()
    warehouse.statuses = ["shipped"]
    with pytest.raises(InvalidSignature):
        pipeline.receive_webhook("depot", warehouse.key.encode())
    with pytest.raises(Misconfigured):
        pipeline.receive_webhook("other", warehouse.key.encode(), headers=SIGNED)
    assert not pipeline.receive_webhook("depot", b"not a key", headers=SIGNED)
    assert not is_charged(pipeline)
    assert pipeline.receive_webhook("depot", warehouse.key.encode(), headers=SIGNED)
    assert is_charged(pipeline)


def test_a_live_adapter_is_refused(request, warehouse):
    warehouse.reported_mode = "live"
    with pytest.raises(Misconfigured):
        request.getfixturevalue("orderwright_pipeline")
