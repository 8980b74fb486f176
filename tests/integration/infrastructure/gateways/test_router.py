"""`GatewayRouter` never resends a request after its idempotency key expires or its status lookup fails."""

import pytest
from msgspec.structs import replace

from orderwright.domain import outside
from orderwright.domain.errors import Incident, KeyExpired, OrderwrightError, OutcomeUnknown, RateLimited, Unavailable
from orderwright.domain.outside import Request
from orderwright.domain.personal import Person
from orderwright.domain.values import Money
from orderwright.infrastructure.gateways.inprocess import InProcessServices
from tests.kit.contracts.gateways import capture, pick
from tests.kit.faults.service_faults import unreachable
from tests.kit.orders import OSLO

AUTHORIZATION = outside.AuthorizePayment(
    key="o-1:auth:1", order_id="o-1", amount=Money(amount=500, currency="EUR"), token="t"
)
REQUESTS: list[Request] = [
    AUTHORIZATION,
    capture("auth_o-1:auth:1", "o-1+1:capture:1", 500),
    outside.VoidPayment(key="o-1:void:1", authorization="auth_o-1:auth:1"),
    outside.RefundPayment(
        key="o-1+1:refund:1:1", authorization="auth_1", capture="cap_1", amount=Money(amount=1, currency="EUR")
    ),
    outside.RefundLabel(key="o-1+1:label-refund:1", tracking="T1"),
    outside.HandOverParcel(key="o-1+1:scan:1", tracking="T1"),
    pick("o-1"),
    outside.StandDownPick(key="o-1+1:stand-down:1", reference="pick_1"),
]


@pytest.mark.parametrize("request_", REQUESTS)
def test_unknown_request_is_not_sent_after_key_expiry(request_: Request) -> None:
    fake = InProcessServices()
    with pytest.raises(KeyExpired, match="never arrived, or the key expired"):
        fake.gateways().call(request_, inquire_first=True, act=False)
    assert fake.gateways().inquire(request_) is None
    assert not any(fake.summary()["counts"].values())


def test_known_outcome_is_returned_after_key_expiry() -> None:
    router = InProcessServices().gateways()
    response = router.call(REQUESTS[0], inquire_first=False)
    assert router.call(REQUESTS[0], inquire_first=True, act=False) == response


def test_lookup_only_mode_applies_without_inquire_first() -> None:
    fake = InProcessServices()
    with pytest.raises(KeyExpired):
        fake.gateways().call(REQUESTS[0], inquire_first=False, act=False)
    assert not fake.summary()["authorized"]


def test_email_is_sent_regardless_of_key_expiry() -> None:
    router = InProcessServices().gateways()
    email = outside.NotifyCustomer(
        key="o-1:notify:1:1", order_id="o-1", person=Person(customer_id="c-1", ship_to=OSLO), template="parcel_shipped"
    )
    assert isinstance(router.call(email, inquire_first=True, act=False), outside.CustomerNotified)


@pytest.mark.parametrize(
    ("fault", "error"), [("unreachable", Unavailable), ("too_many", RateLimited), ("drop_after", OutcomeUnknown)]
)
@pytest.mark.parametrize("act", [True, False])
def test_failed_status_lookup_never_sends_the_request(fault: str, error: type[OrderwrightError], *, act: bool) -> None:
    fake = InProcessServices()
    if fault == "unreachable":
        fake.simulator.intercept = lambda call: unreachable(call) if call.operation == "inquire" else call
    else:
        fake.behave(faults_of={"inquire": {fault: 1.0}})
    with pytest.raises(error):
        fake.gateways().call(REQUESTS[0], inquire_first=True, act=act)
    assert not fake.summary()["authorized"]


def test_key_used_for_a_different_request_raises_incident() -> None:
    router = InProcessServices().gateways()
    router.call(REQUESTS[0], inquire_first=False)
    with pytest.raises(Incident):
        router.call(replace(AUTHORIZATION, token="another"), inquire_first=False)
    with pytest.raises(Incident, match="returned PaymentAuthorized"):
        router.call(capture("a", "o-1:auth:1", 500), inquire_first=True)


def test_before_acting_callback_can_abort_the_call() -> None:
    fake = InProcessServices()

    def lose_lease() -> None:
        raise Unavailable("the lease was lost")

    with pytest.raises(Unavailable):
        fake.gateways().call(REQUESTS[0], inquire_first=True, before_acting=lose_lease)
    assert fake.gateways().inquire(REQUESTS[0]) is None
