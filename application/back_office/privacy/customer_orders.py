"""Read orders with their decrypted personal data, index their names, and say why an order still needs that data."""

from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Protocol

from msgspec.structs import replace

from orderwright.application.back_office.orders.order_people import order_people
from orderwright.application.pipeline.damaged_orders import DamagedOrder, fail, omit
from orderwright.application.pipeline.order_views import History, read_each, read_histories, read_originals, view_of
from orderwright.application.pipeline.ports.encryption import CustomerKey, KeyStore
from orderwright.application.pipeline.ports.store import EventReader, RecordedEvent
from orderwright.application.support.concurrency.batches import batches
from orderwright.domain.errors import DamagedKey
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.order import ContactChanged
from orderwright.domain.personal import Person, normalize_email
from orderwright.domain.process import Policy, react
from orderwright.domain.process.accounts.balance import balance
from orderwright.domain.process.accounts.payer import outside_payments
from orderwright.domain.process.core.jobs import Step
from orderwright.domain.process.core.order_view import OrderView
from orderwright.domain.process.payments.awaited_payment import question_items
from orderwright.domain.process.payments.money_owed import money_owed
from orderwright.domain.process.returns.found_parcels import owed_for_cancellation
from orderwright.domain.streams import order_stream

BATCH_SIZE = 200


class OrderIndex(Protocol):
    """Lists order IDs. The results include every append that began before the call."""

    def of(self, owners: Collection[str], *, scan_events: bool = False) -> Sequence[str]:
        """Return the IDs of the orders of these key owners. `scan_events` reads the whole log, not a read model."""

    def all(self) -> Iterator[str]:
        """Yield the ID of every order."""

    def possibly_inactive(self, before: datetime) -> Iterator[str]:
        """Yield at least the key owners whose orders were all placed before this time. Some may repeat."""


@dataclass(frozen=True, slots=True, kw_only=True)
class CustomerOrder:
    """An order and its personal data as submitted. `owner` is empty if the data is not encrypted.

    `corrections` holds the personal data after each change of the email address or phone number.
    """

    order_id: str
    owner: str
    placed_at: datetime
    person: Person
    corrections: tuple[Person, ...] = ()

    @property
    def corrected(self) -> Person:
        """The personal data as submitted, but with the current email address."""
        return replace(self.person, email=self.corrections[-1].email) if self.corrections else self.person

    @property
    def email(self) -> str:
        """The current email address, normalized."""
        return normalize_email(self.corrected.email)

    @property
    def emails(self) -> set[str]:
        """Every email address that the order has had, normalized."""
        return {normalize_email(person.email) for person in (self.person, *self.corrections)} - {""}

    @property
    def has_wrong_customer_id(self) -> bool:
        """Whether the customer ID is an email address that staff have corrected, and so may be another person's."""
        return normalize_email(self.person.customer_id) in self.emails - {self.email}


@dataclass(frozen=True, slots=True, kw_only=True)
class OrderActivity:
    """The time of an order's latest event, and the reasons why the order still needs its personal data."""

    order_id: str
    last_event_at: datetime
    blockers: tuple[str, ...]


@dataclass(frozen=True, slots=True, kw_only=True)
class OrderReader:
    """Reads orders from their events, in batches. It skips orders whose personal data was erased.

    An erasure or export must not overlook one of a customer's orders, so `of` and `activity` raise `DamagedOrder`.
    """

    index: OrderIndex
    store: EventReader
    key_store: KeyStore

    def of(self, owners: Collection[str], *, scan_events: bool = False) -> Iterator[CustomerOrder]:
        """Yield the orders of these key owners."""
        return self._read(self.index.of(owners, scan_events=scan_events), on_damage=fail)

    def all(self) -> Iterator[CustomerOrder]:
        """Yield every order. A damaged order is omitted."""
        return self._read(self.index.all(), on_damage=omit)

    def customer_ids(self, owners: Iterable[str]) -> dict[str, str]:
        """Map pseudonyms to customer IDs. The error for a damaged key names one of its orders, if it has any."""
        try:
            return self.key_store.customer_ids(owners)
        except DamagedKey as error:
            if order_ids := self.index.of([error.owner]):
                raise DamagedOrder(order_ids[0], str(error)) from None
            raise

    def activity(self, order_ids: Iterable[str], *, include_unpaid: bool = False) -> Iterator[OrderActivity]:
        """Yield the current state of these orders. With `include_unpaid`, an unpaid invoice is no blocker."""
        for batch in batches(order_ids, BATCH_SIZE):
            histories = read_histories(self.store, batch)
            for order_id in batch:
                history = histories[order_id]
                view = read_originals(self.store, view_of(order_id, history))
                reasons = obligations(view, include_unpaid=include_unpaid)
                yield OrderActivity(
                    order_id=order_id,
                    last_event_at=max(recorded.recorded_at for recorded in history),
                    blockers=tuple(reasons) if view.order.closed else (f"{_name(view)} is open",),
                )

    def index_names(self, order_ids: Sequence[str], on_progress: Callable[[int, int], object] = lambda *_: None) -> int:
        """Index the names, companies and phone numbers that these orders have had. Count the readable orders."""
        indexed = 0
        for number, batch in enumerate(batches(order_ids, BATCH_SIZE)):
            on_progress(number * BATCH_SIZE, len(order_ids))
            names = defaultdict[str, list[str]](list)
            readable = set()
            for order_id, owner, person in order_people(self.store, self.key_store, batch):
                if owner and person:
                    names[owner] += person.search_texts()
                    readable.add(order_id)
            self.key_store.add_names(names)
            indexed += len(readable)
        return indexed

    def _read(self, order_ids: Iterable[str], *, on_damage: Callable[[DamagedOrder], None]) -> Iterator[CustomerOrder]:
        for batch in batches(order_ids, BATCH_SIZE):
            histories = read_each(self.store, batch, History.of, streams=map(order_stream, batch))
            views = [history.view for history in histories.values() if isinstance(history, History)]
            keys = self.key_store.fetch({view.placed.person.owner for view in views})
            for order_id, history in histories.items():
                if isinstance(history, DamagedOrder):
                    on_damage(history)
                    continue
                try:
                    yield from self._decrypted(history.events, keys)
                except DamagedKey as error:
                    on_damage(DamagedOrder(order_id, str(error)))

    def _decrypted(
        self, events: Sequence[RecordedEvent], keys: Mapping[str, CustomerKey | None]
    ) -> Iterator[CustomerOrder]:
        order = events[0].event
        owner = order.person.owner
        key = keys[owner] if owner else self.key_store
        if key and (person := key.decrypt_person(order.person)):
            later = [key.decrypt_person(row.event.person) for row in events if isinstance(row.event, ContactChanged)]
            yield CustomerOrder(
                order_id=order.order_id,
                owner=owner,
                placed_at=order.placed_at,
                person=person,
                corrections=tuple(filter(None, later)),
            )


def obligations(view: OrderView, *, include_unpaid: bool = False) -> Iterator[str]:
    """Yield the reasons why a closed order still needs the customer's data."""
    name = _name(view)
    outside = outside_payments(view)
    if owed := [*money_owed(view), *question_items(view)]:
        yield from (f"{name}: {item.problem}. {item.action} ({item.command})" for item in owed)
    elif any(share.is_owed() for refund in view.payment.refunds.values() for share in refund.shares.values()):
        yield f"{name} has a refund in progress"
    elif any(job.key.step is Step.AUTHORIZE for job in react(view, Policy())):
        yield f"{name} has a charge in progress"
    elif any(item.is_open() or item.label_call() for item in view.returns.by_number.values()):
        yield f"{name} has an open return"
    elif owed_for_cancellation(view):
        yield f"{name} is a cancelled replacement that is not resolved"
    elif include_unpaid:
        return
    elif balance(view).awaited > outside.on_delivery:  # cash keeps its order open
        record = "mark it as paid in the shop" if outside.is_reported else "record its payment"
        write_off = "`orderwright payments refund ORDER --amount AMOUNT --outside-gateway --reason other`"
        yield f"{name} is not paid ({record}, write it off with {write_off}, or erase anyway with --include-unpaid)"


def _name(view: OrderView) -> str:
    return f"order {decode_id(view.order_id)}"
