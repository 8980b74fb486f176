"""What every adapter of the outside world must do, over HTTP and in the process alike.

What any service promises is in the program, for `orderwright services check`: here it is held against the books as well. The other tests pull
the strings of worlds that are played.

An adapter's module gives a `harness` fixture. Order ids are fresh in each test, and sums are compared as differences, because one
simulator may serve many tests.
"""

from abc import ABC, abstractmethod
from collections import Counter
from collections.abc import Callable, Iterator
from datetime import UTC, datetime, timedelta
from typing import Any
from uuid import uuid4

import pytest
from msgspec.structs import replace

from orderwright.application.conformance import PROMISES, Check, CheckRunner
from orderwright.domain.errors import OutcomeUnknown, Poison, RateLimited
from orderwright.domain.outside import (
    Answer,
    AssessRisk,
    AuthorizePayment,
    BuyLabel,
    CapturePayment,
    CustomerNotified,
    FollowPick,
    HandOverParcel,
    LabelBought,
    LabelRefunded,
    NotifyCustomer,
    ParcelAccepted,
    PaymentAuthorized,
    PaymentCaptured,
    PaymentDeclined,
    PaymentRefunded,
    Pending,
    PickAccepted,
    PickParcel,
    PickShort,
    PickStoodDown,
    RefundLabel,
    RefundPayment,
    Refused,
    Request,
    StandDownPick,
    TrackParcel,
    VoidPayment,
    Warehouse,
)
from orderwright.domain.personal import Person
from orderwright.domain.values import Address, Money, Units
from orderwright.infrastructure.gateways.router import GatewayRouter
from tests.waiting import await_that

ADDRESS = Address(name="Ada Lovelace", street="12 St James's Square", city="London", country="GB")


def eur(amount: int) -> Money:
    return Money(amount=amount, currency="EUR")


class Harness(ABC):
    """An adapter under test, and the strings by which a test pulls the world behind it."""

    outside: GatewayRouter

    @abstractmethod
    def behave(self, **changes: Any) -> None:
        """Fields of `Behaviour`, and `lost_answer`, `error_before`, `too_many` as shares."""

    @abstractmethod
    def summary(self) -> dict[str, dict[str, int]]: ...

    def change(self, act: Callable[[], object]) -> Counter[str]:
        """What an act changed in the books: `captured` in EUR, and counts."""
        before = self._flat()
        act()
        after = self._flat()
        return +Counter({name: after[name] - before[name] for name in after})

    def _flat(self) -> Counter[str]:
        summary = self.summary()
        sums = {name: summary[name].get("EUR", 0) for name in ("authorized", "captured", "voided", "refunded")}
        return Counter({**summary["counts"], **sums})

    def authorized(self, order_id: str, amount: int = 1000) -> PaymentAuthorized:
        answer = self.outside.payments.authorize(authorization(order_id, amount=amount))
        assert isinstance(answer, PaymentAuthorized)
        return answer

    def captured(self, order_id: str, amount: int = 1000) -> tuple[str, str]:
        """The references of an authorization and of its capture."""
        reference = self.authorized(order_id, amount).reference
        answer = self.outside.payments.capture(capture(reference, f"{order_id}:cap", amount))
        assert isinstance(answer, PaymentCaptured)
        return reference, answer.reference

    @property
    def warehouse(self) -> Warehouse:
        assert self.outside.warehouse is not None
        return self.outside.warehouse

    def picked(self, request: PickParcel) -> str:
        """The reference of a pick that is under way."""
        answer = self.warehouse.pick(request)
        assert isinstance(answer, PickAccepted)
        return answer.reference

    def labelled(self, order_id: str) -> LabelBought:
        answer = self.outside.carrier.buy_label(label(order_id))
        assert isinstance(answer, LabelBought)
        return answer


def authorization(order_id: str, ordinal: int = 1, amount: int = 1000) -> AuthorizePayment:
    return AuthorizePayment(key=f"{order_id}:auth:{ordinal}", order_id=order_id, amount=eur(amount), token="tok_visa")


def capture(reference: str, key: str, amount: int) -> CapturePayment:
    return CapturePayment(key=key, authorization=reference, amount=eur(amount))


def refund(captured: tuple[str, str], key: str, amount: int) -> RefundPayment:
    reference, captured_as = captured
    return RefundPayment(key=key, authorization=reference, capture=captured_as, amount=eur(amount))


def label(order_id: str) -> BuyLabel:
    return BuyLabel(
        key=f"{order_id}+1:label:1",
        fulfillment_id=f"{order_id}+1",
        warehouse="main",
        person=Person(ship_to=ADDRESS),
        units=3,
    )


def pick(order_id: str, tracking: str = "trk_elsewhere", ordinal: int = 1) -> PickParcel:
    return PickParcel(
        key=f"{order_id}+1:pick:{ordinal}",
        fulfillment_id=f"{order_id}+1",
        warehouse="main",
        person=Person(ship_to=ADDRESS),
        units=(Units(line=1, sku="CUP", quantity=2), Units(line=2, sku="%23POT", quantity=1)),
        service="express",
        tracking=tracking,
        due=datetime(2026, 12, 24, 15, tzinfo=UTC),
    )


def mail(order_id: str) -> NotifyCustomer:
    return NotifyCustomer(
        key=f"{order_id}:shipped",
        order_id=order_id,
        person=Person(customer_id=order_id, ship_to=ADDRESS),
        template="shipped",
        facts=(("tracking", "x"),),
    )


class Listener:
    """Between a trial and the world that it asks: hears what is told."""

    def __init__(self, outside: GatewayRouter) -> None:
        self._outside = outside
        self.heard: set[Answer] = set()

    def call(self, request: Request, *, inquire_first: bool) -> Answer:
        answer = self._outside.call(request, inquire_first=inquire_first)
        self.heard.add(answer)
        return answer

    def inquire(self, request: Request) -> Answer | None:
        return self._outside.inquire(request)

    def books(self) -> Counter[str]:
        """What must have been written down for that. The same answer twice is one act."""
        written: Counter[str] = Counter({_BOOKS[type(one)]: 0 for one in self.heard if type(one) in _BOOKS})
        for one in self.heard:
            if type(one) in _BOOKS:
                written[_BOOKS[type(one)]] += 1
            if isinstance(one, PaymentCaptured | PaymentRefunded):
                written["captured" if isinstance(one, PaymentCaptured) else "refunded"] += one.amount.amount
        return written


_BOOKS: dict[type[Answer], str] = {
    PaymentCaptured: "captures",
    PaymentRefunded: "refunds",
    LabelBought: "labels",
    ParcelAccepted: "scans",
    PickAccepted: "picks",
    CustomerNotified: "mails",
}


def keep(promise: Check, harness: Harness, **trial: Any) -> set[Answer]:
    """It is kept, and the books say what was told: money that moved twice under one answer would be seen here."""
    listener = Listener(harness.outside)
    change = harness.change(lambda: promise.keep(CheckRunner(outside=listener, **trial)))
    told = listener.books()
    assert {name: change[name] for name in told} == told
    return listener.heard


UNTRIED = {
    "A declined payment is a regular response and is returned again on retry",
    "Requests with an invalid token are rejected",
}
"""What needs more than a service that says yes."""


class GatewayContract:
    """Subclassed by each adapter."""

    @pytest.fixture
    def order(self) -> str:
        return f"order-{uuid4()}"

    @pytest.mark.parametrize(
        "promise",
        [one for promises in PROMISES.values() for one in promises if one.words not in UNTRIED],
        ids=lambda promise: promise.words,
    )
    def test_the_promise_is_kept(self, harness: Harness, promise: Check) -> None:
        keep(promise, harness)

    def test_a_refusal_says_why(self, harness: Harness) -> None:
        promises = [one for promises in PROMISES.values() for one in promises if one.words not in UNTRIED]
        heard = set[Answer]().union(*(keep(promise, harness) for promise in promises))
        assert {one.code for one in heard if isinstance(one, Refused)} == {
            *("amount_exceeds_authorized", "authorization_voided", "nothing_to_void", "unknown_authorization"),
            *("amount_exceeds_captured", "unknown_capture"),
            *("label_refunded", "already_accepted", "already_shipped", "unknown_pick"),
        }

    # risk

    def assess(self, harness: Harness, order: str) -> str:
        request = AssessRisk(
            key=order, order_id=order, person=Person(customer_id="c-1", ship_to=ADDRESS), total=eur(1000), country="DE"
        )
        return harness.outside.risk.assess(request).decision

    @pytest.mark.parametrize(
        ("behaviour", "decision"),
        [({}, "approve"), ({"review_share": 1.0}, "review"), ({"reject_share": 1.0}, "reject")],
    )
    def test_an_order_is_judged_as_the_shares_say(
        self, harness: Harness, order: str, behaviour: dict[str, float], decision: str
    ) -> None:
        harness.behave(**behaviour)
        assert self.assess(harness, order) == decision

    def test_a_judgment_stands_when_the_behaviour_changes(self, harness: Harness, order: str) -> None:
        first = self.assess(harness, order)
        harness.behave(reject_share=1.0)
        assert self.assess(harness, order) == first

    # money

    def test_a_hard_decline_is_an_answer_for_every_key(self, harness: Harness, order: str) -> None:
        harness.behave(hard_decline_share=1.0)
        [promise] = [one for one in PROMISES["payment"] if "declined" in one.words]
        keep(promise, harness, declined="any")
        answers = [harness.outside.payments.authorize(authorization(order, ordinal)) for ordinal in (1, 2)]
        assert answers == [PaymentDeclined(code="stolen_card", hard=True)] * 2

    def test_a_soft_decline_may_pass_with_a_later_key(self, harness: Harness, order: str) -> None:
        harness.behave(soft_decline_share=1.0, soft_recovery_share=1.0)
        first = harness.outside.payments.authorize(authorization(order, 1))
        assert first == PaymentDeclined(code="insufficient_funds", hard=False)
        assert harness.outside.payments.authorize(authorization(order, 1)) == first
        assert isinstance(harness.outside.payments.authorize(authorization(order, 2)), PaymentAuthorized)

    def test_an_expired_authorization_is_of_no_use(self, harness: Harness, order: str) -> None:
        harness.behave(authorization_ttl_s=0.0)
        payments, reference = harness.outside.payments, harness.authorized(order).reference
        expired = Refused(code="authorization_expired")
        assert payments.capture(capture(reference, f"{order}:cap", 1)) == expired
        assert payments.void(VoidPayment(key=f"{order}:void", authorization=reference)) == expired

    def test_another_currency_than_authorized_is_refused(self, harness: Harness, order: str) -> None:
        held, taken = harness.captured(order)
        one = Money(amount=1, currency="USD")
        for request in (
            CapturePayment(key=f"{order}:cap:2", authorization=harness.authorized(order).reference, amount=one),
            RefundPayment(key=f"{order}:refund", authorization=held, capture=taken, amount=one),
        ):
            assert harness.outside.call(request, inquire_first=False) == Refused(code="currency_mismatch")

    def test_a_capture_is_the_same_whether_it_is_known_to_be_the_last(self, harness: Harness, order: str) -> None:
        request = capture(harness.authorized(order).reference, f"{order}:cap", 700)
        first = harness.outside.payments.capture(request)
        assert harness.outside.payments.capture(replace(request, last=True)) == first

    # money back

    def test_refunds_are_refused_as_the_share_says(self, harness: Harness, order: str) -> None:
        harness.behave(refused_refund_share=1.0)
        request = refund(harness.captured(order), f"{order}:refund", 1)
        assert harness.outside.payments.refund(request) == Refused(code="refund_not_possible")

    # what takes its time

    def requests(self, harness: Harness, order: str) -> Iterator[Request]:
        """One of each kind that may be pending."""
        captured, held, tracking = harness.captured(order), harness.authorized(f"{order}-b").reference, "trk_x"
        yield authorization(f"{order}-c")
        yield capture(held, f"{order}:cap:2", 1)
        yield VoidPayment(key=f"{order}:void", authorization=held)
        yield refund(captured, f"{order}:refund", 1)
        yield label(order)
        yield RefundLabel(key=f"{order}:label-refund", tracking=tracking)
        yield HandOverParcel(key=f"{order}:scan", tracking=tracking)
        yield pick(order)
        yield StandDownPick(key=f"{order}:stand-down", reference="pick_x")

    def test_what_is_pending_is_pending_for_whoever_asks(self, harness: Harness, order: str) -> None:
        requests = list(self.requests(harness, order))
        harness.behave(pending_share=1.0, pending_ms=3_600_000)
        for request in requests:
            first = harness.outside.call(request, inquire_first=False)
            assert isinstance(first, Pending)
            assert timedelta(minutes=59) < first.after <= timedelta(hours=1)
            for inquire_first in (False, True):
                again = harness.outside.call(request, inquire_first=inquire_first)
                assert isinstance(again, Pending)
                assert again.reference == first.reference

    def test_what_was_pending_is_decided_once(self, harness: Harness, order: str) -> None:
        request = refund(harness.captured(order), f"{order}:refund", 300)
        harness.behave(pending_share=1.0, pending_ms=100, key_ttl_s=3600.0)

        def ask() -> None:
            assert isinstance(harness.outside.payments.refund(request), Pending)
            await_that(lambda: isinstance(harness.outside.payments.inquire(request), PaymentRefunded), within_s=10)
            assert isinstance(harness.outside.payments.refund(request), PaymentRefunded)

        assert harness.change(ask)["refunded"] == 300

    def test_a_pending_key_is_not_forgotten_before_it_is_decided(self, harness: Harness, order: str) -> None:
        request = refund(harness.captured(order), f"{order}:refund", 300)
        harness.behave(pending_share=1.0, pending_ms=3_600_000, key_ttl_s=0.0)
        change = harness.change(lambda: [harness.outside.payments.refund(request) for _ in range(2)])
        assert change["refunds"] == 1
        assert isinstance(harness.outside.payments.inquire(request), Pending)

    # unknown outcomes

    def test_a_lost_answer_is_found_again_by_inquiry(self, harness: Harness, order: str) -> None:
        request = capture(harness.authorized(order).reference, f"{order}:cap", 500)
        harness.behave(lost_answer=1.0)

        def lose() -> None:
            with pytest.raises(OutcomeUnknown):
                harness.outside.call(request, inquire_first=False)

        assert harness.change(lose)["captured"] == 500
        harness.behave(lost_answer=0.0)
        change = harness.change(lambda: harness.outside.call(request, inquire_first=True))
        assert "captures" not in change
        assert isinstance(harness.outside.payments.inquire(request), PaymentCaptured)

    def test_an_error_before_acting_leaves_nothing_to_find(self, harness: Harness, order: str) -> None:
        request = authorization(order)
        harness.behave(error_before=1.0)
        with pytest.raises(OutcomeUnknown):
            harness.outside.call(request, inquire_first=False)
        harness.behave(error_before=0.0)
        assert harness.outside.payments.inquire(request) is None
        assert isinstance(harness.outside.call(request, inquire_first=True), PaymentAuthorized)

    def test_too_many_calls_are_put_off_for_the_time_that_the_service_names(self, harness: Harness, order: str) -> None:
        harness.behave(too_many=1.0, retry_after_s=120)
        with pytest.raises(RateLimited) as caught:
            harness.outside.call(authorization(order), inquire_first=False)
        assert caught.value.retry_after_s == 120

    def test_a_forgotten_key_acts_again(self, harness: Harness, order: str) -> None:
        harness.behave(key_ttl_s=0.0)
        request = capture(harness.authorized(order).reference, f"{order}:cap", 300)
        change = harness.change(lambda: [harness.outside.payments.capture(request) for _ in range(2)])
        assert (change["captured"], change["captures"]) == (600, 2)
        assert harness.outside.payments.inquire(request) is None

    def test_an_inquiry_may_remember_longer_than_the_key(self, harness: Harness, order: str) -> None:
        harness.behave(key_ttl_s=0.0, inquiry_ttl_s=3600.0)
        request = capture(harness.authorized(order).reference, f"{order}:cap", 300)
        first = harness.outside.payments.capture(request)
        change = harness.change(lambda: harness.outside.call(request, inquire_first=True))
        assert "captures" not in change
        assert harness.outside.payments.inquire(request) == first

    def test_a_key_of_another_operation_is_a_mix_up(self, harness: Harness, order: str) -> None:
        harness.authorized(order)
        with pytest.raises(Poison, match="PaymentAuthorized"):
            harness.outside.call(capture("any", authorization(order).key, 1), inquire_first=True)

    # parcels

    def test_a_parcel_goes_from_label_to_scan_to_transit_to_delivery(self, harness: Harness, order: str) -> None:
        harness.behave(transit_ms=3_600_000)
        tracking = harness.labelled(order).tracking
        harness.outside.call(HandOverParcel(key=f"{order}:scan", tracking=tracking), inquire_first=False)
        assert harness.outside.carrier.track(TrackParcel(tracking=tracking)).status == "in_transit"
        harness.behave(transit_ms=0)
        other = harness.labelled(f"{order}-other").tracking
        harness.outside.call(HandOverParcel(key=f"{order}:scan2", tracking=other), inquire_first=False)
        assert harness.outside.carrier.track(TrackParcel(tracking=other)).status == "delivered"

    def test_labels_are_refused_as_the_share_says(self, harness: Harness, order: str) -> None:
        harness.behave(refused_label_share=1.0)
        assert harness.outside.call(label(order), inquire_first=False) == Refused(code="address_undeliverable")

    def test_a_lost_label_is_found_again_by_inquiry(self, harness: Harness, order: str) -> None:
        harness.behave(lost_answer=1.0)
        with pytest.raises(OutcomeUnknown):
            harness.outside.call(label(order), inquire_first=False)
        harness.behave(lost_answer=0.0)
        change = harness.change(lambda: harness.outside.call(label(order), inquire_first=True))
        assert "labels" not in change

    def test_a_parcel_that_nobody_has_scanned_yet_is_under_way(self, harness: Harness, order: str) -> None:
        with pytest.raises(Poison, match="unknown_label"):
            harness.outside.carrier.track(TrackParcel(tracking=order))
        status = harness.outside.carrier.track(TrackParcel(tracking=harness.labelled(order).tracking))
        assert status.status == "in_transit"

    @pytest.mark.parametrize("fate", ["lost", "returned"])
    def test_a_parcel_may_never_arrive(self, harness: Harness, order: str, fate: str) -> None:
        harness.behave(**{f"{fate}_share": 1.0})
        carrier, tracking = harness.outside.carrier, harness.labelled(order).tracking
        carrier.hand_over(HandOverParcel(key=f"{order}:scan", tracking=tracking))
        assert carrier.track(TrackParcel(tracking=tracking)).status == fate

    def test_a_gateway_may_free_the_rest_with_the_first_capture(self, harness: Harness, order: str) -> None:
        harness.behave(one_capture=True)
        payments = harness.outside.payments
        held = payments.authorize(authorization(order, amount=3000))
        assert isinstance(held, PaymentAuthorized)
        first, second = (
            payments.capture(CapturePayment(key=f"{order}:c{n}", authorization=held.reference, amount=eur(1000)))
            for n in (1, 2)
        )
        assert isinstance(first, PaymentCaptured)
        assert second == Refused(code="authorization_voided")

    def test_a_gateway_may_say_that_a_means_of_payment_is_good_for_one_time(self, harness: Harness, order: str) -> None:
        harness.behave(one_capture=True, one_use=True)
        payments = harness.outside.payments
        held = payments.authorize(authorization(order, amount=3000))
        assert isinstance(held, PaymentAuthorized)
        assert (held.one_capture, held.one_use) == (True, True)
        again = payments.authorize(replace(authorization(order, amount=3000), key=f"{order}:auth:2"))
        assert again == PaymentDeclined(code="no_stored_payment_method", hard=False)

    # the warehouse

    def test_a_picked_parcel_goes_to_the_carrier(self, harness: Harness, order: str) -> None:
        harness.behave(transit_ms=3_600_000)
        tracking = harness.labelled(order).tracking
        reference = harness.picked(pick(order, tracking))
        status = harness.warehouse.follow(FollowPick(reference=reference))
        assert (status.status, status.tracking, status.carrier, status.missing) == ("shipped", "", "", ())
        assert harness.outside.call(FollowPick(reference=reference), inquire_first=True) == status
        parcel = harness.outside.carrier.track(TrackParcel(tracking=tracking))
        assert (parcel.status, parcel.at) == ("in_transit", status.at)

    def test_a_parcel_that_has_not_left_is_stood_down_for_good(self, harness: Harness, order: str) -> None:
        harness.behave(pick_ms=3_600_000)
        tracking = harness.labelled(order).tracking
        reference = harness.picked(pick(order, tracking))
        assert harness.warehouse.follow(FollowPick(reference=reference)).status == "picking"
        for number in (1, 2):
            request = StandDownPick(key=f"{order}:stand-down:{number}", reference=reference)
            assert harness.outside.call(request, inquire_first=False) == PickStoodDown(reference=reference)
        with pytest.raises(Poison, match="stood_down"):
            harness.warehouse.follow(FollowPick(reference=reference))
        refund = RefundLabel(key=f"{order}:refund", tracking=tracking)
        assert harness.outside.carrier.refund_label(refund) == LabelRefunded(tracking=tracking)

    def test_a_parcel_that_has_left_is_not_stood_down(self, harness: Harness, order: str) -> None:
        tracking = harness.labelled(order).tracking
        request = StandDownPick(key=f"{order}:stand-down", reference=harness.picked(pick(order, tracking)))
        assert harness.warehouse.stand_down(request) == Refused(code="already_shipped")
        assert harness.outside.carrier.track(TrackParcel(tracking=tracking)).status == "delivered"

    def test_a_parcel_does_not_leave_with_a_label_that_was_refunded(self, harness: Harness, order: str) -> None:
        tracking = harness.labelled(order).tracking
        harness.outside.carrier.refund_label(RefundLabel(key=f"{order}:refund", tracking=tracking))
        reference = harness.picked(pick(order, tracking))
        assert harness.warehouse.follow(FollowPick(reference=reference)).status == "picking"

    def test_a_unit_may_be_missing_at_the_request_or_later(self, harness: Harness, order: str) -> None:
        harness.behave(short_share=1.0)
        at_once, later = [], []
        for ordinal in range(40):
            answer = harness.warehouse.pick(pick(order, ordinal=ordinal))
            if isinstance(answer, PickAccepted):
                status = harness.warehouse.follow(FollowPick(reference=answer.reference))
                assert status.status == "short"
                later.append(status.missing)
            else:
                assert isinstance(answer, PickShort)
                at_once.append(answer.missing)
        one_of_each = {(Units(line=1, sku="CUP", quantity=1),), (Units(line=2, sku="%23POT", quantity=1),)}
        assert set(at_once) == set(later) == one_of_each

    def test_a_lost_pick_is_found_again_by_inquiry(self, harness: Harness, order: str) -> None:
        harness.behave(lost_answer=1.0)
        with pytest.raises(OutcomeUnknown):
            harness.outside.call(pick(order), inquire_first=False)
        harness.behave(lost_answer=0.0)
        change = harness.change(lambda: harness.outside.call(pick(order), inquire_first=True))
        assert "picks" not in change

    def test_nobody_knows_a_pick_that_was_never_asked_for(self, harness: Harness, order: str) -> None:
        stand_down = StandDownPick(key=f"{order}:stand-down", reference=order)
        assert harness.warehouse.inquire(stand_down) is None
        assert harness.warehouse.stand_down(stand_down) == Refused(code="unknown_pick")
        with pytest.raises(Poison, match="unknown_pick"):
            harness.warehouse.follow(FollowPick(reference=order))

    # mail

    def test_mail_to_an_unknown_address_is_refused(self, harness: Harness, order: str) -> None:
        harness.behave(refused_mail_share=1.0)
        assert harness.outside.call(mail(order), inquire_first=False) == Refused(code="address_unknown")


def _requests(change: Counter[str]) -> dict[str, int]:
    """The simulator also counts rows of its request log, the in-process world has none."""
    return {"requests": change["requests"]} if "requests" in change else {}
