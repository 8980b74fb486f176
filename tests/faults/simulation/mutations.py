"""Deliberate bugs, patched into the production code to verify that the simulation detects them."""

from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, replace
from typing import Any, Literal

from msgspec import structs

from orderwright.application.pipeline.breakers.shared_breakers import SharedBreakers
from orderwright.domain.order import Hold
from orderwright.domain.payment import Payment
from orderwright.domain.process import manager
from orderwright.domain.process.accounts import capture_amounts
from orderwright.domain.process.core.jobs import DesiredJob, Step
from orderwright.domain.process.edits import rules as edits
from orderwright.domain.process.payments import refund_limits
from orderwright.domain.process.scheduling import parcels as parcel_scheduling
from orderwright.domain.process.shipping import picking
from orderwright.domain.process.stock import parcel_contents, stock_losses
from orderwright.infrastructure.gateways.router import GatewayRouter
from orderwright.workers.step_worker.service_calls import CallDispatcher
from tests.faults.simulation.run import Outcome, simulate
from tests.faults.simulation.scenario import (
    LONG_WINDOW_S,
    MAX_OCCURRENCES,
    MAX_RATES,
    SHORT_WINDOW_S,
    Scenario,
    plan_of,
    scenario_for,
)
from tests.faults.simulation.seeded_random import seeded_rng
from tests.kit.memory import store
from tests.kit.memory.append_results import StoreLookups
from tests.kit.memory.event_log import EventLog
from tests.kit.memory.job_table import JobTable
from tests.kit.report_bugs import REPORT_BUGS

Change = tuple[object, str, Callable[[Any], Any]]


@dataclass(frozen=True, slots=True)
class Mutation:
    """The patches that introduce a bug, and the fault kinds that expose it."""

    changes: tuple[Change, ...]
    kinds: frozenset[str]
    key_window_s: float = LONG_WINDOW_S
    sender: Literal["carrier", "service", "person"] = "carrier"
    bundle_share: float = 0.0
    reports_boxes: bool = False


def _key_for_every_attempt(call_service: Any) -> Any:
    def with_fresh_key(self: CallDispatcher, submitted: Any, caller: Any) -> Any:
        call = submitted.call
        if hasattr(call.request, "key"):
            fresh = structs.replace(call.request, key=f"{call.request.key}~{call.job.epoch}")
            submitted = structs.replace(submitted, call=structs.replace(call, request=fresh, inquire=False))
        return call_service(self, submitted, caller)

    return with_fresh_key


def _no_status_lookup(call: Any) -> Any:
    def without_lookup(self: GatewayRouter, request: Any, **_: Any) -> Any:
        return call(self, request, inquire_first=False)

    return without_lookup


def _without(*steps: Step) -> Callable[[Any], Any]:
    def change(desired_jobs: Any) -> Any:
        def filtered(*arguments: Any) -> frozenset[DesiredJob]:
            return frozenset(run for run in desired_jobs(*arguments) if run.key.step not in steps)

        return filtered

    return change


def _ignoring_edits(stops_parcels: Any) -> Any:
    return lambda view: stops_parcels(structs.replace(view, order=structs.replace(view.order, editing=None)))


def _no_versions(judge: Any) -> Any:
    def lenient(units: Any, facts: StoreLookups) -> Any:
        expected: dict[str, int] = {}
        for request in units:
            expected = {**dict(request.expected), **expected}
        return judge(units, replace(facts, version=lambda stream: expected.get(stream, 0)))

    return lenient


MUTATIONS: Mapping[str, Mutation] = {
    "new idempotency key on every attempt": Mutation(
        ((CallDispatcher, "_call_service", _key_for_every_attempt),),
        frozenset({"response lost"}),
    ),
    "no fencing": Mutation(
        ((JobTable, "has_valid_token", lambda _: lambda *_: True),),
        frozenset({"freeze", "store slow", "late commit", "interleaving"}),
    ),
    "retry without a status lookup": Mutation(
        ((GatewayRouter, "call", _no_status_lookup),),
        frozenset({"response lost", "service outage", "store outage", "kill"}),
        SHORT_WINDOW_S,
    ),
    "unused authorization is not voided": Mutation(
        ((manager, "desired_jobs", _without(Step.VOID)),),
        frozenset({"cancel"}),
    ),
    "no refund of a label": Mutation(
        ((manager, "desired_jobs", _without(Step.REFUND_LABEL)),),
        frozenset({"cancel", "service unreachable", "response late", "service outage"}),
    ),
    "commands are not deduplicated": Mutation(
        ((EventLog, "is_done", lambda _: lambda *_: False),),
        frozenset({"commit response lost", "delivery"}),
    ),
    "no check of versions": Mutation(
        ((store, "compute_results", _no_versions),),
        frozenset({"cancel", "hold", "release", "interleaving", "delivery"}),
    ),
    "an unnamed release ends named holds": Mutation(
        ((Hold, "is_named", lambda _: property(lambda _hold: False)),),
        frozenset({"hold", "release", "service outage", "response late"}),
    ),
    "dead-lettered run does not block the order": Mutation(
        ((manager, "failures", lambda _: lambda *_: frozenset()),),
        frozenset({"poison"}),
    ),
    "breakers let everything through": Mutation(
        (
            (SharedBreakers, "limited", lambda _: lambda *_: frozenset()),
            (SharedBreakers, "admit", lambda _: lambda *_: None),
        ),
        frozenset({"service outage"}),
    ),
    "pending refund does not reduce the refundable amount": Mutation(
        (  # both the payment and the order's balance limit a refund
            (Payment, "refundable", lambda _: lambda payment, parcel: payment.refund_sources()[parcel].amount),
            (
                refund_limits,
                "refundable_at_provider",
                lambda _: lambda view, _gateway: view.payment.most_refundable(""),
            ),
        ),
        frozenset({"refund"}),
    ),
    "an edit is applied without its second payment": Mutation(
        ((edits, "amount_due", lambda _: lambda *_: 0),),
        frozenset({"edit"}),
    ),
    "a second payment does not reduce the capture": Mutation(
        ((capture_amounts, "unused_credit", lambda _: lambda *_: 0),),
        frozenset({"edit"}),
    ),
    "an outdated label is kept": Mutation(
        ((parcel_contents, "_outdate_label", lambda _: lambda *_: ()),),
        frozenset({"edit"}),
        sender="person",
    ),
    "an edit does not stop the parcels": Mutation(
        ((parcel_scheduling, "_stops_parcels", _ignoring_edits),),
        frozenset({"edit"}),
        sender="service",
    ),
    "a write-off leaves the rest of a bundle in its parcel": Mutation(
        ((stock_losses, "rest_of_bundles", lambda _: lambda *_: ()),),
        frozenset({"loss"}),
        sender="person",
        bundle_share=1.0,
    ),
    "cancellation is not sent to the warehouse": Mutation(
        ((parcel_scheduling, "_must_cancel_pick", lambda _: lambda *_: False),),
        frozenset({"cancel"}),
        sender="service",
    ),
    **{
        name: Mutation(
            ((picking, function, change),), frozenset({"cancel", "hold"}), sender="service", reports_boxes=True
        )
        for name, (function, change) in REPORT_BUGS.items()
    },
}


def targeted_scenario(seed: int, mutation: Mutation) -> Scenario:
    """Return a scenario with only the faults that expose the mutation, at high rates."""
    scenario, kinds = scenario_for(seed), mutation.kinds
    rng = seeded_rng(seed, "hunt")
    return replace(
        scenario,
        orders=tuple(range(1, 7)),
        workers=3,
        fault_phase_s=30.0,
        rates={kind: min(0.8, 3 * maximum) for kind, maximum in MAX_RATES.items() if kind in kinds},
        plan=plan_of(rng, 30.0, {kind: maximum for kind, maximum in MAX_OCCURRENCES.items() if kind in kinds}),
        stock=4,
        declines=0.0,
        poison=0.1 if "poison" in kinds else 0.0,
        persistent_error_share=0.0,
        transit_s=0.0,
        key_window_s=mutation.key_window_s,
        passive_staff=False,
        edit_share=float("edit" in kinds),
        sender=mutation.sender,
        own_services=False,
        one_capture="",
        prepaid_share=0.0,
        terms_share=0.0,
        pending_share=0.0,
        refund_share=0.0,
        bundle_share=mutation.bundle_share,
        reports_boxes=mutation.reports_boxes,
    )


@contextmanager
def mutated(name: str) -> Iterator[None]:
    """Apply the named mutation for the duration of the block."""
    changes = MUTATIONS[name].changes
    saved = [(target, attribute, getattr(target, attribute)) for target, attribute, _ in changes]
    for target, attribute, change in changes:
        setattr(target, attribute, change(getattr(target, attribute)))
    try:
        yield
    finally:
        for target, attribute, original in saved:
            setattr(target, attribute, original)


def find_failure(name: str, seeds: range) -> Outcome | None:
    """Return the first outcome that detects the mutation, or None."""
    with mutated(name):
        for seed in seeds:
            outcome = simulate(targeted_scenario(seed, MUTATIONS[name]))
            if outcome.findings:
                return outcome
    return None
