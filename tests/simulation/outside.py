"""Gateway, carrier, mail and risk as strangers (the warehouse is in `warehouse`): they keep their own books, and their answers come, come late, or do not come.

Each acts once for a key as long as it remembers the key (`key_window_s`). A request may arrive long after its sender gave it up, and
an answer after its reader has died. What is refused in business follows from the seed and the subject, so a repeat is answered alike.
"""

from collections.abc import Callable
from datetime import timedelta
from random import Random
from typing import Any, NoReturn

from orderwright.domain import outside
from orderwright.domain.errors import OutcomeUnknown, Poison, RateLimited, Unavailable
from orderwright.domain.personal import opened
from orderwright.domain.values import Money
from orderwright.infrastructure.gateways.router import GatewayRouter
from tests.simulation.agenda import Agenda
from tests.simulation.books import Authorization, Books, Capture, Label, Refund, Remembered
from tests.simulation.chance import draw
from tests.simulation.database import START
from tests.simulation.shape import Shape
from tests.simulation.trace import Trace
from tests.simulation.warehouse import Warehouse

HELD_FOR_S = 90 * 86_400.0
LATEST_S = 30.0
LATEST_SHARE = 0.1
NO_REFUND = 0.25
DECIDED_AFTER_S = (0.5, 20.0, 3600.0, 200_000.0)


class Outside:
    """What the services have in common. `away`: those that answer nobody; `mended`: nothing is poisonous, refused or beyond them any more."""

    def __init__(
        self, agenda: Agenda, trace: Trace, chance: Random, strikes: Callable[[str], bool], shape: Shape
    ) -> None:
        self.books = Books()
        self.away: set[str] = set()
        self.mended = False
        self.find: Callable[[str, str], None]
        self._agenda, self._trace, self._chance, self._strikes, self._shape = agenda, trace, chance, strikes, shape

    def now(self) -> float:
        return self._agenda.now

    def ports(self) -> GatewayRouter:
        """The services as the program sees them."""
        return GatewayRouter(
            risk=Risk(self), payments=Gateway(self), carrier=Carrier(self), mail=Mail(self), warehouse=Warehouse(self)
        )

    def after(self, delay_s: float, who: str, what: str, action: Callable[[], None]) -> None:
        """Let a service do something by itself."""
        self._agenda.after(delay_s, who, what, action)

    def drawn(self, share: float, *subject: object) -> bool:
        return self.number(*subject) < share

    def number(self, *subject: object) -> float:
        """In [0, 1), always the same for a subject."""
        return draw(self._shape.seed, *subject)

    def refuses(self, *subject: object) -> bool:
        """Whether a service refuses this in business."""
        return not self.mended and self.drawn(self._shape.declines, *subject)

    @property
    def one_capture(self) -> bool:
        """The gateway frees what is left of an authorization with the first capture."""
        return bool(self._shape.one_capture)

    @property
    def one_use(self) -> bool:
        """No customer has stored his card."""
        return self._shape.one_capture == "for one use"

    def was_taken(self, order_id: str) -> bool:
        """The shop's checkout has taken the money already."""
        return self.drawn(self._shape.taken, "taken", order_id)

    def transit_s(self, tracking: str) -> float:
        return self._shape.transit_s * self.number("transit", tracking)

    def take(self, tracking: str) -> float:
        """The carrier has this parcel now, or had it before: since when."""
        label = self.books.labels[tracking]
        if label.scanned_at is None:
            label.scanned_at = self.now()
            label.arrives_at = label.scanned_at + self.transit_s(tracking)
        return label.scanned_at

    def once(self, dependency: str, operation: str, request: Any, act: Callable[[], Any]) -> Any:
        """Act once for the request's key, with all that may go wrong on the way there and back."""
        key = request.key
        self._on_the_way(dependency, f"{operation} {key}")
        if not self.mended and self.drawn(self._shape.poison, "poison", key):
            self._trace.fault("poison", dependency, key)
            raise Poison("an answer that makes no sense")
        if not self.mended and self.drawn(self._shape.stubborn, "stubborn", key):
            self._trace.fault("stubborn", dependency, key)
            raise OutcomeUnknown("status 500, as ever")
        if self._strikes("request late"):
            self._late(dependency, operation, request, act)
        answer = self._recall(operation, request, act)
        self._way_back(dependency, f"{operation} {key}")
        return answer

    def read(self, dependency: str, subject: str, look: Callable[[], Any]) -> Any:
        """A question that changes nothing."""
        self._on_the_way(dependency, subject)
        answer = look()
        self._way_back(dependency, subject)
        return answer

    def inquire(self, dependency: str, key: str) -> Any:
        """What is remembered of a key."""
        return self.read(dependency, f"inquire {key}", lambda: self._known(key))

    def _known(self, key: str) -> Any:
        """What is not decided yet is not forgotten either."""
        known = self.books.remembered.get(key)
        if known is None or self.now() - known.decided_at >= self._shape.key_window_s:
            return None
        left = known.decided_at - self.now()
        return outside.Pending(reference=key, after=timedelta(seconds=left)) if left > 0 else known.answer

    def _decided_at(self, request: Any) -> float:
        """Some things take a bank days. A letter is on its way at once."""
        takes_time = self.drawn(self._shape.undecided, "undecided", request.key)
        if self.mended or isinstance(request, outside.NotifyCustomer) or not takes_time:
            return self.now()
        return self.now() + self._chance.choice(DECIDED_AFTER_S)

    def _recall(self, operation: str, request: Any, act: Callable[[], Any]) -> Any:
        if self._known(request.key) is None:
            answer = act()
            self.books.remembered[request.key] = Remembered(request, answer, self.now(), self._decided_at(request))
            self.books.acts.append((self.now(), operation, request.key))
            self._trace.note(operation, f"{request.key} -> {type(answer).__name__}")
        known = self.books.remembered[request.key]
        if known.request != request:
            raise Poison(f"key {request.key} was used for another request")
        return self._known(request.key)

    def _late(self, dependency: str, operation: str, request: Any, act: Callable[[], Any]) -> NoReturn:
        latest = min(LATEST_S, self._shape.key_window_s * LATEST_SHARE)
        delay = latest * self._chance.choice([0.01, 0.1, 1.0])
        self._trace.fault("request late", dependency, f"{operation} {request.key} {delay:g} s")
        self._agenda.after(delay, dependency, "late request", lambda: self._recall(operation, request, act))
        raise OutcomeUnknown("timed out")

    def _on_the_way(self, dependency: str, what: str) -> None:
        if dependency in self.away or self._strikes("outside unreachable"):
            self._trace.fault("outside unreachable", dependency, what)
            raise Unavailable("the service was not reached")
        if self._strikes("too many"):
            self._trace.fault("too many", dependency, what)
            raise RateLimited("status 429", retry_after_s=self._chance.choice([0.5, 5.0]))
        if self._strikes("outside errs"):
            self._trace.fault("outside errs", dependency, what)
            raise OutcomeUnknown("status 500")

    def _way_back(self, dependency: str, what: str) -> None:
        if self._strikes("answer late"):
            pause = self._chance.choice([0.1, 2.0, 15.0])
            self._trace.fault("answer late", dependency, f"{what} {pause:g} s")
            self._agenda.meanwhile(pause)
        if self._strikes("answer lost"):
            self._trace.fault("answer lost", dependency, what)
            raise OutcomeUnknown("the answer was lost")


class Risk:
    def __init__(self, world: Outside) -> None:
        self._world = world

    def assess(self, request: outside.AssessRisk) -> outside.RiskVerdict:
        answer: outside.RiskVerdict = self._world.read("risk", request.key, lambda: self._judge(request))
        return answer

    def _judge(self, request: outside.AssessRisk) -> outside.RiskVerdict:
        if self._world.refuses("fraud", request.order_id):
            decision = "review" if self._world.drawn(0.5, "review", request.order_id) else "reject"
            return outside.RiskVerdict(decision=decision, score=80, reasons=("odd",))  # type: ignore[arg-type]
        return outside.RiskVerdict(decision="approve", score=5)


class Mail:
    def __init__(self, world: Outside) -> None:
        self._world = world

    def notify(self, request: outside.NotifyCustomer) -> outside.CustomerNotified | outside.Refused:
        answer: outside.CustomerNotified | outside.Refused
        answer = self._world.once("mail", "notify", request, lambda: self._send(request))
        return answer

    def _send(self, request: outside.NotifyCustomer) -> outside.CustomerNotified | outside.Refused:
        if self._world.refuses("mail", opened(request.person).customer_id):
            return outside.Refused(code="address_unknown")
        self._world.books.mails[request.key] = request
        return outside.CustomerNotified(message_id=f"msg_{request.key}")


class Gateway:
    """Holds, takes and gives back money."""

    def __init__(self, world: Outside) -> None:
        self._world, self._books = world, world.books

    def authorize(self, request: outside.AuthorizePayment) -> Any:
        return self._world.once("payment", "authorize", request, lambda: self._authorize(request))

    def capture(self, request: outside.CapturePayment) -> Any:
        return self._world.once("payment", "capture", request, lambda: self._capture(request))

    def void(self, request: outside.VoidPayment) -> Any:
        return self._world.once("payment", "void", request, lambda: self._void(request))

    def refund(self, request: outside.RefundPayment) -> Any:
        return self._world.once("payment", "refund", request, lambda: self._refund(request))

    def inquire(self, request: outside.PaymentRequest) -> Any:
        return self._world.inquire("payment", request.key)

    def _authorize(
        self, request: outside.AuthorizePayment
    ) -> outside.PaymentAuthorized | outside.PaymentCaptured | outside.PaymentDeclined:
        if self._world.one_use and not self._world.mended and self._books.has_paid(request.order_id):
            return outside.PaymentDeclined(code="no_stored_payment_method", hard=False)
        if self._world.refuses("decline", request.key):
            hard = self._world.drawn(0.3, "hard", request.order_id)
            return outside.PaymentDeclined(code="stolen_card" if hard else outside.MUST_ACT, hard=hard)
        if self._books.held(request.order_id):
            self._world.find(request.order_id, "is authorized twice")
        reference = f"auth{len(self._books.authorizations) + 1}_{request.key}"
        expires_at = self._world.now() + HELD_FOR_S
        self._books.authorizations[reference] = Authorization(
            request.order_id, request.amount.amount, request.amount.currency, expires_at
        )
        if self._world.was_taken(request.order_id):
            self._books.authorizations[reference].captured = request.amount.amount
            self._books.captures.append(Capture(reference, reference, request.key, request.amount.amount))
            return outside.PaymentCaptured(reference=reference, amount=request.amount)
        return outside.PaymentAuthorized(
            reference=reference,
            amount=request.amount,
            expires_at=START + timedelta(seconds=expires_at),
            one_capture=self._world.one_capture,
            one_use=self._world.one_use,
        )

    def _capture(self, request: outside.CapturePayment) -> outside.PaymentCaptured | outside.Refused:
        held = self._books.authorizations.get(request.authorization)
        if held is None or held.is_voided or held.expires_at <= self._world.now():
            return outside.Refused(code="authorization_gone")
        if held.captured + request.amount.amount > held.amount:
            return outside.Refused(code="amount_exceeds_authorized")
        parcel = request.key.partition(":")[0]
        if any(capture.key.startswith(f"{parcel}:") for capture in self._books.captures):
            self._world.find(parcel, "is captured twice")
        held.captured += request.amount.amount
        if self._world.one_capture:
            held.voided, held.is_voided = held.amount - held.captured, True
        reference = f"cap_{request.key}"
        self._books.captures.append(Capture(reference, request.authorization, request.key, request.amount.amount))
        return outside.PaymentCaptured(reference=reference, amount=request.amount)

    def _void(self, request: outside.VoidPayment) -> outside.PaymentVoided | outside.Refused:
        held = self._books.authorizations.get(request.authorization)
        if held is None or held.is_voided or held.expires_at <= self._world.now():
            return outside.Refused(code="authorization_gone")
        held.voided, held.is_voided = held.amount - held.captured, True
        return outside.PaymentVoided(reference=f"void_{request.key}")

    def _refund(self, request: outside.RefundPayment) -> outside.PaymentRefunded | outside.Refused:
        capture = next((one for one in self._books.captures if one.reference == request.capture), None)
        if capture is None or capture.authorization != request.authorization:
            return outside.Refused(code="unknown_capture")
        if not self._world.mended and self._world.drawn(NO_REFUND, "refund", request.key):
            return outside.Refused(code="card_closed")
        given = [one for one in self._books.refunds.values() if one.capture == request.capture and not one.bounced]
        if sum(one.amount for one in given) + request.amount.amount > capture.amount:
            self._world.find(request.key, "more is refunded than was captured")
        if any(one.key.rpartition(":")[0] == request.key.rpartition(":")[0] for one in given):
            self._world.find(request.key, "is refunded twice")
        reference = f"back_{request.key}"
        self._books.refunds[reference] = Refund(request.capture, request.key, request.amount.amount)
        return outside.PaymentRefunded(reference=reference, amount=request.amount)


class Carrier:
    """Sells labels, takes parcels and delivers them."""

    def __init__(self, world: Outside) -> None:
        self._world, self._books = world, world.books

    def buy_label(self, request: outside.BuyLabel) -> Any:
        return self._world.once("carrier", "label", request, lambda: self._sell(request))

    def refund_label(self, request: outside.RefundLabel) -> Any:
        return self._world.once("carrier", "refund_label", request, lambda: self._refund(request))

    def hand_over(self, request: outside.HandOverParcel) -> Any:
        return self._world.once("carrier", "hand_over", request, lambda: self._scan(request))

    def track(self, request: outside.TrackParcel) -> outside.ParcelStatus:
        answer: outside.ParcelStatus
        answer = self._world.read("carrier", f"track {request.tracking}", lambda: self._where(request.tracking))
        return answer

    def inquire(self, request: outside.ParcelRequest) -> Any:
        return self._world.inquire("carrier", request.key)

    def _sell(self, request: outside.BuyLabel) -> outside.LabelBought | outside.Refused:
        if self._world.refuses("label", request.key):
            return outside.Refused(code="address_undeliverable")
        tracking = f"trk{len(self._books.labels) + 1}_{request.key}"
        self._books.labels[tracking] = Label(request.fulfillment_id)
        return outside.LabelBought(tracking=tracking, carrier="pigeon", cost=Money(amount=450, currency="EUR"))

    def _refund(self, request: outside.RefundLabel) -> outside.LabelRefunded | outside.Refused:
        label = self._books.labels.get(request.tracking)
        if label is None or label.scanned_at is not None or label.refunded:
            return outside.Refused(code="no_refund")
        label.refunded = True
        return outside.LabelRefunded(tracking=request.tracking)

    def _scan(self, request: outside.HandOverParcel) -> outside.ParcelAccepted | outside.Refused:
        label = self._books.labels.get(request.tracking)
        if label is None or label.refunded:
            return outside.Refused(code="unknown_label")
        if self._world.refuses("scan", request.key):
            return outside.Refused(code="badly_packed")
        at = self._world.take(request.tracking)
        return outside.ParcelAccepted(scan_id=f"scan_{request.key}", at=START + timedelta(seconds=at))

    def _where(self, tracking: str) -> outside.ParcelStatus:
        label = self._books.labels[tracking]
        if label.scanned_at is None:
            raise Poison("status 409: not_accepted")
        arrived = label.arrives_at <= self._world.now()
        at = label.arrives_at if arrived else label.scanned_at
        return outside.ParcelStatus(status="delivered" if arrived else "in_transit", at=START + timedelta(seconds=at))
