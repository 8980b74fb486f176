"""Find out whether a connection leads to a provider that the installation has used before.

Names, URLs and keys prove nothing, so the worker asks the connection about each earlier provider's latest calls. If it
knows one, it is that provider. The answer covers all orders, including those whose own idempotency keys have expired
and those whose request never arrived. No request has a side effect.

Releases up to 0.7.0 stored no connection, so the first one may or may not have made the calls in the log. It becomes
provider 0 unless it denies calls that it would have to know, because an unchanged shop must upgrade without a person.
"""

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator
from dataclasses import dataclass
from datetime import timedelta
from typing import Protocol

from orderwright.application.pipeline.order_views import read_histories, read_views, view_of
from orderwright.application.pipeline.ports.provider_connections import (
    Connection,
    ConnectionStore,
    PastCall,
    ProviderProbe,
)
from orderwright.application.pipeline.ports.store import EventStore, RecordedEvent
from orderwright.application.support.diagnostics.logger import get_logger
from orderwright.domain import fulfillment, payment
from orderwright.domain.errors import Poison, Unavailable, is_missing_lookup
from orderwright.domain.process import OrderView, Policy
from orderwright.domain.process.core.jobs import JobRow
from orderwright.domain.process.core.pending_calls import is_open
from orderwright.domain.process.core.providers import CARRIER, FIRST, PAYMENT, ProviderAssigned
from orderwright.domain.process.providers.waiting import pending_keys, picking_service
from orderwright.domain.streams import fulfillment_number

log = get_logger()

UNRECORDED = Connection(fingerprint="", name="the service used before the upgrade")
CALLS_PER_PROVIDER = 3
"""More than one, because staff may have entered a wrong reference for a call that they resolved."""


class Store(EventStore, Protocol):
    """The events and jobs from which the comparison takes its calls."""

    def runs(self, order_id: str, /) -> Iterable[JobRow]: ...


@dataclass(frozen=True, slots=True, kw_only=True)
class ProviderComparison:
    store: Store
    connections: ConnectionStore
    probe: ProviderProbe
    policy: Policy

    def can_check_first(self, service: str) -> bool:
        """Return whether `run` could tell the service's first connection from an earlier one. It makes no request."""
        return self.probe.keeps_records(service) and bool(self.connections.recent_orders(service, max_pages=1))

    def run(self, service: str, connection: Connection, order_ids: Collection[str]) -> set[int]:
        """Store the connection with its provider, and return the providers whose finished calls it does not know.

        `order_ids` adds the calls of these orders. Raises `StoreUnavailable`, or the error of the provider's adapter.
        """
        rows = [row for row in self.connections.all() if row.service == service]
        providers = {row.number: row.provider for row in rows}
        own = {row.provider for row in rows if row.fingerprint == connection.fingerprint}
        calls = defaultdict[int, list[PastCall]](list)
        for number, call in self._calls(service, {*self.connections.recent_orders(service), *order_ids}):
            calls[providers.get(number, number)].append(call)
        if not rows:
            return self._add_first(service, connection, calls[FIRST])
        same = {number for number in calls.keys() - own if self._knows_any(service, calls[number], is_new=not own)}
        if self.probe.connections()[service] != connection:
            raise Unavailable("a credential changed while the worker compared the providers")
        is_first_correction = not (own or same) and calls.keys() == set(providers.values()) == {FIRST}
        if is_first_correction and all(map(self._was_never_sent, calls[FIRST])):
            self.connections.replace_all(service, connection)
        else:
            self.connections.add(service, connection, same_as=same)
        return {number for number in calls.keys() - own - same if any(call.reference for call in calls[number])}

    def _add_first(self, service: str, connection: Connection, calls: list[PastCall]) -> set[int]:
        is_another = self._denies_latest(service, calls)
        if is_another:  # another worker may have stored provider 0 in the meantime
            self.connections.add(service, UNRECORDED, same_as=[FIRST])
        self.connections.add(service, connection, same_as=())
        return {FIRST} if is_another else set()

    def _denies_latest(self, service: str, calls: list[PastCall]) -> bool:
        """Return whether the connection knows none of the latest finished calls, although one cannot have expired.

        The order's age limits that of the key. The call's time does not, because staff or recovery can record it late.
        """
        latest = sorted((call for call in calls if call.reference), reverse=True)[:CALLS_PER_PROVIDER]
        views = read_views(self.store, list({call.order_id for call in latest}))
        if all(self.policy.may_act_for(view.placed.placed_at, self.store.now()) <= timedelta(0) for view in views):
            return False
        try:
            return not any(self.probe.knows(service, call, may_have_expired=True) for call in latest)
        except Exception as error:  # noqa: BLE001 - a custom adapter can raise anything, with any text
            log.warning("cannot check that the provider is unchanged", service=service, reason=type(error).__name__)
            return False

    def _calls(self, service: str, order_ids: Iterable[str]) -> Iterator[tuple[int, PastCall]]:
        for order_id in order_ids:
            try:
                history = read_histories(self.store, [order_id])[order_id]
                view = view_of(order_id, history)
            except Poison:  # one damaged order must not stop the others
                continue
            for recorded in history:
                if call := _past_call(view, service, recorded):
                    yield _provider_at(history, service, recorded.position), call

    def _knows_any(self, service: str, calls: list[PastCall], *, is_new: bool) -> bool:
        """Only a new connection may prove itself by a reference, because another may have issued an equal one."""
        finished = [call for call in calls if call.reference]
        for call in sorted(finished or calls, reverse=True)[:CALLS_PER_PROVIDER]:
            may_have_expired = self.policy.may_act_for(call.at, self.store.now()) <= timedelta(0)
            try:
                if self.probe.knows(service, call, may_have_expired=is_new and may_have_expired):
                    return True
            except (NotImplementedError, AttributeError) as error:
                if not is_missing_lookup(error):
                    raise
                break  # the adapter has no lookup, so an operator must decide
        return False

    def _was_never_sent(self, call: PastCall) -> bool:
        """Return whether the call has only failed in ways that use no attempt, as with a mistyped URL or key."""
        [view] = read_views(self.store, [call.order_id])
        if call.reference or (view.payment.open and view.payment.open.unknown):
            return False
        jobs = [job for job in self.store.runs(call.order_id) if is_open(view, job.key)]
        for job in jobs:
            earlier_attempts = job.attempts - (job.state == "running")
            if earlier_attempts or job.crashes or not job.last_error:
                return False
        return bool(jobs)


def _past_call(view: OrderView, service: str, recorded: RecordedEvent) -> PastCall | None:
    """Return the call to the service that the event ends successfully, or that it starts and no event ends."""
    match event := recorded.event:
        case payment.Authorized() if service == PAYMENT:
            reference = event.reference
        case fulfillment.LabelPurchased() if service == CARRIER:
            reference = event.tracking
        case fulfillment.PickAccepted():
            parcel = view.fulfillments[fulfillment_number(recorded.stream)]
            reference = event.reference if picking_service(parcel) == service else ""
        case payment.AuthorizationStarted() | fulfillment.LabelStarted() | fulfillment.PickStarted():
            is_pending = event.key in pending_keys(view, service)
            return PastCall(event.at, view.order_id, event.key, "") if is_pending else None
        case _:
            return None
    return PastCall(event.at, view.order_id, event.key, reference) if reference else None


def _provider_at(history: Iterable[RecordedEvent], service: str, position: int) -> int:
    """Return the provider to which the order was assigned at this position of the log."""
    number = FIRST
    for recorded in history:
        event = recorded.event
        if isinstance(event, ProviderAssigned) and event.service == service and recorded.position < position:
            number = event.number
    return number
