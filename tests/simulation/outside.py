"""The embedded simulator on simulated time, behind an unreliable network.

A request may arrive long after its sender timed out, and a response after the worker has died.
"""

from collections.abc import Callable
from datetime import timedelta
from functools import partial
from random import Random
from types import SimpleNamespace
from typing import Any, NoReturn

from orderwright.domain.errors import OutcomeUnknown, Poison, RateLimited, Unavailable
from orderwright.infrastructure.gateways.inprocess import InProcessWorld
from orderwright.infrastructure.gateways.router import GatewayRouter
from orderwright.infrastructure.simulator import Behaviour, carrier
from orderwright.infrastructure.simulator.request_bodies import HandOver, Label, Recipient
from orderwright.infrastructure.simulator.request_context import RequestContext
from tests.simulation.agenda import Agenda
from tests.simulation.books import Books
from tests.simulation.chance import draw
from tests.simulation.database import START
from tests.simulation.outcomes import Outcomes
from tests.simulation.shape import Shape
from tests.simulation.trace import Trace

HELD_FOR_S = 90 * 86_400.0
LATEST_S = 30.0
LATEST_SHARE = 0.1
NO_REFUND = 0.25
PENDING_MS = (500, 20_000, 3_600_000, 200_000_000)
NEVER_MS = 86_400_000_000
READS = frozenset({"assess", "inquire", "track", "follow"})
ANY_RECIPIENT = Recipient(name="Ada", street="Main Street 1", city="Oslo", country="NO")


class Outside:
    """`away`: the services that are unreachable. `mended`: refusals and permanent failures have stopped."""

    def __init__(
        self, agenda: Agenda, trace: Trace, chance: Random, strikes: Callable[[str], bool], shape: Shape
    ) -> None:
        behaviour = Behaviour(
            review_share=shape.declines / 2,
            reject_share=shape.declines / 2,
            refused_mail_share=shape.declines,
            refused_refund_share=NO_REFUND,
            pending_share=shape.undecided,
            transit_jitter_ms=int(shape.transit_s * 1000),
            pick_ms=NEVER_MS,  # `Outcomes` completes each pick from the agenda
            authorization_ttl_s=HELD_FOR_S,
            one_capture=bool(shape.one_capture),
            one_use=shape.one_capture == "for one use",
            key_ttl_s=shape.key_window_s,
        )
        self._services = InProcessWorld(behaviour, seed=shape.seed, clock=lambda: START + timedelta(seconds=agenda.now))
        self._simulator = self._services.simulator
        self.books = Books(self._simulator.ledger)
        self._simulator.intercept = Outcomes(self).intercept
        self.away: set[str] = set()
        self.mended = False
        self.find: Callable[[str, str], None]
        self._agenda, self._trace, self._chance, self._strikes, self._shape = agenda, trace, chance, strikes, shape

    def stop_faults(self) -> None:
        self.away.clear()
        self.mended = True
        self._services.behave(
            review_share=0, reject_share=0, refused_mail_share=0, refused_refund_share=0, pending_share=0
        )

    def ports(self) -> GatewayRouter:
        """The services as the program sees them."""
        return GatewayRouter(
            risk=self._unreliable("risk", self._services.risk),
            payments=self._unreliable("payment", self._services.payments),
            carrier=self._unreliable("carrier", self._services.carrier),
            mail=self._unreliable("mail", self._services.mail),
            warehouse=self._unreliable("warehouse", self._services.warehouse),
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

    def was_taken(self, order_id: str) -> bool:
        """The shop's checkout has taken the money already."""
        return self.drawn(self._shape.taken, "taken", order_id)

    def context(self, key: str) -> RequestContext:
        """For an operation that does not come from the pipeline."""
        return self._simulator.processor.context(key)

    def take(self, tracking: str) -> None:
        """A packer hands a parcel to the carrier."""
        carrier.hand_over(self.context(tracking), HandOver(tracking=tracking))

    def own_label(self, fulfillment_id: str) -> str:
        """The warehouse buys a label itself. Returns the tracking number."""
        label = Label(fulfillment_id=fulfillment_id, warehouse="own", ship_to=ANY_RECIPIENT, units=1)
        return str(carrier.buy_label(self.context(f"own-{len(self.books.labels)}"), label).body["tracking"])

    def bounce(self, reference: str) -> None:
        """The bank returns a refund, so its amount can be refunded again."""
        self._simulator.ledger.sql("DELETE FROM refunds WHERE reference = ?", reference)

    def _unreliable(self, dependency: str, port: object) -> Any:
        methods = {
            name: partial(self._read if name in READS else self._write, dependency, name, getattr(port, name))
            for name in dir(port)
            if not name.startswith("_")
        }
        return SimpleNamespace(**methods)

    def _write(self, dependency: str, operation: str, act: Callable[[Any], Any], request: Any) -> Any:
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
        answer = self._deliver(operation, request, act)
        self._way_back(dependency, f"{operation} {key}")
        return answer

    def _read(self, dependency: str, operation: str, read: Callable[[Any], Any], request: Any) -> Any:
        subject = getattr(request, {"track": "tracking", "follow": "reference"}.get(operation, "key"))
        self._on_the_way(dependency, f"{operation} {subject}")
        answer = read(request)
        self._way_back(dependency, f"{operation} {subject}")
        return answer

    def _deliver(self, operation: str, request: Any, act: Callable[[Any], Any]) -> Any:
        if self._shape.undecided:
            self._services.behave(pending_ms=self._chance.choice(PENDING_MS))
        answer = act(request)
        self._trace.note(operation, f"{request.key} -> {type(answer).__name__}")
        return answer

    def _late(self, dependency: str, operation: str, request: Any, act: Callable[[Any], Any]) -> NoReturn:
        latest = min(LATEST_S, self._shape.key_window_s * LATEST_SHARE)
        delay = latest * self._chance.choice([0.01, 0.1, 1.0])
        self._trace.fault("request late", dependency, f"{operation} {request.key} {delay:g} s")
        self._agenda.after(delay, dependency, "late request", lambda: self._deliver(operation, request, act))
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
