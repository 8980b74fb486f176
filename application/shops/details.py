"""Apply an address that changed in the connected shop, and report changes of the service, personalization or total.

A read stores no personal data. It stores a keyed hash of each value that differs from the order as imported, and an
empty string for a value that does not. A value has changed if its hash differs from that of the last read.
"""

import re

import orjson
from msgspec import structs

from orderwright.application.imports.addresses import shipping_address
from orderwright.application.imports.order_conversion import ImportOptions
from orderwright.application.orders.commands import ChangeAddress
from orderwright.application.shops.api import OrderSnapshot
from orderwright.application.shops.conversion import describe_refusal, to_submission
from orderwright.application.shops.draft import Draft
from orderwright.application.submission import parse_ship_to
from orderwright.domain.errors import CommandRefused
from orderwright.domain.money_formatting import format_money
from orderwright.domain.order import Service
from orderwright.domain.personal import Person
from orderwright.domain.process.shops.changes import can_still_ship
from orderwright.domain.values import Address, Money


def original_person(draft: Draft) -> Person | None:
    """Return the personal data as it was imported, or None after an erasure."""
    keys = draft.context.key_store
    people = (*draft.view.order.former_people, draft.view.placed.person)
    return keys.decrypt_person(people[0]) if keys else None


def address_hash(draft: Draft, order: OrderSnapshot, original: Person) -> str:
    """Return the hash of the shop's current address, or "" if that is still the imported address."""
    try:
        address = _address(order)
    except CommandRefused:
        return _hash(draft, "invalid")
    is_from_file = bool(draft.last_read.line_ids)  # only an order from a file needs its line IDs matched
    if address == original.ship_to or (is_from_file and _comparable(address) == _comparable(original.ship_to)):
        return ""
    return _hash(draft, structs.astuple(address))


def follow_address(draft: Draft, order: OrderSnapshot, original: Person) -> None:
    """Apply an address that has changed since the last read, or report why it cannot be applied."""
    if draft.view.placed.service is Service.PICK_UP:
        return
    draft.update_read(address=address_hash(draft, order, original))
    if draft.new_read.address == draft.last_read.address:
        return
    problem = "parcels had already shipped" if draft.shipped() and not draft.last_read.is_finished else ""
    if can_still_ship(draft.view):
        try:
            refusal = draft.run(ChangeAddress, address=_address(order))
        except CommandRefused as invalid:
            refusal = invalid
        if refusal:
            problem = describe_refusal(refusal)
    if problem:
        draft.conflict(f"the address changed in the shop, but {problem}")


def check_details(draft: Draft, order: OrderSnapshot, original: Person, options: ImportOptions) -> None:
    """Report the changes for which there is no command. Call this after the lines were applied."""
    try:
        submission = to_submission(order, options)
    except CommandRefused:
        return
    placed = draft.view.order.original or draft.view.placed
    before = draft.last_read
    texts = {line.line_id: dict(original.line_texts).get(line.number, "") for line in placed.ordered_lines()}
    changed = []
    for line in submission.lines:
        text = line.text or ""
        if texts.get(line.line_id or "?", text) != text:  # a new line has no earlier text to differ from
            changed.append(line)
    changes = [f"the options or personalization of {line.sku}" for line in changed]
    if submission.service != placed.service:
        changes.append(f"the shipping service ({submission.service})")
    details = _hash(draft, [changes, [line.text for line in changed]]) if changes else ""
    draft.update_read(details=details, total=submission.total)
    if details != before.details and can_still_ship(draft.view):
        draft.conflict(f"{' and '.join(changes[:5]) or 'the service or personalization'} changed in the shop")
    has_new_total = before.total not in {0, submission.total}  # 0: imported in another currency, so unknown
    is_explained = draft.new_read.lines != before.lines or order.refunded != draft.view.process.shop.refunded
    if has_new_total and not is_explained and can_still_ship(draft.view):
        old = format_money(Money(amount=before.total, currency=order.currency))
        new = format_money(Money(amount=submission.total, currency=order.currency))
        draft.conflict(f"the total changed in the shop from {old} to {new}")


def _address(order: OrderSnapshot) -> Address:
    return parse_ship_to(orjson.dumps({"ship_to": shipping_address(order.exported.details().ship_to) or None}))


def _comparable(address: Address) -> str:
    """Omit what a CSV export writes differently from the API."""
    parts = structs.astuple(structs.replace(address, region=None))
    text = "|".join(part or "" for part in parts)
    return re.sub(r"[\s,.]", "", text).casefold()


def _hash(draft: Draft, value: object) -> str:
    """Hash with the customer's key, so that the result says nothing after an erasure. Without a key, use a constant."""
    keys = draft.context.key_store
    owner = draft.view.placed.person.owner
    key = keys.key(owner) if keys and owner else None
    return key.digest(ascii(value))[:16] if key else "changed"
