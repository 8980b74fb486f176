"""Fake external services for the order workflow tests. They log requests and give scripted or random responses.

Payments go to the embedded simulator. The other services return canned responses, in any order that a test asks for.
"""

import dataclasses
from collections.abc import Callable, Mapping
from datetime import datetime, timedelta
from random import Random

from msgspec.structs import replace

from orderwright.domain import outside
from orderwright.domain.values import Money, Units
from orderwright.infrastructure.gateways.inprocess import InProcessServices
from orderwright.infrastructure.simulator.call_types import Call, Mutation
from tests.kit.faults.service_faults import authorize_and_capture

KEY_WINDOW = timedelta(hours=24)
WITHOUT_INTENT = (outside.AssessRisk, outside.NotifyCustomer, outside.TrackParcel, outside.FollowPick)


class FakeServices:
    """Fake services that reject and delay requests if `random_faults` is set. The result for a key never changes."""

    def __init__(self, *, one_capture: bool = False) -> None:
        self.random_faults = True
        self.captures_at_checkout = False
        self.one_capture = one_capture
        self.one_use = False
        self.refuses_cards = self.refuses_labels = False
        self.fate = "delivered"
        self.by_key: dict[str, outside.Answer] = {}
        self.requests: list[outside.Request] = []
        self.first_used: dict[str, datetime] = {}
        self.pending_until: dict[str, datetime] = {}
        self.picks: dict[str, outside.PickParcel] = {}
        self.sent: set[str] = set()
        self.stood_down: set[str] = set()
        self.short: dict[str, outside.PickStatus] = {}
        self.voided: set[str] = set()
        self._now: datetime
        self._services = InProcessServices(clock=lambda: self._now)
        self._services.simulator.intercept = self._intercept
        self.sql = self._services.simulator.ledger.sql

    @property
    def captured(self) -> dict[str, int]:
        """Amounts by authorization."""
        return dict(self.sql("SELECT reference, captured FROM authorizations WHERE captured"))

    def send(self, request: outside.Request, rng: Random, now: datetime) -> outside.Answer:
        """Process a request, at most once per idempotency key."""
        if isinstance(request, outside.TrackParcel):
            fates = ["delivered", "delivered", "in_transit", "in_transit", "in_transit", "lost", "returned"]
            return outside.ParcelStatus(status=rng.choice(fates) if self.random_faults else self.fate, at=now)
        if isinstance(request, outside.FollowPick):
            return self._follow(request.reference, rng, now)
        if isinstance(request, outside.AssessRisk):
            return self._risk(rng)
        if request.key not in self.by_key:
            self.by_key[request.key] = self._process(request, rng, now)
            self.first_used[request.key] = now
            if self.random_faults and not isinstance(request, outside.NotifyCustomer) and rng.random() < 0.05:
                self.pending_until[request.key] = now + timedelta(hours=rng.randint(1, 60))
        assert isinstance(request, outside.NotifyCustomer) or self._retains_key(request.key, now), (
            f"{request} was resent after its key expired"
        )
        return self._response_or_pending(request.key, now)

    def _response_or_pending(self, key: str, now: datetime) -> outside.Answer:
        remaining = self.pending_until.get(key, now) - now
        return outside.Pending(reference=key, after=remaining) if remaining > timedelta(0) else self.by_key[key]

    def inquire(self, request: outside.Request, now: datetime) -> outside.Answer | None:
        """Look up a request's result. Keys expire one day after their first use."""
        if isinstance(request, WITHOUT_INTENT):
            return None
        return self._response_or_pending(request.key, now) if self._retains_key(request.key, now) else None

    def _retains_key(self, key: str, now: datetime) -> bool:
        return key in self.first_used and (now - self.first_used[key] < KEY_WINDOW or key in self.pending_until)

    def _risk(self, rng: Random) -> outside.RiskVerdict:
        roll = rng.random() if self.random_faults else 0
        if roll < 0.7:
            return outside.RiskVerdict(decision="approve", score=1)
        return outside.RiskVerdict(decision="review" if roll < 0.9 else "reject", score=90, reasons=("velocity",))

    def _follow(self, reference: str, rng: Random, now: datetime) -> outside.PickStatus:
        if reference in self.short:
            return self.short[reference]
        if reference in self.stood_down:  # a late poll, sent before the pick was cancelled
            return outside.PickStatus(status="picking", at=now)
        roll = rng.random() if self.random_faults else 1
        if reference in self.sent or roll > 0.5:
            self.sent.add(reference)
            other_carrier = outside.PickStatus(status="shipped", at=now, tracking=f"own-{reference}", carrier="van")
            return other_carrier if reference.endswith("1") else outside.PickStatus(status="shipped", at=now)
        if roll < 0.1:
            status = outside.PickStatus(status="short", at=now, missing=_first_unit(self.picks[reference]))
            return self.short.setdefault(reference, status)
        return outside.PickStatus(status="picking", at=now)

    def _pick(self, request: outside.PickParcel, rng: Random) -> outside.Answer:
        if self.random_faults and rng.random() < 0.1:
            return outside.PickShort(missing=_first_unit(request))
        self.picks[f"pick-{request.key}"] = request
        return outside.PickAccepted(reference=f"pick-{request.key}")

    def _stand_down(self, request: outside.StandDownPick, rng: Random) -> outside.Answer:
        if request.reference in self.sent or (self.random_faults and rng.random() < 0.2):
            self.sent.add(request.reference)
            return outside.Refused(code="already_shipped")
        self.stood_down.add(request.reference)
        return outside.PickStoodDown(reference=request.reference)

    def _process(self, request: outside.Request, rng: Random, now: datetime) -> outside.Answer:
        self.requests.append(request)
        if isinstance(request, outside.StandDownPick):
            return self._stand_down(request, rng)
        refused = self.random_faults and rng.random() < 0.2
        if isinstance(request, outside.AuthorizePayment) and (declined := self._declined(request, rng, refused)):
            return declined
        if refused or (isinstance(request, outside.BuyLabel) and self.refuses_labels):
            return outside.Refused(code="no")
        if isinstance(request, outside.PickParcel):
            return self._pick(request, rng)
        if isinstance(request, outside.PaymentRequest):
            return self._pay(request, now)
        return _SUCCESS_RESPONSES[type(request)](request, now)

    def _declined(
        self, request: outside.AuthorizePayment, rng: Random, refused: bool
    ) -> outside.PaymentDeclined | None:
        if refused:
            return outside.PaymentDeclined(code="no_funds", hard=rng.random() < 0.3)
        if self.refuses_cards:
            return outside.PaymentDeclined(code="stolen", hard=True)
        return None

    def _pay(self, request: outside.PaymentRequest, now: datetime) -> outside.Answer:
        self._now = now
        self._services.behave(one_capture=self.one_capture, one_use=self.one_use)
        response = self._services.gateways().call(request, inquire_first=False)
        if isinstance(response, outside.Refused):
            assert response.code in {"authorization_voided", "authorization_expired"}, f"{request}: {response.code}"
        if isinstance(request, outside.CapturePayment):
            assert request.authorization not in self.voided, "capture of a voided authorization"
        if isinstance(request, outside.VoidPayment) and isinstance(response, outside.PaymentVoided):
            self.voided.add(request.authorization)
        return response

    def _intercept(self, call: Call) -> Call:
        if self.captures_at_checkout and isinstance(call, Mutation) and call.operation == "authorize":
            return dataclasses.replace(call, perform=authorize_and_capture)
        return call


def _first_unit(request: outside.PickParcel) -> tuple[Units, ...]:
    return (replace(request.units[0], quantity=1),)


def _label(request: outside.BuyLabel, _now: datetime) -> outside.LabelBought:
    return outside.LabelBought(tracking=f"T-{request.key}", carrier="swift", cost=Money(amount=490, currency="EUR"))


_SUCCESS_RESPONSES: Mapping[type, Callable[..., outside.Answer]] = {
    outside.BuyLabel: _label,
    outside.RefundLabel: lambda r, _: outside.LabelRefunded(tracking=r.tracking),
    outside.HandOverParcel: lambda r, now: outside.ParcelAccepted(scan_id=f"scan-{r.key}", at=now),
    outside.NotifyCustomer: lambda r, _: outside.CustomerNotified(message_id=f"mail-{r.key}"),
}
