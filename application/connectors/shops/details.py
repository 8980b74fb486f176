"""Apply an address and texts that changed in the connected shop, and report a service or a total that differs.

A read stores no personal data. It stores a keyed hash of each value that differs from the order as imported, and an
empty string for a value that does not. A value has changed if its hash differs from that of the last read.
"""

import re
from dataclasses import dataclass
from typing import Self

import orjson
from msgspec import structs

from orderwright.application.back_office.orders.commands import ChangeAddress
from orderwright.application.connectors.imports.addresses import shipping_address
from orderwright.application.connectors.imports.order_conversion import ImportOptions
from orderwright.application.connectors.shops.api import OrderSnapshot
from orderwright.application.connectors.shops.conversion import describe_refusal, service_doubt, to_submission
from orderwright.application.connectors.shops.draft import Draft
from orderwright.application.connectors.shops.lines import LinesResult
from orderwright.application.connectors.shops.texts import follow_texts
from orderwright.application.pipeline.submission import parse_ship_to
from orderwright.domain.errors import CommandRefused
from orderwright.domain.order import Service, ShippingAddressChanged
from orderwright.domain.order.texts import person_at
from orderwright.domain.personal import Person
from orderwright.domain.process.core.shop_connection import ADDRESS, DETAILS, TOTAL, ShopConflictDetected, ShopOrderRead
from orderwright.domain.process.shops.changes import can_still_ship, has_shipped
from orderwright.domain.values import Address, Money, format_money

_METHOD = "shipping-method"  # the subject of a conflict; it is stored


@dataclass(frozen=True, slots=True, kw_only=True)
class DetailsResult:
    """The hashes of a service and of texts that differ, the shop's `total`, and its part that nothing explains."""

    details_hash: str
    text_hashes: tuple[tuple[str, str], ...]
    total: int
    total_difference: int

    @classmethod
    def of(cls, read: ShopOrderRead) -> Self:
        return cls(
            details_hash=read.details, text_hashes=read.texts, total=read.total, total_difference=read.total_difference
        )


def original_person(draft: Draft) -> Person | None:
    """Return the personal data as it was imported, or None after an erasure."""
    keys = draft.context.key_store
    return keys.decrypt_person(person_at(draft.view.order, address=0, texts=0)) if keys else None


def address_hash(draft: Draft, order: OrderSnapshot, original: Person) -> str:
    """Return the hash of the shop's current address, or "" if that is still the imported address."""
    try:
        address = _address(order)
    except CommandRefused:
        return draft.hash("invalid")
    # Files and earlier releases stored the shop's code of the region instead of its name.
    with_code = structs.replace(address, region=order.exported.details().region_code or address.region)
    is_same_in_file = draft.lacks_line_ids() and _comparable(address) == _comparable(original.ship_to)
    if original.ship_to in (address, with_code) or is_same_in_file:
        return ""
    return draft.hash(structs.astuple(with_code))


def follow_address(draft: Draft, order: OrderSnapshot, original: Person) -> str:
    """Apply an address that has changed in the shop, and return its hash."""
    if draft.view.placed.service is Service.PICK_UP:
        return draft.last_read.address
    current = address_hash(draft, order, original)
    _apply_address(draft, order, is_new=current != draft.last_read.address)
    return current


def check_details(
    draft: Draft, order: OrderSnapshot, original: Person, options: ImportOptions, lines: LinesResult
) -> DetailsResult:
    """Apply the texts, and report the differences for which there is no command."""
    try:
        submission = to_submission(order, options)
    except CommandRefused:
        return DetailsResult.of(draft.last_read)
    # Earlier releases reported changed texts with the service, and stored one hash of both.
    had_text_conflict = draft.last_read.details not in {"", *(_service_hash(draft, service) for service in Service)}
    text_hashes = follow_texts(draft, order, submission, original, reports_shipped=not had_text_conflict)
    details_hash = _check_service(draft, submission.service, had_text_conflict=had_text_conflict)
    total = draft.last_read.total
    total_difference = draft.last_read.total_difference
    if not lines.agreed:  # otherwise the total belongs to the pending edit
        total = submission.total
        total_difference = _check_total(draft, order, total)
    doubt = service_doubt(order, options)
    if not doubt:
        draft.agree(_METHOD)
    elif order.updated_at > draft.last_read.modified_at and can_still_ship(draft.view):
        as_imported = draft.view.order.original or draft.view.placed
        draft.differ(
            _METHOD,
            f"the order was imported as {as_imported.service}, but {doubt}",
            values=draft.hash(order.exported.details().shipping_method),
        )
    return DetailsResult(
        details_hash=details_hash, text_hashes=text_hashes, total=total, total_difference=total_difference
    )


def _apply_address(draft: Draft, order: OrderSnapshot, *, is_new: bool) -> None:
    """While the shop's address is refused, it is a conflict and each read tries again."""
    pending = list(draft.view.process.shop.unresolved(ADDRESS).values())
    if not (is_new or pending):
        return
    if _has_same_address(draft, order):
        draft.agree(ADDRESS)
        return
    if not is_new and (_was_moved_after(draft, pending[-1]) or not can_still_ship(draft.view)):
        return
    was_completed = draft.last_read.is_finished  # the shop has shown it as completed after everything had shipped
    problem = "parcels had already shipped" if has_shipped(draft.view) and not was_completed else ""
    if can_still_ship(draft.view):
        try:
            refusal = draft.run(ChangeAddress, address=_address(order))
        except CommandRefused as invalid:
            refusal = invalid
        if not refusal:
            draft.agree(ADDRESS)
        if not refusal and problem:  # the other parcels get the new address, so both sides now agree
            draft.conflict(f"the address changed in the shop, but {problem}")
        problem = describe_refusal(refusal) if refusal else ""
    if problem:
        draft.differ(ADDRESS, f"the address changed in the shop, but {problem}", is_new=is_new)


def _has_same_address(draft: Draft, order: OrderSnapshot) -> bool:
    """Return whether the order already goes to the shop's address, as when staff have entered it on both sides."""
    keys = draft.context.key_store
    person = keys.decrypt_person(draft.view.placed.person) if keys else None
    try:
        return person is not None and person.ship_to == _address(order)
    except CommandRefused:
        return False


def _was_moved_after(draft: Draft, conflict: ShopConflictDetected) -> bool:
    """Return whether an operator has changed the address since the conflict, so that the shop's must not replace it."""
    events = draft.history()
    later = events[events.index(conflict) :] if conflict in events else []
    return any(isinstance(event, ShippingAddressChanged) for event in later)


def _check_service(draft: Draft, service: Service, *, had_text_conflict: bool) -> str:
    """Report a shipping service that has changed, and return its hash if it differs from the imported one."""
    as_imported = draft.view.order.original or draft.view.placed
    service_hash = "" if service == as_imported.service else _service_hash(draft, service)
    if service_hash == draft.last_read.details:
        return service_hash
    if not service_hash:
        was_followed = not draft.awaits_decision(DETAILS)  # staff may have acted on the change that is now undone
        draft.agree(DETAILS)
        if was_followed and not had_text_conflict and can_still_ship(draft.view):
            draft.conflict("the shipping service changed back in the shop")
    elif can_still_ship(draft.view):
        draft.differ(DETAILS, f"the shipping service ({service}) changed in the shop", is_new=True)
    return service_hash


def _service_hash(draft: Draft, service: Service) -> str:
    return draft.hash([[f"the shipping service ({service})"], []])  # stored reads have the hash of this value


def _check_total(draft: Draft, order: OrderSnapshot, total: int) -> int:
    """Return the change of the total that no edit or refund explains. Report it until the total is the old one or ours."""
    before = draft.last_read
    has_new_lines = draft.shop_lines != (before.agreed_lines or before.lines)
    has_known_cause = has_new_lines or order.refunded != draft.view.process.shop.refunded
    is_unexplained = before.total not in {0, total} and not has_known_cause  # 0: imported in another currency
    difference = before.total_difference + (total - before.total if is_unexplained else 0)
    view = draft.view
    our_totals = {view.placed.total.amount, draft.value_kept()}
    has_our_total = total in our_totals and order.currency == view.placed.total.currency and not view.order.editing
    if has_our_total or (before.total_difference and not difference):
        difference = 0
        draft.agree(TOTAL)
    elif is_unexplained and can_still_ship(view):
        old = format_money(Money(amount=total - difference, currency=order.currency))
        new = format_money(Money(amount=total, currency=order.currency))
        draft.differ(
            TOTAL, f"the total changed in the shop from {old} to {new}", values=f"{total - difference}:{total}"
        )
    return difference


def _address(order: OrderSnapshot) -> Address:
    return parse_ship_to(orjson.dumps({"ship_to": shipping_address(order.exported.details().ship_to) or None}))


def _comparable(address: Address) -> str:
    """Omit what a CSV export writes differently from the API."""
    parts = structs.astuple(structs.replace(address, region=None))
    text = "|".join(part or "" for part in parts)
    return re.sub(r"[\s,.]", "", text).casefold()
