"""Apply an address that changed in the connected shop, and report changes of the service, texts or total.

A read stores no personal data. It stores a keyed hash of each value that differs from the order as imported, and an
empty string for a value that does not. A value has changed if its hash differs from that of the last read.
"""

import re
from unicodedata import normalize

import orjson
from msgspec import structs

from orderwright.application.imports.addresses import shipping_address
from orderwright.application.imports.order_conversion import ImportOptions
from orderwright.application.orders.commands import AddComment, ChangeAddress
from orderwright.application.shops.api import OrderSnapshot
from orderwright.application.shops.conversion import describe_refusal, service_doubt, to_submission
from orderwright.application.shops.draft import Draft
from orderwright.application.submission import OrderSubmission, parse_ship_to
from orderwright.domain.errors import CommandRefused
from orderwright.domain.order import Service
from orderwright.domain.personal import Person
from orderwright.domain.process.shops.changes import can_still_ship, has_shipped
from orderwright.domain.values import Address, Money, format_money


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
    # Files and earlier releases stored the shop's code of the region instead of its name.
    with_code = structs.replace(address, region=order.exported.details().region_code or address.region)
    is_same_in_file = draft.lacks_line_ids() and _comparable(address) == _comparable(original.ship_to)
    if original.ship_to in (address, with_code) or is_same_in_file:
        return ""
    return _hash(draft, structs.astuple(with_code))


def follow_address(draft: Draft, order: OrderSnapshot, original: Person) -> None:
    """Apply an address that has changed since the last read, or report why it cannot be applied."""
    if draft.view.placed.service is Service.PICK_UP:
        return
    draft.update_read(address=address_hash(draft, order, original))
    if draft.new_read.address == draft.last_read.address:
        return
    was_completed = draft.last_read.is_finished  # the shop has shown it as completed after everything had shipped
    problem = "parcels had already shipped" if has_shipped(draft.view) and not was_completed else ""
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
    as_imported = draft.view.order.original or draft.view.placed
    before = draft.last_read
    changed_texts = _changed_texts(draft, order, submission, original)
    changes = [f"the options or personalization of {sku}" for sku, _ in changed_texts]
    new_values = [text for _, text in changed_texts]
    if submission.service != as_imported.service:
        changes.append(f"the shipping service ({submission.service})")
    has_new_note = _words(submission.note) != _words(original.note)
    if has_new_note:
        changes.append("the customer's note (see the order's comments)")
        new_values.append(submission.note)
    details_hash = _hash(draft, [changes, new_values]) if changes else ""
    draft.update_read(details=details_hash, total=submission.total)
    if details_hash != before.details and can_still_ship(draft.view):
        draft.conflict(f"{' and '.join(changes[:5]) or 'the service, note or personalization'} changed in the shop")
        if has_new_note:
            comment = f"The slip shows the old note. The shop now has: {submission.note or 'no note'}"
            draft.run(AddComment, note=comment[:1000])
    _check_swapped_texts(draft, order, original)
    doubt = service_doubt(order, options) if order.updated_at > before.modified_at else ""
    if doubt and can_still_ship(draft.view):
        draft.conflict(f"the order was imported as {as_imported.service}, but {doubt}", once=True)
    has_new_total = before.total not in {0, submission.total}  # 0: imported in another currency, so unknown
    has_known_cause = draft.new_read.lines != before.lines or order.refunded != draft.view.process.shop.refunded
    if has_new_total and not has_known_cause and can_still_ship(draft.view):
        old = format_money(Money(amount=before.total, currency=order.currency))
        new = format_money(Money(amount=submission.total, currency=order.currency))
        draft.conflict(f"the total changed in the shop from {old} to {new}")


def _changed_texts(
    draft: Draft, order: OrderSnapshot, submission: OrderSubmission, original: Person
) -> list[tuple[str, str | None]]:
    """Return the SKU and the current text of each imported line whose personalization differs in the shop."""
    as_imported = draft.view.order.original or draft.view.placed
    texts = dict(original.line_texts)
    imported_texts = {line.line_id: texts.get(line.number, "") for line in as_imported.ordered_lines() if line.line_id}
    with_variant = {line.line_id: line.text_with_variant for line in order.exported.amounts().lines}
    changed = []
    for line in submission.lines:
        if line.line_id not in imported_texts:
            continue
        full_text = with_variant[line.line_id] or line.text
        if _words(imported_texts[line.line_id]) not in (_words(line.text), _words(full_text)):
            changed.append((line.sku, full_text))
    return changed


def _check_swapped_texts(draft: Draft, order: OrderSnapshot, original: Person) -> None:
    """Report an unshipped line that kept the personalization of the line it replaced, if the shop has another text."""
    placed = draft.view.placed
    texts = placed.line_texts(original)
    swapped = {line.number for line in placed.ordered_lines() if line.replaces and line.number in texts}
    unshipped = draft.unshipped()
    for line in order.exported.amounts().lines:
        for number in swapped.intersection(unshipped.get(line.line_id, ())):
            if _words(texts[number]) != _words(line.text):
                draft.conflict(
                    f"line {number} keeps the personalization of the line that it replaces, but the shop does not have "
                    "that text; if it is wrong, remove the line and add its SKU again",
                    once=True,
                )


def _words(text: str | None) -> list[str]:
    return normalize("NFC", text or "").split()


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
