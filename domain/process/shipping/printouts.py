"""Compare the documents that staff have on paper with the parcel as it is now.

A download records a `Printout`, which holds the values that the document depends on. A printout is "old" if the same
document would now have other values. It stays in the parcel's state until the packer confirms that it was discarded,
because printing the new version does not remove the old one from the box.

A printed parcel that must not ship has to be "pulled": staff unpack it and discard all its documents.
"""

from typing import Literal

from orderwright.domain.fulfillment import Document, Fulfillment, Printout
from orderwright.domain.process.core.order_view import OrderView
from orderwright.domain.process.payments.cash_on_delivery import amount_to_collect
from orderwright.domain.process.shipping.blockers import reason_not_to_ship
from orderwright.domain.values import by_line

_Change = Literal["address", "contents", "amount to collect", "label"]
_PAPERS: dict[Document, str] = {"label": "label", "slip": "packing slip", "address": "label from the carrier's portal"}


def current_printout(view: OrderView, number: int, document: Document) -> Printout:
    """Return the version of the document that a download would get now."""
    parcel = view.fulfillments[number]
    address = 0 if parcel.is_pickup() else view.order.address
    if document == "label":
        return Printout(document=document, label=parcel.labels if _has_valid_label(parcel) else 0, address=address)
    collect = amount_to_collect(view, number)
    return Printout(document=document, address=address, units=parcel.units, collect=collect.amount if collect else 0)


def is_printed(view: OrderView, number: int, document: Document) -> bool:
    """Return whether the current version of the document was downloaded."""
    printouts = view.fulfillments[number].printouts
    return any(item.document == document and not _changes(view, number, item) for item in printouts)


def awaits_printing(view: OrderView, number: int, document: Document) -> bool:
    """Return whether the parcel has such a document, and its current version was not downloaded."""
    parcel = view.fulfillments[number]
    has_document = {"label": _has_valid_label(parcel), "slip": True, "address": not parcel.is_numbered}
    return has_document[document] and not is_printed(view, number, document)


def is_on_paper(parcel: Fulfillment) -> bool:
    """Return whether staff may pack or ship the parcel from a document. A warehouse service gets requests instead."""
    return bool(parcel.printouts) and parcel.is_for_staff() and not parcel.has_left()


def old_printouts(view: OrderView, number: int) -> tuple[Printout, ...]:
    """Return the outdated documents that may be on or in the box of an unshipped parcel."""
    parcel = view.fulfillments[number]
    if not is_on_paper(parcel):
        return ()
    return tuple(item for item in parcel.printouts if _changes(view, number, item))


def reprint_instruction(view: OrderView, number: int) -> str:
    """Say which documents the packer must replace and why, if any."""
    parcel = view.fulfillments[number]
    old = old_printouts(view, number)
    if not old or parcel.stood_down:
        return ""
    documents = dict.fromkeys(_PAPERS[item.document] for item in old)
    changed = " and ".join(f"the {change}" for change in sorted(_all_changes(view, number) - {"label"}))
    cause = f"{changed} changed after printing" if changed else "the printed one is no longer valid"
    instruction = f"replace its {' and its '.join(documents)}, because {cause}"
    if any(item.document == "label" for item in old) and _is_label_current(view, number):
        forms = ", and new customs forms" if parcel.paper_forms else ""
        instruction += f"; the new label has the tracking number {parcel.tracking}{forms}"
    if needs_new_export(view, number):
        instruction += "; export its address again, and report only the new label's tracking number"
    return instruction


def needs_new_export(view: OrderView, number: int) -> bool:
    """Return whether the carrier's portal has only outdated data of the parcel."""
    was_exported = any(item.document == "address" for item in old_printouts(view, number))
    return was_exported and not is_printed(view, number, "address")


def reason_to_pull(view: OrderView, number: int) -> str:
    """Return why a printed parcel must not ship, or an empty string."""
    parcel = view.fulfillments[number]
    if not is_on_paper(parcel):
        return ""
    if reason := reason_not_to_ship(view, number):
        return reason
    if parcel.picking or not (parcel.picks or old_printouts(view, number)):  # a slip can precede the first pick
        return ""
    if parcel.needs_label() and not parcel.tracking:
        return "the parcel is waiting for a new label"
    return "the parcel is not on the pick list"


def may_leave_with_old_label(view: OrderView, number: int, tracking: str) -> bool:
    """Return whether a shipment may carry an old address, label or amount. `tracking` is the reported number, if any.

    Such a number shows which label is on the box. Old contents are the subject of other checks.
    """
    parcel = view.fulfillments[number]
    if parcel.stood_down or parcel.is_pickup():
        return False
    changes = _all_changes(view, number)
    purchased = {parcel.tracking, *(label.tracking for label in parcel.voidable_labels)}
    if tracking == parcel.tracking and _is_label_current(view, number):
        changes -= {"address", "label"}
    elif tracking and tracking not in purchased:
        changes -= {"label"}
    return bool(changes - {"contents"})


def describe_printouts(parcel: Fulfillment) -> str:
    """Name the documents that staff may have, such as `label and packing slip`."""
    return " and ".join(dict.fromkeys(_PAPERS[item.document] for item in parcel.printouts))


def _is_label_current(view: OrderView, number: int) -> bool:
    """Return whether Orderwright has bought a label for the parcel's current address and contents."""
    parcel = view.fulfillments[number]
    return _has_valid_label(parcel) and parcel.address == view.order.address


def _has_valid_label(parcel: Fulfillment) -> bool:
    return bool(parcel.tracking) and parcel.followed and not (parcel.voided or parcel.outdated)


def _all_changes(view: OrderView, number: int) -> set[_Change]:
    return {change for item in old_printouts(view, number) for change in _changes(view, number, item)}


def _changes(view: OrderView, number: int, printout: Printout) -> list[_Change]:
    """Return the values that have changed since the document was printed."""
    current = current_printout(view, number, printout.document)
    differences: dict[_Change, bool] = {
        "address": printout.address != current.address,
        "contents": by_line(printout.units) != by_line(current.units),
        "amount to collect": printout.collect != current.collect,
        "label": printout.label != current.label,
    }
    return [name for name, differs in differences.items() if differs]
