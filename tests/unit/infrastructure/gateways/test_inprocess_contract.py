"""Run the gateway contract tests against the in-process simulator."""

from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from orderwright.domain.outside import CapturePayment, VoidPayment
from orderwright.domain.values import Money
from orderwright.infrastructure.gateways.inprocess import InProcessServices
from orderwright.infrastructure.simulator import Behavior, Faults
from tests.kit.contracts.gateways import GatewayContract, Harness, authorization


class InProcessHarness(Harness):
    def __init__(self) -> None:
        self._services = InProcessServices()
        self.outside = self._services.gateways()

    def behave(self, **changes: Any) -> None:
        changes["drop_after"] = changes.pop("lost_answer", 0.0)
        faults = {name: changes.pop(name) for name in list(changes) if name in Faults.model_fields}
        self._services.behave(**changes, faults=faults)

    def summary(self) -> dict[str, dict[str, int]]:
        return self._services.summary()


@pytest.fixture
def harness() -> InProcessHarness:
    return InProcessHarness()


class TestInProcessGateways(GatewayContract):
    """Inherits every contract test."""


@given(amounts=st.lists(st.integers(1, 700), max_size=8), void_at=st.integers(0, 8))
def test_captured_and_voided_never_exceed_the_authorized_amount(amounts: list[int], void_at: int) -> None:
    services = InProcessServices()
    services.payments.authorize(authorization("o-1"))
    [(reference,)] = services.simulator.ledger.sql("SELECT reference FROM authorizations")
    for number, amount in enumerate(amounts):
        if number == void_at:
            services.payments.void(VoidPayment(key="v", authorization=reference))
        money = Money(amount=amount, currency="EUR")
        services.payments.capture(CapturePayment(key=f"c{number}", authorization=reference, amount=money))
    summary = services.summary()
    assert summary["captured"].get("EUR", 0) + summary["voided"].get("EUR", 0) <= 1000


def test_outcomes_depend_only_on_seed_and_order_id() -> None:
    behaviour = Behavior(hard_decline_share=0.5)
    orders = [f"o-{number}" for number in range(40)]
    forward, backward = InProcessServices(behaviour, seed=7).payments, InProcessServices(behaviour, seed=7).payments
    forward_outcomes = {order: type(forward.authorize(authorization(order))) for order in orders}
    backward_outcomes = {order: type(backward.authorize(authorization(order))) for order in reversed(orders)}
    assert forward_outcomes == backward_outcomes
    assert len(set(forward_outcomes.values())) == 2


def test_probability_above_one_is_rejected() -> None:
    with pytest.raises(ValueError, match="drop_after"):
        InProcessServices().behave(faults={"drop_after": 1.5})
