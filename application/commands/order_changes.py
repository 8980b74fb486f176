"""What a person changes of an accepted order, beside holds and cancellations: for `Handler.decide`."""

from datetime import datetime

from msgspec.structs import replace

from orderwright.application.commands.handler import Decision
from orderwright.application.ports.encryption import KeyStore
from orderwright.domain import fulfillment as fulfillments
from orderwright.domain import order as orders
from orderwright.domain import process as processes
from orderwright.domain.errors import CommandRefused
from orderwright.domain.payment import Settlement
from orderwright.domain.personal import CustomerIdentity, Person, Sealed
from orderwright.domain.process import OrderView
from orderwright.domain.process.steps import unpaid_parcels
from orderwright.domain.process.steps.context import Changes, accepted, on_fulfillment, on_order
from orderwright.domain.values import Address


def ship_to(address: Address, safe: KeyStore, by: str, note: str = "") -> Decision:
    """Send what the carrier does not have yet to another address."""

    def decision(view: OrderView, now: datetime) -> Changes:
        placed = accepted(view)
        person = safe.person(placed.person)
        if person is None:
            raise CommandRefused("the personal data of this order were erased")
        if person.ship_to == address:
            return ()
        moved = replace(person, ship_to=address)
        change = orders.ChangeShippingAddress(
            person=_sealed(moved, view.order_id, placed.person.owner, safe),
            country=address.country,
            by=by,
            at=now,
            note=safe.note(placed.person.owner, note),
            handed_over=view.handed_over(),
        )
        return on_order(view, change)

    return decision


def _sealed(person: Person, order_id: str, owner: str, safe: KeyStore) -> Sealed:
    """Also if the order came before personal data were sealed."""
    key = safe.key(owner) if owner else None
    if key is None:
        who = CustomerIdentity(customer_id=person.customer_id, order_id=order_id, email=person.email)
        [key] = safe.keys_of([who])
    return key.seal_person(person)


def payment_token(token: str, by: str) -> Decision:
    """Another means of payment. What was sent and is not paid is asked of it at once."""

    def decision(view: OrderView, now: datetime) -> Changes:
        changes = on_order(view, orders.ChangePaymentToken(token=token, by=by, at=now))
        for stream, events in changes:
            view = processes.extend(view, stream, events)  # type: ignore[arg-type]
        owed = changes and unpaid_parcels.unpaid(view) and view.payment.open is None
        return changes + unpaid_parcels.ask_again(view, by=by, note="", now=now) if owed else changes

    return decision


def collect(how: Settlement | None, safe: KeyStore, note: str, by: str) -> Decision:
    """What was sent and is not paid: ask the gateway for it again, or never."""

    def decision(view: OrderView, now: datetime) -> Changes:
        said = safe.note(accepted(view).person.owner, note)
        if how is None:
            return unpaid_parcels.ask_again(view, by=by, note=said, now=now)
        return unpaid_parcels.settle(view, how, by=by, note=said, now=now)

    return decision


def parcel(number: int, fate: fulfillments.Fate | None) -> Decision:
    """Say what became of a parcel of which the carrier says nothing more; without a `fate` it has arrived."""

    def decision(view: OrderView, now: datetime) -> Changes:
        if number not in view.fulfillments:
            raise CommandRefused(f"there is no parcel {number}", field="parcel")
        if fate is None:
            return on_fulfillment(view, number, fulfillments.RecordDelivered(at=now))
        return on_fulfillment(view, number, fulfillments.RecordUndelivered(fate=fate, at=now))

    return decision
