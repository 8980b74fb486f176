"""Compare the payments in the event store with the payments returned by the provider's API, in constant memory."""

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from datetime import datetime, timedelta

from orderwright.application.back_office.reconcile.payments import GRACE_PERIOD, read_payments, readable_payments
from orderwright.application.pipeline.damaged_orders import omit
from orderwright.application.pipeline.feed.reader import PAGE, LogReader, Progress
from orderwright.application.pipeline.ports.payment_bindings import PaymentBindings
from orderwright.application.pipeline.ports.providers import PaymentListing
from orderwright.application.pipeline.ports.store import QueryStore, RecordedEvent
from orderwright.application.support.concurrency.batches import batches
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.payment import Authorized, Payment
from orderwright.domain.reconciliation.ledgers import Difference, difference, format_utc
from orderwright.domain.reconciliation.provider_payments import ProviderPayment, compare
from orderwright.domain.streams import order_of_key, require_order_id
from orderwright.domain.values import format_money

BUCKETS = 2**16


@dataclass(slots=True)
class ProviderReconciler:
    """One reconciliation against the API. After `compare` finishes, `compared` is the number of listed payments.

    Each listed payment is compared with its order. To find recorded payments that the list lacks without keeping the
    list in memory, payment references are hashed into a fixed number of buckets. Each bucket has one checksum for
    listed payments and one for recorded payments. Only where they differ are payments fetched one by one.
    """

    store: QueryStore
    bindings: PaymentBindings
    provider: PaymentListing
    since: datetime | None = None
    grace_period: timedelta = GRACE_PERIOD
    on_progress: Progress = lambda _done, _total: None
    compared: int = 0
    _checksums: Counter[int] = field(default_factory=Counter)

    def compare(self) -> Iterator[Difference]:
        """Yield differences for listed payments, then for payments that two orders share or that the provider lacks."""
        log = LogReader(self.store, self.on_progress, on_damage=omit)
        for page in self.provider.pages(self.since):
            self.compared += len(page)
            yield from self._compare_page(page)
        for event, owner in self._authorizations(log.events("payment")):
            self._checksums[hash(event.reference) % BUCKETS] -= hash(event.reference)
            if owner != order_of_key(event.key):
                yield _of_another_order(event, owner)
        if any(self._checksums.values()):
            for event, _ in self._authorizations(log.events("payment")):
                if self._checksums[hash(event.reference) % BUCKETS] and self.provider.get(event.reference) is None:
                    yield _unknown_there(event)

    def compare_changes(self, since: datetime) -> Iterator[Difference]:
        """Like `compare`, but only for the payments that changed on either side since then, however old they are."""
        log = LogReader(self.store, self.on_progress, on_damage=omit)
        recent = log.events("payment", after=log.position_before(since))
        events = read_payments(self.store, (require_order_id(recorded.stream) for recorded in recent))
        authorizations = list(self._authorizations(events))
        missing = {event.reference for event, _ in authorizations}
        for page in self.provider.changed_pages(since, frozenset(missing)):
            self.compared += len(page)
            missing.difference_update(actual.reference for actual in page)
            yield from self._compare_page(page)
        for event, owner in authorizations:
            if owner != order_of_key(event.key):
                yield _of_another_order(event, owner)
            if event.reference in missing:
                yield _unknown_there(event)

    def _compare_page(self, page: Sequence[ProviderPayment]) -> Iterator[Difference]:
        bound = self.bindings.orders_of([actual.reference for actual in page])
        order_ids = [bound.get(actual.reference, actual.order_id) for actual in page]
        payments = self._load(order_ids)
        for actual, order_id in zip(page, order_ids, strict=True):
            reference, payment = actual.reference, payments[order_id]
            if reference in payment.references():
                self._checksums[hash(reference) % BUCKETS] += hash(reference)
            elif reference in bound and not payment.authorizations:
                continue  # the order has not reached its payment step
            found = self._difference(actual, order_id, payment)
            if found and order_id:  # a worker may have acted since the page was fetched
                found = self._difference(self.provider.get(reference) or actual, order_id, payment)
                if self._load([order_id])[order_id] != payment:
                    continue
            if found:
                yield found

    def _difference(self, actual: ProviderPayment, order_id: str, payment: Payment) -> Difference | None:
        references = set(payment.references()) - {actual.reference} if actual.disputed else ()
        disputed = sum(other.disputed for other in map(self.provider.get, references) if other)
        now = self.store.now()
        return compare(actual, order_id, payment, now=now, grace_period=self.grace_period, others_disputed=disputed)

    def _load(self, order_ids: Iterable[str]) -> defaultdict[str, Payment]:
        histories = readable_payments(self.store, set(order_ids))
        return defaultdict(Payment, {order_id: history.view.payment for order_id, history in histories.items()})

    def _authorizations(self, stored: Iterable[RecordedEvent]) -> Iterator[tuple[Authorized, str]]:
        """Yield each authorization with the order that owns its payment. Those of other gateways have no binding."""
        events = (
            event
            for event in (recorded.event for recorded in stored)
            if isinstance(event, Authorized) and (self.since is None or event.at >= self.since)
        )
        for page in batches(events, PAGE):
            owners = self.bindings.orders_of([event.reference for event in page])
            yield from ((event, owners[event.reference]) for event in page if event.reference in owners)


def _of_another_order(event: Authorized, owner: str) -> Difference:
    return difference("payment of another order", event.key, _describe(event), f"pays {decode_id(owner)}")


def _unknown_there(event: Authorized) -> Difference:
    return difference("unknown there", event.key, _describe(event), "no record with this reference")


def _describe(event: Authorized) -> str:
    return f"{format_money(event.amount)} authorized {format_utc(event.at)} ({event.reference})"
