"""Contract tests for external service adapters, both HTTP and in-process.

The conformance checks of `orderwright services check` run here too, and their responses are compared with the fake
service's ledger. The remaining tests configure the fake to decline, delay or fail.

Subclasses provide a `harness` fixture. Tests may share a simulator, so they use unique order IDs and compare changes in
totals.
"""

import json
from abc import ABC, abstractmethod
from collections import Counter
from collections.abc import Callable, Iterator
from datetime import UTC, datetime, timedelta
from typing import Any
from uuid import uuid4

import pytest
from msgspec.structs import replace

from orderwright.application.back_office.conformance import CHECKS, Check, CheckRunner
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
from tests.kit.waiting import await_that

ADDRESS = Address(name="Ada Lovelace", street="12 St James's Square", city="London", country="GB")


def eur(amount: int) -> Money:
    return Money(amount=amount, currency="EUR")


class Harness(ABC):
    """The adapter under test and the controls of the fake service behind it."""

    outside: GatewayRouter

    @abstractmethod
    def behave(self, **changes: Any) -> None:
        """Configure the simulator. Also accepts the fault rates `lost_answer`, `error_before` and `too_many`."""

    @abstractmethod
    def summary(self) -> dict[str, dict[str, int]]: ...

    def ledger_change(self, action: Callable[[], object]) -> Counter[str]:
        """Run `action` and return the increase in the ledger's counts and EUR totals."""
        before = self._totals()
        action()
        after = self._totals()
        return +Counter({name: after[name] - before[name] for name in after})

    def _totals(self) -> Counter[str]:
        summary = self.summary()
        sums = {name: summary[name].get("EUR", 0) for name in ("authorized", "captured", "voided", "refunded")}
        return Counter({**summary["counts"], **sums})

    def authorized(self, order_id: str, amount: int = 1000) -> PaymentAuthorized:
        response = self.outside.payments.authorize(authorization(order_id, amount=amount))
        assert isinstance(response, PaymentAuthorized)
        return response

    def captured(self, order_id: str, amount: int = 1000) -> tuple[str, str]:
        """Authorize and capture a payment, and return both references."""
        reference = self.authorized(order_id, amount).reference
        response = self.outside.payments.capture(capture(reference, f"{order_id}:cap", amount))
        assert isinstance(response, PaymentCaptured)
        return reference, response.reference

    @property
    def warehouse(self) -> Warehouse:
        assert self.outside.warehouse is not None
        return self.outside.warehouse

    def picked(self, request: PickParcel) -> str:
        """Start a pick and return its reference."""
        response = self.warehouse.pick(request)
        assert isinstance(response, PickAccepted)
        return response.reference

    def ship_unit(self, reference: str, sku: str) -> None:
        """Make the simulator ship one unit of a pick in a box of its own."""
        ship_unit(self.warehouse, reference, sku)

    def labelled(self, order_id: str) -> LabelBought:
        response = self.outside.carrier.buy_label(label(order_id))
        assert isinstance(response, LabelBought)
        return response


def ship_unit(warehouse: Any, reference: str, sku: str) -> None:
    """Use the connection of an HTTP or in-process adapter to make its simulator ship one unit."""
    body = json.dumps({"reference": reference, "sku": sku}).encode()
    assert warehouse._pool.post("/warehouse/boxes", key=uuid4().hex, body=body).status == 200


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


class ResponseRecorder:
    """A gateway wrapper that records the responses a conformance check receives."""

    def __init__(self, outside: GatewayRouter) -> None:
        self._gateways = outside
        self.responses: set[Answer] = set()

    def call(self, request: Request, *, inquire_first: bool) -> Answer:
        response = self._gateways.call(request, inquire_first=inquire_first)
        self.responses.add(response)
        return response

    def inquire(self, request: Request) -> Answer | None:
        return self._gateways.inquire(request)

    def expected_ledger(self) -> Counter[str]:
        """Return the ledger totals that the responses imply. Identical responses count as one operation."""
        totals: Counter[str] = Counter(
            {_LEDGER_COUNTERS[type(response)]: 0 for response in self.responses if type(response) in _LEDGER_COUNTERS}
        )
        for response in self.responses:
            if type(response) in _LEDGER_COUNTERS:
                totals[_LEDGER_COUNTERS[type(response)]] += 1
            if isinstance(response, PaymentCaptured | PaymentRefunded):
                totals["captured" if isinstance(response, PaymentCaptured) else "refunded"] += response.amount.amount
        return totals


_LEDGER_COUNTERS: dict[type[Answer], str] = {
    PaymentCaptured: "captures",
    PaymentRefunded: "refunds",
    LabelBought: "labels",
    ParcelAccepted: "scans",
    PickAccepted: "picks",
    CustomerNotified: "mails",
}


def run_check(check: Check, harness: Harness, **options: Any) -> set[Answer]:
    """Run a conformance check and compare its responses with the ledger, to detect duplicate side effects."""
    recorder = ResponseRecorder(harness.outside)
    options["looks_up_keys"] = not harness.outside.has_payment_history()
    change = harness.ledger_change(lambda: check.run(CheckRunner(service=recorder, **options)))
    expected = recorder.expected_ledger()
    assert {name: change[name] for name in expected} == expected
    return recorder.responses


EXCLUDED_CHECKS = {
    "A declined payment is a regular response and is returned again on retry",
    "Requests with an invalid token are rejected",
}
"""Checks that need a service configured to decline or reject requests."""
OPEN_PICK_CHECKS = {
    "A pick can be cancelled unless the parcel has shipped",
    "The status of a pick lists every box that has left",
    "A cancellation lists the boxes that had left",
}
"""Checks that need a warehouse that does not ship at once."""


def run_configured_check(check: Check, harness: Harness) -> set[Answer]:
    harness.behave(pick_ms=3_600_000 if check.description in OPEN_PICK_CHECKS else 0)
    return run_check(check, harness, ship_unit=harness.ship_unit)


class GatewayContract:
    """Behavior required of every gateway adapter."""

    @pytest.fixture
    def order(self) -> str:
        return f"order-{uuid4()}"

    @pytest.mark.parametrize(
        "check",
        [check for checks in CHECKS.values() for check in checks if check.description not in EXCLUDED_CHECKS],
        ids=lambda check: check.description,
    )
    def test_conformance_check_passes(self, harness: Harness, check: Check) -> None:
        run_configured_check(check, harness)

    def test_rejections_have_specific_error_codes(self, harness: Harness) -> None:
        checks = [check for checks in CHECKS.values() for check in checks if check.description not in EXCLUDED_CHECKS]
        responses = set[Answer]().union(*(run_configured_check(check, harness) for check in checks))
        assert {response.code for response in responses if isinstance(response, Refused)} == {
            *("amount_exceeds_authorized", "authorization_voided", "nothing_to_void", "unknown_authorization"),
            *("amount_exceeds_captured", "unknown_capture"),
            *("label_refunded", "already_accepted", "unknown_pick"),
        }

    # risk

    def assess(self, harness: Harness, order: str) -> str:
        request = AssessRisk(
            key=order, order_id=order, person=Person(customer_id="c-1", ship_to=ADDRESS), total=eur(1000), country="DE"
        )
        return harness.outside.risk.assess(request).decision

    @pytest.mark.parametrize(
        ("behavior", "decision"),
        [({}, "approve"), ({"review_share": 1.0}, "review"), ({"reject_share": 1.0}, "reject")],
    )
    def test_risk_decision_follows_the_configured_rates(
        self, harness: Harness, order: str, behavior: dict[str, float], decision: str
    ) -> None:
        harness.behave(**behavior)
        assert self.assess(harness, order) == decision

    def test_risk_decision_is_stable_after_reconfiguration(self, harness: Harness, order: str) -> None:
        first = self.assess(harness, order)
        harness.behave(reject_share=1.0)
        assert self.assess(harness, order) == first

    # payments

    def test_hard_decline_applies_to_every_idempotency_key(self, harness: Harness, order: str) -> None:
        harness.behave(hard_decline_share=1.0)
        [check] = [check for check in CHECKS["payment"] if "declined" in check.description]
        run_check(check, harness, declined="any")
        responses = [harness.outside.payments.authorize(authorization(order, ordinal)) for ordinal in (1, 2)]
        assert responses == [PaymentDeclined(code="stolen_card", hard=True)] * 2

    def test_soft_decline_can_succeed_with_a_new_idempotency_key(self, harness: Harness, order: str) -> None:
        harness.behave(soft_decline_share=1.0, soft_recovery_share=1.0)
        first = harness.outside.payments.authorize(authorization(order, 1))
        assert first == PaymentDeclined(code="insufficient_funds", hard=False)
        assert harness.outside.payments.authorize(authorization(order, 1)) == first
        assert isinstance(harness.outside.payments.authorize(authorization(order, 2)), PaymentAuthorized)

    def test_expired_authorization_cannot_be_captured_or_voided(self, harness: Harness, order: str) -> None:
        harness.behave(authorization_ttl_s=0.0)
        payments, reference = harness.outside.payments, harness.authorized(order).reference
        expired = Refused(code="authorization_expired")
        assert payments.capture(capture(reference, f"{order}:cap", 1)) == expired
        assert payments.void(VoidPayment(key=f"{order}:void", authorization=reference)) == expired

    def test_currency_mismatch_is_rejected(self, harness: Harness, order: str) -> None:
        authorized, captured_as = harness.captured(order)
        usd_cent = Money(amount=1, currency="USD")
        for request in (
            CapturePayment(key=f"{order}:cap:2", authorization=harness.authorized(order).reference, amount=usd_cent),
            RefundPayment(key=f"{order}:refund", authorization=authorized, capture=captured_as, amount=usd_cent),
        ):
            assert harness.outside.call(request, inquire_first=False) == Refused(code="currency_mismatch")

    def test_final_capture_flag_does_not_affect_idempotency(self, harness: Harness, order: str) -> None:
        request = capture(harness.authorized(order).reference, f"{order}:cap", 700)
        first = harness.outside.payments.capture(request)
        assert harness.outside.payments.capture(replace(request, last=True)) == first

    # refunds

    def test_refunds_are_rejected_at_the_configured_rate(self, harness: Harness, order: str) -> None:
        harness.behave(refused_refund_share=1.0)
        request = refund(harness.captured(order), f"{order}:refund", 1)
        assert harness.outside.payments.refund(request) == Refused(code="refund_not_possible")

    # pending operations

    def requests(self, harness: Harness, order: str) -> Iterator[Request]:
        """Yield one request of each type that can be pending."""
        captured, authorized, tracking = harness.captured(order), harness.authorized(f"{order}-b").reference, "trk_x"
        yield authorization(f"{order}-c")
        yield capture(authorized, f"{order}:cap:2", 1)
        yield VoidPayment(key=f"{order}:void", authorization=authorized)
        yield refund(captured, f"{order}:refund", 1)
        yield label(order)
        yield RefundLabel(key=f"{order}:label-refund", tracking=tracking)
        yield HandOverParcel(key=f"{order}:scan", tracking=tracking)
        yield pick(order)
        yield StandDownPick(key=f"{order}:stand-down", reference="pick_x")

    def test_retry_and_status_lookup_both_report_pending(self, harness: Harness, order: str) -> None:
        requests = list(self.requests(harness, order))
        harness.behave(pending_share=1.0, pending_ms=3_600_000)
        for request in requests:
            first = harness.outside.call(request, inquire_first=False)
            assert isinstance(first, Pending)
            assert timedelta(minutes=59) < first.after <= timedelta(hours=1)
            for inquire_first in (False, True):
                retry = harness.outside.call(request, inquire_first=inquire_first)
                assert isinstance(retry, Pending)
                assert retry.reference == first.reference

    def test_pending_refund_is_applied_once(self, harness: Harness, order: str) -> None:
        request = refund(harness.captured(order), f"{order}:refund", 300)
        harness.behave(pending_share=1.0, pending_ms=100, key_ttl_s=3600.0)

        def refund_and_poll() -> None:
            assert isinstance(harness.outside.payments.refund(request), Pending)
            await_that(lambda: isinstance(harness.outside.payments.inquire(request), PaymentRefunded))
            assert isinstance(harness.outside.payments.refund(request), PaymentRefunded)

        assert harness.ledger_change(refund_and_poll)["refunded"] == 300

    def test_idempotency_key_does_not_expire_while_pending(self, harness: Harness, order: str) -> None:
        request = refund(harness.captured(order), f"{order}:refund", 300)
        harness.behave(pending_share=1.0, pending_ms=3_600_000, key_ttl_s=0.0)
        change = harness.ledger_change(lambda: [harness.outside.payments.refund(request) for _ in range(2)])
        assert change["refunds"] == 1
        assert isinstance(harness.outside.payments.inquire(request), Pending)

    # unknown outcomes

    def test_status_lookup_recovers_a_lost_capture_response(self, harness: Harness, order: str) -> None:
        request = capture(harness.authorized(order).reference, f"{order}:cap", 500)
        harness.behave(lost_answer=1.0)

        def call_and_lose_response() -> None:
            with pytest.raises(OutcomeUnknown):
                harness.outside.call(request, inquire_first=False)

        assert harness.ledger_change(call_and_lose_response)["captured"] == 500
        harness.behave(lost_answer=0.0)
        change = harness.ledger_change(lambda: harness.outside.call(request, inquire_first=True))
        assert "captures" not in change
        assert isinstance(harness.outside.payments.inquire(request), PaymentCaptured)

    def test_status_lookup_finds_nothing_after_an_error_before_processing(self, harness: Harness, order: str) -> None:
        request = authorization(order)
        harness.behave(error_before=1.0)
        with pytest.raises(OutcomeUnknown):
            harness.outside.call(request, inquire_first=False)
        harness.behave(error_before=0.0)
        assert harness.outside.payments.inquire(request) is None
        assert isinstance(harness.outside.call(request, inquire_first=True), PaymentAuthorized)

    def test_rate_limit_error_carries_retry_after(self, harness: Harness, order: str) -> None:
        harness.behave(too_many=1.0, retry_after_s=120)
        with pytest.raises(RateLimited) as caught:
            harness.outside.call(authorization(order), inquire_first=False)
        assert caught.value.retry_after_s == 120

    def test_expired_idempotency_key_repeats_the_operation(self, harness: Harness, order: str) -> None:
        harness.behave(key_ttl_s=0.0)
        request = capture(harness.authorized(order).reference, f"{order}:cap", 300)
        change = harness.ledger_change(lambda: [harness.outside.payments.capture(request) for _ in range(2)])
        assert (change["captured"], change["captures"]) == (600, 2)
        assert harness.outside.payments.inquire(request) is None

    def test_status_lookup_can_outlive_the_idempotency_key(self, harness: Harness, order: str) -> None:
        harness.behave(key_ttl_s=0.0, inquiry_ttl_s=3600.0)
        request = capture(harness.authorized(order).reference, f"{order}:cap", 300)
        first = harness.outside.payments.capture(request)
        change = harness.ledger_change(lambda: harness.outside.call(request, inquire_first=True))
        assert "captures" not in change
        assert harness.outside.payments.inquire(request) == first

    def test_idempotency_key_of_another_operation_raises_poison(self, harness: Harness, order: str) -> None:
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

    def test_labels_are_rejected_at_the_configured_rate(self, harness: Harness, order: str) -> None:
        harness.behave(refused_label_share=1.0)
        assert harness.outside.call(label(order), inquire_first=False) == Refused(code="address_undeliverable")

    def test_status_lookup_recovers_a_lost_label_response(self, harness: Harness, order: str) -> None:
        harness.behave(lost_answer=1.0)
        with pytest.raises(OutcomeUnknown):
            harness.outside.call(label(order), inquire_first=False)
        harness.behave(lost_answer=0.0)
        change = harness.ledger_change(lambda: harness.outside.call(label(order), inquire_first=True))
        assert "labels" not in change

    def test_unscanned_parcel_is_reported_in_transit(self, harness: Harness, order: str) -> None:
        with pytest.raises(Poison, match="unknown_label"):
            harness.outside.carrier.track(TrackParcel(tracking=order))
        status = harness.outside.carrier.track(TrackParcel(tracking=harness.labelled(order).tracking))
        assert status.status == "in_transit"

    @pytest.mark.parametrize("status", ["lost", "returned"])
    def test_parcel_can_be_lost_or_returned(self, harness: Harness, order: str, status: str) -> None:
        harness.behave(**{f"{status}_share": 1.0})
        carrier, tracking = harness.outside.carrier, harness.labelled(order).tracking
        harness.outside.call(HandOverParcel(key=f"{order}:scan", tracking=tracking), inquire_first=False)
        assert carrier.track(TrackParcel(tracking=tracking)).status == status

    def test_single_capture_gateway_voids_the_remainder(self, harness: Harness, order: str) -> None:
        harness.behave(one_capture=True)
        payments = harness.outside.payments
        authorized = payments.authorize(authorization(order, amount=3000))
        assert isinstance(authorized, PaymentAuthorized)
        first, second = (
            payments.capture(CapturePayment(key=f"{order}:c{n}", authorization=authorized.reference, amount=eur(1000)))
            for n in (1, 2)
        )
        assert isinstance(first, PaymentCaptured)
        assert second == Refused(code="authorization_voided")

    def test_single_use_payment_method_cannot_be_reauthorized(self, harness: Harness, order: str) -> None:
        harness.behave(one_capture=True, one_use=True)
        payments = harness.outside.payments
        authorized = payments.authorize(authorization(order, amount=3000))
        assert isinstance(authorized, PaymentAuthorized)
        assert (authorized.one_capture, authorized.one_use) == (True, True)
        retry = payments.authorize(replace(authorization(order, amount=3000), key=f"{order}:auth:2"))
        assert retry == PaymentDeclined(code="no_stored_payment_method", hard=False)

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

    def test_pick_can_be_cancelled_before_shipping(self, harness: Harness, order: str) -> None:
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

    def test_pick_cannot_be_cancelled_after_shipping(self, harness: Harness, order: str) -> None:
        tracking = harness.labelled(order).tracking
        request = StandDownPick(key=f"{order}:stand-down", reference=harness.picked(pick(order, tracking)))
        assert harness.warehouse.stand_down(request) == Refused(code="already_shipped")
        assert harness.outside.carrier.track(TrackParcel(tracking=tracking)).status == "delivered"

    def test_parcel_with_a_refunded_label_is_not_shipped(self, harness: Harness, order: str) -> None:
        tracking = harness.labelled(order).tracking
        harness.outside.carrier.refund_label(RefundLabel(key=f"{order}:refund", tracking=tracking))
        reference = harness.picked(pick(order, tracking))
        assert harness.warehouse.follow(FollowPick(reference=reference)).status == "picking"

    def test_short_pick_is_reported_immediately_or_later(self, harness: Harness, order: str) -> None:
        harness.behave(short_share=1.0)
        immediate, later = [], []
        for ordinal in range(40):
            response = harness.warehouse.pick(pick(order, ordinal=ordinal))
            if isinstance(response, PickAccepted):
                status = harness.warehouse.follow(FollowPick(reference=response.reference))
                assert status.status == "short"
                later.append(status.missing)
            else:
                assert isinstance(response, PickShort)
                immediate.append(response.missing)
        one_of_each = {(Units(line=1, sku="CUP", quantity=1),), (Units(line=2, sku="%23POT", quantity=1),)}
        assert set(immediate) == set(later) == one_of_each

    def test_a_split_pick_lists_both_boxes_by_sku_with_their_times(self, harness: Harness, order: str) -> None:
        harness.behave(split_share=1.0)
        reference = harness.picked(pick(order, harness.labelled(order).tracking))
        status = harness.warehouse.follow(FollowPick(reference=reference))
        first, last = status.boxes
        cup, pot = Units(line=0, sku="CUP", quantity=1), Units(line=0, sku="%23POT", quantity=1)
        assert (status.status, first.units, last.units) == ("shipped", (cup,), (cup, pot))
        assert (first.tracking, first.carrier, last.tracking) == (f"NP-{reference}-1", "Northpost", "")
        assert first.at == last.at == status.at

    @pytest.mark.parametrize(
        ("share", "result", "reason"),
        [("late_rejection_share", "rejected", "restricted_goods"), ("on_hold_share", "on_hold", "incorrect_address")],
    )
    def test_a_stopped_pick_has_a_reason_and_keeps_its_box(
        self, harness: Harness, order: str, share: str, result: str, reason: str
    ) -> None:
        harness.behave(split_share=1.0, **{share: 1.0})
        reference = harness.picked(pick(order))
        status = harness.warehouse.follow(FollowPick(reference=reference))
        assert (status.status, status.reason, len(status.boxes)) == (result, reason, 1)
        cancelled = harness.warehouse.stand_down(StandDownPick(key=f"{order}:stand-down:1", reference=reference))
        assert cancelled == PickStoodDown(reference=reference, boxes=status.boxes)

    def test_a_later_report_corrects_the_tracking_number_of_a_box(self, harness: Harness, order: str) -> None:
        harness.behave(split_share=1.0, corrected_share=1.0, pick_ms=3_600_000)
        request = FollowPick(reference=harness.picked(pick(order)))
        harness.ship_unit(request.reference, "CUP")
        [wrong] = harness.warehouse.follow(request).boxes
        harness.ship_unit(request.reference, "CUP")
        harness.ship_unit(request.reference, "#POT")
        corrected, _, _ = harness.warehouse.follow(request).boxes
        assert corrected == replace(wrong, tracking=f"NP-{request.reference}-1") != wrong

    def test_status_lookup_recovers_a_lost_pick_response(self, harness: Harness, order: str) -> None:
        harness.behave(lost_answer=1.0)
        with pytest.raises(OutcomeUnknown):
            harness.outside.call(pick(order), inquire_first=False)
        harness.behave(lost_answer=0.0)
        change = harness.ledger_change(lambda: harness.outside.call(pick(order), inquire_first=True))
        assert "picks" not in change

    def test_unknown_pick_cannot_be_cancelled_or_tracked(self, harness: Harness, order: str) -> None:
        stand_down = StandDownPick(key=f"{order}:stand-down", reference=order)
        assert harness.warehouse.inquire(stand_down) is None
        assert harness.warehouse.stand_down(stand_down) == Refused(code="unknown_pick")
        with pytest.raises(Poison, match="unknown_pick"):
            harness.warehouse.follow(FollowPick(reference=order))

    # email

    def test_email_to_an_unknown_address_is_rejected(self, harness: Harness, order: str) -> None:
        harness.behave(refused_mail_share=1.0)
        assert harness.outside.call(mail(order), inquire_first=False) == Refused(code="address_unknown")


def _requests(change: Counter[str]) -> dict[str, int]:
    """Return the request count, which only the HTTP simulator records."""
    return {"requests": change["requests"]} if "requests" in change else {}
