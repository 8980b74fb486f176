"""Run the fake external services in simulated time, behind an unreliable network.

A request may arrive long after its sender timed out, and a response after the worker has died.
"""

from collections.abc import Callable
from datetime import timedelta
from functools import partial
from random import Random
from types import SimpleNamespace
from typing import Any, NoReturn

from orderwright.domain.errors import OutcomeUnknown, Poison, RateLimited, Unavailable
from orderwright.infrastructure.gateways.inprocess import InProcessServices
from orderwright.infrastructure.gateways.router import GatewayRouter
from orderwright.infrastructure.simulator import Behavior, carrier
from orderwright.infrastructure.simulator.call_types import RequestContext
from orderwright.infrastructure.simulator.request_bodies import HandOver, Label, Recipient
from tests.faults.simulation.box_reports import BoxReports
from tests.faults.simulation.database import START
from tests.faults.simulation.edit_model import surcharge_number
from tests.faults.simulation.provider_records import ProviderRecords
from tests.faults.simulation.scenario import Scenario
from tests.faults.simulation.scheduler import Scheduler
from tests.faults.simulation.seeded_random import draw, seeded_rng
from tests.faults.simulation.service_outcomes import Outcomes
from tests.faults.simulation.term_scenarios import decline_code
from tests.faults.simulation.trace import Trace

AUTHORIZATION_TTL_S = 90 * 86_400.0
MAX_DELAY_S = 30.0
MAX_DELAY_SHARE = 0.1
REJECTED_REFUND_SHARE = 0.25
PENDING_MS = (500, 20_000, 3_600_000, 200_000_000)
NEVER_MS = 86_400_000_000
READS = frozenset({"assess", "inquire", "track", "follow"})
ANY_RECIPIENT = Recipient(name="Ada", street="Main Street 1", city="Oslo", country="NO")


class ExternalServices:
    """The external services. `unavailable` names the unreachable ones; `faults_stopped` ends injected rejections."""

    def __init__(
        self, scheduler: Scheduler, trace: Trace, rng: Random, should_inject: Callable[[str], bool], scenario: Scenario
    ) -> None:
        behaviour = Behavior(
            review_share=scenario.declines / 2,
            reject_share=scenario.declines / 2,
            refused_mail_share=scenario.declines,
            refused_refund_share=REJECTED_REFUND_SHARE,
            pending_share=scenario.pending_share,
            transit_jitter_ms=int(scenario.transit_s * 1000),
            pick_ms=NEVER_MS,  # `Outcomes` schedules the completion of each pick
            authorization_ttl_s=AUTHORIZATION_TTL_S,
            one_capture=bool(scenario.one_capture),
            one_use=scenario.one_capture == "single-use token",
            key_ttl_s=scenario.key_window_s,
        )
        clock = lambda: START + timedelta(seconds=scheduler.now)  # noqa: E731
        self._services = InProcessServices(behaviour, seed=scenario.seed, clock=clock)
        self._simulator = self._services.simulator
        self.records = ProviderRecords(self._simulator.ledger)
        self.boxes = BoxReports(self, seeded_rng(scenario.seed, "warehouse service"), clock, trace)
        self._warehouse = self._services.warehouse
        if scenario.reports_boxes:
            self._warehouse = self.boxes.adapter(self._warehouse)
        self._simulator.intercept = Outcomes(self, self.boxes if scenario.reports_boxes else None).intercept
        self.unavailable: set[str] = set()
        self.faults_stopped = False
        self.report: Callable[[str, str], None]
        self._scheduler, self._trace, self._rng, self._should_inject, self._scenario = (
            scheduler,
            trace,
            rng,
            should_inject,
            scenario,
        )

    def stop_faults(self) -> None:
        self.unavailable.clear()
        self.faults_stopped = True
        self._services.behave(
            review_share=0, reject_share=0, refused_mail_share=0, refused_refund_share=0, pending_share=0
        )

    def ports(self) -> GatewayRouter:
        """Return gateways that reach the services over the unreliable network."""
        return GatewayRouter(
            risk=self._unreliable("risk", self._services.risk),
            payments=self._unreliable("payment", self._services.payments),
            carrier=self._unreliable("carrier", self._services.carrier),
            mail=self._unreliable("mail", self._services.mail),
            warehouse=self._unreliable("warehouse", self._warehouse),
            own_warehouses={
                name: self._unreliable(f"warehouse:{name}", self._warehouse) for name in ("south", "supplier")
            },
        )

    def after(self, delay_s: float, owner: str, description: str, action: Callable[[], None]) -> None:
        """Schedule an action that a service initiates."""
        self._scheduler.after(delay_s, owner, description, action)

    def is_sampled(self, share: float, *subject: object) -> bool:
        return self.number(*subject) < share

    def number(self, *subject: object) -> float:
        """Return a number in [0, 1) that is constant for the subject."""
        return draw(self._scenario.seed, *subject)

    def rejects(self, *subject: object) -> bool:
        """Return whether to inject a business rejection for the subject."""
        return not self.faults_stopped and self.is_sampled(self._scenario.declines, *subject)

    def decline_code(self, order_id: str, key: str) -> str:
        """Return the code with which the bank declines an order with retries. That continues after the fault phase."""
        return "" if surcharge_number(key) else decline_code(self._scenario, order_id, int(key.rpartition(":")[2]))

    def is_prepaid(self, order_id: str) -> bool:
        """Return whether the order was already charged at checkout."""
        return self.is_sampled(self._scenario.prepaid_share, "taken", order_id)

    def context(self, key: str) -> RequestContext:
        """Return a context for an operation that does not come from the pipeline."""
        return self._simulator.processor.context(key)

    def hand_over(self, tracking: str) -> None:
        """Hand a parcel to the carrier on behalf of a packer."""
        carrier.hand_over(self.context(tracking), HandOver(tracking=tracking))

    def own_label(self, fulfillment_id: str) -> str:
        """Buy a label on behalf of the warehouse and return its tracking number."""
        label = Label(fulfillment_id=fulfillment_id, warehouse="own", ship_to=ANY_RECIPIENT, units=1)
        return str(carrier.buy_label(self.context(f"own-{len(self.records.labels)}"), label).body["tracking"])

    def bounce(self, reference: str) -> None:
        """Reverse a refund as the bank would, so that its amount can be refunded again."""
        self._simulator.ledger.sql("DELETE FROM refunds WHERE reference = ?", reference)

    def _unreliable(self, service: str, port: object) -> Any:
        methods = {
            name: partial(self._read if name in READS else self._write, service, name, getattr(port, name))
            for name in dir(port)
            if not name.startswith("_")
        }
        return SimpleNamespace(**methods)

    def _write(self, service: str, operation: str, send: Callable[[Any], Any], request: Any) -> Any:
        key = request.key
        self._inject_request_faults(service, f"{operation} {key}")
        if not self.faults_stopped and self.is_sampled(self._scenario.poison, "poison", key):
            self._trace.fault("poison", service, key)
            raise Poison("malformed response")
        if not self.faults_stopped and self.is_sampled(self._scenario.persistent_error_share, "stubborn", key):
            self._trace.fault("persistent error", service, key)
            raise OutcomeUnknown("status 500 on every attempt")
        if self._should_inject("request late"):
            self._deliver_late(service, operation, request, send)
        response = self._deliver(operation, request, send)
        self._inject_response_faults(service, f"{operation} {key}")
        return response

    def _read(self, service: str, operation: str, read: Callable[[Any], Any], request: Any) -> Any:
        subject = getattr(request, {"track": "tracking", "follow": "reference"}.get(operation, "key"))
        self._inject_request_faults(service, f"{operation} {subject}")
        response = read(request)
        self._inject_response_faults(service, f"{operation} {subject}")
        return response

    def _deliver(self, operation: str, request: Any, send: Callable[[Any], Any]) -> Any:
        if self._scenario.pending_share:
            self._services.behave(pending_ms=self._rng.choice(PENDING_MS))
        response = send(request)
        self._trace.note(operation, f"{request.key} -> {type(response).__name__}")
        return response

    def _deliver_late(self, service: str, operation: str, request: Any, send: Callable[[Any], Any]) -> NoReturn:
        max_delay = min(MAX_DELAY_S, self._scenario.key_window_s * MAX_DELAY_SHARE)
        delay = max_delay * self._rng.choice([0.01, 0.1, 1.0])
        self._trace.fault("request late", service, f"{operation} {request.key} {delay:g} s")
        self._scheduler.after(delay, service, "late request", lambda: self._deliver(operation, request, send))
        raise OutcomeUnknown("timed out")

    def _inject_request_faults(self, service: str, description: str) -> None:
        if service in self.unavailable or self._should_inject("service unreachable"):
            self._trace.fault("service unreachable", service, description)
            raise Unavailable("the service was not reached")
        if self._should_inject("rate limited"):
            self._trace.fault("rate limited", service, description)
            raise RateLimited("status 429", retry_after_s=self._rng.choice([0.5, 5.0]))
        if self._should_inject("service error"):
            self._trace.fault("service error", service, description)
            raise OutcomeUnknown("status 500")

    def _inject_response_faults(self, service: str, description: str) -> None:
        if self._should_inject("response late"):
            pause = self._rng.choice([0.1, 2.0, 15.0])
            self._trace.fault("response late", service, f"{description} {pause:g} s")
            self._scheduler.run_others(pause)
        if self._should_inject("response lost"):
            self._trace.fault("response lost", service, description)
            raise OutcomeUnknown("the response was lost")
