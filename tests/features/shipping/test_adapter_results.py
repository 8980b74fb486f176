"""A custom adapter's wrong result fails its step once, and the error names the method and the field."""

from contextlib import closing
from datetime import UTC, datetime

import pytest
from msgspec.structs import replace

from orderwright.adapters import Money
from orderwright.application.back_office.customer_page.links import CustomerLinks
from orderwright.application.support.user_calls.adapter_proxy import AdapterProxy
from orderwright.domain.process import Policy, StepFailed, process_stream
from orderwright.infrastructure.gateways.inprocess import StatelessServices
from tests.kit.shop.shop import Shop

NAIVE = datetime.now(UTC).replace(tzinfo=None)


@pytest.fixture
def shop(method):
    with closing(Shop.with_backups(Policy(sender="carrier" if method == "hand_over" else "service"))) as shop:
        shop.fill(cup=3, pot=1)
        yield shop


def connect(shop, method, fields):
    """Use an adapter whose method returns these fields, or None. Return the list that collects its requests."""
    requests = []

    def answer(self, request):
        requests.append(request)
        return fields and replace(getattr(StatelessServices, method)(self, request), **fields)

    adapter = AdapterProxy(type("Acme", (StatelessServices,), {method: answer})())
    shop.use(StatelessServices.gateways(adapter), CustomerLinks(base_url="https://shop.example", keys=("key",)))
    return requests


@pytest.mark.parametrize(
    ("method", "fields", "problem"),
    [
        ("assess", {"decision": "Ada"}, "decision must be one of approve, review, reject"),
        ("authorize", {"expires_at": NAIVE}, "expires_at must be a datetime with a time zone"),
        ("authorize", {"reference": 7}, "reference must be str, not int"),
        ("capture", None, "must be PaymentCaptured or RequestRejected or Pending, not None"),
        ("buy_label", {"tracking_url": None}, "tracking_url must be str, not None"),
        ("buy_label", {"cost": Money(amount=4.0, currency="EUR")}, "cost.amount must be int, not float"),
        ("buy_label", {"forms": ["Ada"]}, "forms[0] must be LabelDocument, not str"),
        ("hand_over", {"scan_id": 7}, "scan_id must be str"),
        ("pick", {"reference": 7}, "reference must be str"),
        ("follow", {"tracking": 7}, "tracking must be str"),
        ("track", {"status": "in_transit", "poll_after": 60}, "poll_after must be timedelta"),
        ("notify", {"message_id": None}, "message_id must be str"),
    ],
)
def test_a_wrong_result_is_named_and_its_call_may_have_taken_effect(shop, method, fields, problem):
    requests = connect(shop, method, fields)
    shop.submit()
    events = [recorded.event for recorded in shop.store.read({process_stream("o1"): 0})]
    failures = [event for event in events if isinstance(event, StepFailed)]
    assert len(failures) == len(requests) > 0
    for failure in failures:
        assert f"Acme.{method} " in failure.reason
        assert problem in failure.reason
        assert "Ada" not in failure.reason
        assert failure.unknown


@pytest.mark.parametrize(
    ("method", "fields"),
    [
        ("assess", {"reasons": ["new_customer"]}),
        ("authorize", {"one_capture": None, "needs_sync": 0}),
        ("buy_label", {"forms": []}),
        ("hand_over", {"at": NAIVE}),
        ("follow", {"at": None, "tracking": None, "carrier": None, "missing": None}),
        ("track", {"scanned": 1, "poll_after": 60}),
    ],
)
def test_a_harmless_deviation_from_the_declared_types_is_accepted(shop, method, fields):
    connect(shop, method, fields)
    shop.submit()
    assert (shop.view("o1").order.closed, shop.dead_letters()) == ("delivered", {})


@pytest.mark.parametrize("method", ["track"])
def test_the_time_of_an_unscanned_parcel_is_required_once_it_has_shipped(shop, method):
    connect(shop, method, {"status": "in_transit", "at": None})
    shop.submit()
    [error] = shop.dead_letters().values()
    assert "Carrier.track returned an invalid value: result.at" in error


@pytest.mark.parametrize("method", ["track"])
def test_recovery_does_not_take_a_wrong_status_for_an_unscanned_label(shop, method):
    shop.restart(sender="person")
    connect(shop, method, None)
    shop.submit()
    shop.restore(shop.back_up())
    result, detail = shop.recover()["o1"]
    assert (result, detail.split()[0]) == ("unchecked", "Acme.track")


@pytest.mark.parametrize("method", ["track"])
def test_a_wrong_time_does_not_hide_a_scan(shop, method):
    shop.restart(sender="person")
    connect(shop, method, {"at": NAIVE})
    shop.submit()
    shop.restore(shop.back_up())
    shop.recover()
    assert shop.view("o1").fulfillments[1].handed_over
