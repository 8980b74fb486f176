"""Cancelling at any stage before handover, with any service response, releases all money, stock and labels."""

from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import datetime
from random import Random

import pytest

from orderwright.domain import order as orders
from orderwright.domain import outside
from orderwright.domain import stock as stocks
from orderwright.domain.process import awaited, failures, stock_stream
from orderwright.domain.process.core.jobs import JobKey, Step
from tests.kit.domain.fake_services import FakeServices
from tests.kit.domain.random_orders import new_order
from tests.kit.domain.simulation import SKUS, WAREHOUSES, Pipeline

BEFORE_STEP = {
    "accepted": Step.RISK,
    "approved": Step.AUTHORIZE,
    "authorized": Step.ALLOCATE,
    "planned": Step.LABEL,
    "labelled": Step.HAND_OVER,
}
DURING_STEP = {
    "risk pending": Step.RISK,
    "authorizing": Step.AUTHORIZE,
    "label open": Step.LABEL,
    "handing over": Step.HAND_OVER,
}
WITH_INTENT = [stage for stage in DURING_STEP if stage != "risk pending"]


class ScriptedServices(FakeServices):
    """Fake services that accept every request except the types in `refusing`."""

    def __init__(self) -> None:
        super().__init__()
        self.random_faults = False
        self.refusing: set[type] = set()
        self.hard = False

    def _process(self, request: outside.Request, rng: Random, now: datetime) -> outside.Answer:
        if type(request) not in self.refusing:
            return super()._process(request, rng, now)
        if isinstance(request, outside.AuthorizePayment):
            return outside.PaymentDeclined(code="no", hard=self.hard)
        return outside.Refused(code="no")


@dataclass
class OrderAtStep:
    """A pipeline with one order, advanced until `step` is due."""

    step: Step
    services: ScriptedServices = field(default_factory=ScriptedServices)

    def __post_init__(self) -> None:
        self.pipeline = Pipeline(services=self.services)
        for warehouse in WAREHOUSES:
            for sku in SKUS:
                goods = stocks.Receive(quantity=1, delivery="first", at=self.pipeline.now)
                self.pipeline.on_stock(stock_stream(warehouse.id, sku), goods)
        policy = orders.ShippingPolicy.PARTIAL
        lines = [("cup", 2, 1000), ("pot", 1, 3000)]  # two warehouses, hence two parcels
        self.pipeline.place(new_order(1, lines, 499, policy, "NO", self.pipeline.now))
        while self.key() is None:
            self.begin(self.pipeline.all_due()[0])

    def key(self) -> JobKey | None:
        return next((key for key in self.pipeline.all_due() if key.step is self.step), None)

    def begin(self, key: JobKey) -> None:
        self.pipeline.begin(key)
        if key in self.pipeline.calls:
            self.pipeline.conclude(key)

    def cancel(self) -> None:
        self.pipeline.cancel("o1")
        self.pipeline.check()

    def end(self) -> None:
        """Run until idle, without retrying dead letters."""
        self.pipeline.run_until_idle()
        self.pipeline.check()


def check_balance(shop: OrderAtStep) -> None:
    """Check in both the services' records and the events that nothing remains reserved or owed."""
    services, view = shop.services, shop.pipeline.views["o1"]
    responses = list(services.by_key.values())
    assert view.order.closed
    assert not shop.pipeline.desired_jobs("o1")
    for authorization in (response for response in responses if isinstance(response, outside.PaymentAuthorized)):
        uncaptured = authorization.amount.amount - services.captured.get(authorization.reference, 0)
        refused = outside.VoidPayment in services.refusing
        assert (uncaptured == 0) != (authorization.reference in services.voided or refused), (
            "unreleased authorization or needless void"
        )
    refunded = {response.tracking for response in responses if isinstance(response, outside.LabelRefunded)}
    sent = {parcel.tracking for parcel in view.fulfillments.values() if parcel.handed_over}
    bought = {response.tracking for response in responses if isinstance(response, outside.LabelBought)}
    assert bought - sent == refunded or outside.RefundLabel in services.refusing
    for warehouse in WAREHOUSES:
        for sku in SKUS:
            stock = shop.pipeline.stock(stock_stream(warehouse.id, sku))
            assert not stock.allocations
            assert not stock.backorders
    assert sum(services.captured.values()) == view.payment.captured_total()
    assert {parcel.delivered for parcel in view.fulfillments.values() if not parcel.stood_down} <= {True}


@pytest.mark.parametrize("stage", BEFORE_STEP)
@pytest.mark.parametrize("dead", [False, True])
def test_cancellation_between_steps_is_fully_compensated(stage: str, *, dead: bool) -> None:
    shop = OrderAtStep(BEFORE_STEP[stage])
    key = shop.key()
    if dead and key:
        shop.pipeline.dead_letter(key)
    shop.cancel()
    shop.end()
    check_balance(shop)
    assert shop.pipeline.views["o1"].order.closed == "cancelled"


def response_received(shop: OrderAtStep, key: JobKey) -> None:
    shop.pipeline.conclude(key)


def response_lost(shop: OrderAtStep, key: JobKey) -> None:
    """Let the service process the request, and lose the response."""
    shop.pipeline.conclude(key, lost=True)


def worker_killed(shop: OrderAtStep, key: JobKey) -> None:
    """Kill the worker before it sends the request."""
    shop.pipeline.calls.pop(key)


CALL_OUTCOMES: list[Callable[[OrderAtStep, JobKey], None]] = [response_received, response_lost, worker_killed]


@pytest.mark.parametrize("stage", DURING_STEP)
@pytest.mark.parametrize("arrives", CALL_OUTCOMES)
@pytest.mark.parametrize("says", ["yes", "no", "never"])
@pytest.mark.parametrize("when", ["before the cancellation", "after it"])
def test_cancellation_during_a_call_is_fully_compensated(
    stage: str, arrives: Callable[[OrderAtStep, JobKey], None], says: str, when: str
) -> None:
    shop = OrderAtStep(DURING_STEP[stage])
    key = shop.key()
    assert key
    shop.pipeline.begin(key)
    if says != "yes":
        shop.services.refusing, shop.services.hard = {type(shop.pipeline.calls[key].request)}, says == "never"
    for action in [lambda: arrives(shop, key), shop.cancel][:: 1 if when.startswith("before") else -1]:
        action()
    shop.end()
    check_balance(shop)


@pytest.mark.parametrize("stage", WITH_INTENT)
@pytest.mark.parametrize("happened", [True, False])
def test_cancellation_waits_for_manual_resolution_of_an_unknown_outcome(stage: str, *, happened: bool) -> None:
    shop = OrderAtStep(DURING_STEP[stage])
    key = shop.key()
    assert key
    shop.pipeline.begin(key)
    call = shop.pipeline.calls[key]
    if happened:
        shop.services.send(call.request, Random(0), shop.pipeline.now)
    shop.pipeline.dead_letter(key)
    shop.cancel()
    shop.end()
    view = shop.pipeline.views["o1"]
    assert view.order.cancelling
    assert awaited(view)
    assert {desired.key for desired in failures(view, shop.pipeline.policy)} == {key}
    shop.pipeline.resolve_manually(key)
    shop.end()
    check_balance(shop)


@pytest.mark.parametrize("compensation", [outside.VoidPayment, outside.RefundLabel])
def test_order_closes_when_a_compensation_is_rejected(compensation: type) -> None:
    shop = OrderAtStep(Step.HAND_OVER)
    shop.services.refusing = {compensation}
    shop.cancel()
    shop.end()
    check_balance(shop)
    view = shop.pipeline.views["o1"]
    assert view.payment.void_failed if compensation is outside.VoidPayment else view.fulfillments[1].label_refund


@pytest.mark.parametrize("step", [Step.CANCEL, Step.VOID, Step.REFUND_LABEL])
def test_failed_compensation_is_dead_lettered_and_can_be_retried(step: Step) -> None:
    shop = OrderAtStep(Step.HAND_OVER)
    shop.cancel()
    while not (due := [key for key in shop.pipeline.all_due() if key.step is step]):
        shop.begin(next(key for key in shop.pipeline.all_due() if key.step is Step.CANCEL))
    for key in due:
        shop.pipeline.dead_letter(key)
    shop.end()
    view = shop.pipeline.views["o1"]
    assert not view.order.closed
    assert {desired.key for desired in failures(view, shop.pipeline.policy)} == set(due)
    shop.pipeline.resolve_dead_letters()
    shop.end()
    check_balance(shop)
