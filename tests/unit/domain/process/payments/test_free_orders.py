"""Orders and parcels with a zero amount skip the payment gateway."""

from orderwright.domain import fulfillment as fulfillments
from orderwright.domain import outside
from orderwright.domain.process import extend, react, steps
from orderwright.domain.process.core.jobs import Job, JobKey, Step
from orderwright.domain.values import OrderLine
from tests.kit.orders import NOON, an_order, assigned, units
from tests.kit.views import APPROVED, POLICY, authorized, parcel, planned, view_after

GIFT = OrderLine(number=1, sku="gift", quantity=1, amount=0)


def test_free_order_is_authorized_without_a_gateway_call() -> None:
    view = view_after(an_order(GIFT, shipping=0), APPROVED)
    result = steps.begin(view, Job(JobKey("o1", Step.AUTHORIZE), 1, 1), steps.Context(now=NOON))
    assert result.request is None
    assert [type(event).__name__ for _, events in result.changes for event in events] == [
        "AuthorizationStarted",
        "Authorized",
    ]


def test_free_parcel_is_captured_without_a_gateway_call() -> None:
    view = planned(authorized(placed=an_order(GIFT, shipping=0)), assigned(1, units(GIFT)))
    accepted = fulfillments.HandedOver(key="k", scan_id="s", at=NOON)
    view = parcel(view, 1, accepted)
    result = steps.begin(view, Job(JobKey("o1", Step.CAPTURE, 1), 1, 1), steps.Context(now=NOON))
    assert result.request is None
    assert [type(event).__name__ for _, events in result.changes for event in events] == ["CaptureStarted", "Captured"]
    for stream, events in result.changes:
        view = extend(view, stream, events)  # type: ignore[arg-type]
    assert Step.CAPTURE not in {desired.key.step for desired in react(view, POLICY)}


def test_paid_order_calls_the_gateway() -> None:
    view = view_after(an_order(), APPROVED)
    result = steps.begin(view, Job(JobKey("o1", Step.AUTHORIZE), 1, 1), steps.Context(now=NOON))
    assert isinstance(result.request, outside.AuthorizePayment)
