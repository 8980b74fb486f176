"""Compare the documents that staff have on paper with the parcel as it is now.

A download records a `Printout`, which holds the values that the document depends on. A printout is "old" if the same
document would now have other values. It stays in the parcel's state until the packer confirms that it was discarded,
because printing the new version does not remove the old one from the box.

A printed parcel that must not ship has to be unpacked: staff empty its box and discard all its documents.

Exports of the address are numbered, and only the newest can be current. A row of a tracking file names its export,
and so shows which label from the carrier's portal is on the box.
"""

from collections import Counter
from collections.abc import Sequence
from typing import Literal

from orderwright.domain.fulfillment import Document, Fulfillment, Printout
from orderwright.domain.order.editing import origins
from orderwright.domain.order.texts import has_new_texts
from orderwright.domain.process.core.order_view import OrderView
from orderwright.domain.process.payments.cash_on_delivery import amount_to_collect
from orderwright.domain.process.shipping.blockers import reason_not_to_ship
from orderwright.domain.values import Units, by_line

_Change = Literal["address", "contents", "amount to collect", "label", "text"]
_PAPERS: dict[Document, str] = {"label": "label", "slip": "packing slip", "address": "label from the carrier's portal"}


def current_printout(view: OrderView, number: int, document: Document) -> Printout:
    """Return the version of the document that a download would get now."""
    parcel = view.fulfillments[number]
    address = 0 if parcel.is_pickup() else view.order.address
    if document == "label":
        return Printout(document=document, label=parcel.labels if _has_valid_label(parcel) else 0, address=address)
    collect = amount_to_collect(view, number)
    return Printout(
        document=document,
        address=address,
        units=parcel.units,
        collect=collect.amount if collect else 0,
        texts=len(view.order.text_changes) if document == "slip" else 0,
    )


def is_printed(view: OrderView, number: int, document: Document) -> bool:
    """Return whether the current version of the document was downloaded."""
    printouts = view.fulfillments[number].valid_printouts()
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
    return (*parcel.replaced_exports(), *(item for item in parcel.valid_printouts() if _changes(view, number, item)))


def changes_after_printing(view: OrderView, number: int) -> set[_Change]:
    """Return the values in which any outdated document differs from the parcel."""
    return {change for item in old_printouts(view, number) for change in _changes(view, number, item)}


def export_version(view: OrderView, number: int) -> int:
    """Return the version that an export of the address would have now."""
    exports = view.fulfillments[number].exports
    return exports if is_printed(view, number, "address") else exports + 1


def is_export_discarded(parcel: Fulfillment) -> bool:
    """Return whether staff discarded the label from the carrier's portal, and have not exported the address since."""
    return parcel.exports > 0 and not any(item.document == "address" for item in parcel.printouts)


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

    Such a number shows which label is on the box. Old contents and texts are the subject of other checks.
    """
    parcel = view.fulfillments[number]
    if parcel.is_pickup():
        return False
    if parcel.stood_down:  # for example, it was moved to another warehouse, and its goods now count as shipped
        has_old_address = any(printout.address != view.order.address for printout in parcel.printouts)
        return has_old_address and view.has_unshipped_goods() and not parcel.has_left()
    changes = changes_after_printing(view, number)
    purchased = {parcel.tracking, *(label.tracking for label in parcel.voidable_labels)}
    if tracking == parcel.tracking and is_label_current(view, number):
        changes -= {"address", "label"}
    elif tracking and tracking not in purchased:
        changes -= {"label"}
    return bool(changes - {"contents", "text"})


def describe_printouts(parcel: Fulfillment) -> str:
    """Name the documents that staff may have, such as `label and packing slip`."""
    return " and ".join(dict.fromkeys(_PAPERS[item.document] for item in parcel.printouts))


def discard_steps(parcel: Fulfillment, *, owner: str = "the") -> list[str]:
    """Return the sentences that tell staff what to do with the documents of a parcel that they unpack."""
    documents = dict.fromkeys(item.document for item in parcel.printouts)
    papers = " and ".join(_PAPERS[document] for document in documents if document != "address")
    steps = [f"Discard {owner} {papers}."] if papers else []
    if "address" in documents:
        steps.append(f"Cancel {owner} label in the carrier's portal, and discard it.")
    return steps


def is_label_current(view: OrderView, number: int) -> bool:
    """Return whether Orderwright has bought a label for the parcel's current address and contents."""
    parcel = view.fulfillments[number]
    return _has_valid_label(parcel) and parcel.address == view.order.address


def _has_valid_label(parcel: Fulfillment) -> bool:
    return bool(parcel.tracking) and parcel.followed and not (parcel.voided or parcel.outdated)


def _changes(view: OrderView, number: int, printout: Printout) -> list[_Change]:
    """Return the values that have changed since the document was printed."""
    current = current_printout(view, number, printout.document)
    differences: dict[_Change, bool] = {
        "address": printout.address != current.address,
        "contents": _have_contents_changed(view, number, printout, current),
        "amount to collect": printout.collect != current.collect,
        "label": printout.label != current.label,
        "text": printout.document == "slip" and has_new_texts(view.order, current.units, since=printout.texts),
    }
    return [name for name, differs in differences.items() if differs]


def _have_contents_changed(view: OrderView, number: int, printout: Printout, current: Printout) -> bool:
    """Compare the units. An exported address has only their weight, so a swap for an equal weight leaves it valid."""
    if by_line(printout.units) == by_line(current.units):
        return False
    is_portal_label = printout.document == "address" and not view.fulfillments[number].is_numbered
    return not is_portal_label or _by_weight(view, printout.units) != _by_weight(view, current.units)


def _by_weight(view: OrderView, units: Sequence[Units]) -> Counter[tuple[str, int | str]]:
    """Count the units by weight. A line without one weighs as much as the line that it replaces; see `_swap_weight`."""
    lines = view.placed.lines_by_number()
    origin = origins(view.placed)
    counts = Counter[tuple[str, int | str]]()
    for item in units:
        line = lines[item.line]
        if line.weight_g:
            counts["grams", round(line.weight_g / line.quantity)] += item.quantity
        elif line.bundle:
            counts["component", line.sku] += item.quantity
        else:
            counts["origin", origin[line.number]] += item.quantity
    return counts
