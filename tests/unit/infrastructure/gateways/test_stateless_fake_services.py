"""The stateless fake services let any process continue an order that another process started."""

from typing import Any

import pytest

from orderwright.domain import outside
from orderwright.domain.outside import Answer, Request
from orderwright.infrastructure.gateways.inprocess import StatelessServices
from tests.kit.contracts.gateways import authorization, capture, label, mail, pick, refund
from tests.kit.shop.faulty_stores import FaultyMemory
from tests.kit.shop.pipeline import InProcessPipeline, drive


class InstancePerCall:
    """Uses a new instance for every call, as if each came from a different process."""

    def call(self, request: Request, **options: Any) -> Answer:
        return StatelessServices().gateways().call(request, **options)


def test_order_completes_with_a_new_instance_for_every_call() -> None:
    shop = InProcessPipeline[FaultyMemory, Any](FaultyMemory(), InstancePerCall())
    try:
        shop.receive("cup")
        shop.receive("pot")
        shop.place("o1", "o2")
        shop.wake(shop.worker(), "o1")
        shop.wake(shop.worker(), "o2")
        drive(shop, lambda: shop.closed("o1", "o2") and shop.is_idle())
        assert not shop.store.dead_letters()
    finally:
        shop.close()


@pytest.mark.parametrize(
    "request_",
    [
        capture("auth_o-1:auth:1", "o-1+1:capture:1", 500),
        outside.VoidPayment(key="o-1:void:1", authorization="auth_o-1:auth:1"),
        refund(("auth_o-1:auth:1", "cap_o-1+1:capture:1"), "o-1+1:refund:1:1", 100),
        label("o-1"),
        outside.RefundLabel(key="o-1+1:label-refund:1", tracking="T1"),
        pick("o-1"),
        outside.StandDownPick(key="o-1+1:stand-down:1", reference="pick_o-1+1:pick:1"),
        mail("o-1"),
    ],
)
def test_retry_gets_the_same_response_from_any_instance(request_: Request) -> None:
    first, second = (
        StatelessServices().gateways().call(request_, inquire_first=is_retry) for is_retry in (False, True)
    )
    assert first == second


def test_different_keys_get_different_references() -> None:
    gateways = StatelessServices().gateways()
    first, second = (gateways.payments.authorize(authorization("o-1", ordinal)) for ordinal in (1, 2))
    assert isinstance(first, outside.PaymentAuthorized)
    assert isinstance(second, outside.PaymentAuthorized)
    assert first.reference != second.reference
