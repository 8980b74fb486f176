"""Match the parcels that have left with the shop's shipments, and find those that are still to be reported."""

from collections import Counter
from collections.abc import Collection, Iterator, Mapping
from copy import copy
from dataclasses import replace
from datetime import datetime
from itertools import takewhile

from orderwright.application.back_office.shipping.commands import ShipParcel
from orderwright.application.connectors.shops.api import OrderSnapshot, ParcelReport, Shipment
from orderwright.application.connectors.shops.conversion import unreadable_amounts
from orderwright.application.connectors.shops.draft import Draft
from orderwright.domain.bundles import as_ordered, component_units, loose_components
from orderwright.domain.errors import CommandRefused
from orderwright.domain.fulfillment import Fulfillment
from orderwright.domain.fulfillment.state import has_work_begun
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.order.cancellation import open_units
from orderwright.domain.order.editing import is_possible
from orderwright.domain.process import OrderView
from orderwright.domain.process.core.shop_connection import AWAITS_DEPARTURE, ENDED, ParcelReported, ShopShipment
from orderwright.domain.process.edits.rules import as_edited
from orderwright.domain.process.shops.changes import can_still_ship, departure_questions
from orderwright.domain.values import add_units, common_units

ACTIVE = frozenset({"open", "completed"})
"""The statuses in which the shop accepts a report."""
_MISMATCH = "parcel {} has shipped, but its contents differ from what the shop has left to ship or recorded for it"


def staff_parcels(view: OrderView) -> dict[int, Fulfillment]:
    """Return the unshipped parcels that the shop's own staff ship. Only these can have left without a report."""
    return {
        number: parcel
        for number, parcel in view.fulfillments.items()
        if parcel.created
        and parcel.created.warehouse  # digital goods have none
        and parcel.created.sender in {"person", "customer"}  # staff ship it, or prepare it for a store pickup
        and not (parcel.handed_over or parcel.stood_down)  # neither shipped nor cancelled
    }


def follow_shipments(draft: Draft, order: OrderSnapshot) -> tuple[str, ...]:
    """Record the parcels that the shop has, and those that were shipped in the shop. Return all known shipment IDs."""
    _match_parcels(draft, order)
    had_question = bool(departure_questions(draft.view))
    _end_removed_shipments(draft, order)
    _end_undone_completion(draft, order)
    conflicts = draft.view.process.shop.conflicts
    for shipment in _new_shipments(draft, order):
        covers_rest = order.status == "completed" and not shipment.units and not draft.view.order.holds
        is_ours = {order.status, draft.last_read.status} <= ACTIVE  # otherwise another location may have shipped it
        known = replace(shipment, units=draft.to_ship()) if covers_rest else shipment
        _follow_shipment(draft, order, known, is_ours=is_ours)
    has_new_conflict = conflicts != draft.view.process.shop.conflicts
    if is_newly_completed(draft, order) and draft.unshipped() and not has_new_conflict:
        _follow_completion(draft, order)
    elif is_newly_completed(draft, order) and _expects_only_cancelled_goods(draft, order) and not has_new_conflict:
        draft.conflict("the order was completed in the shop, but its goods are cancelled here", is_shipped=True)
    elif had_question and order.status == "completed" and draft.unshipped() and not departure_questions(draft.view):
        ask_whether_goods_left(draft)  # the question about a removed shipment also covered the completion
    if _was_completed_before_connection(draft, order):
        for number in unreported_parcels(draft):
            mark_reported(draft, number)
    if order.status in ACTIVE:
        _check_reports(draft, order)
    shipment_ids = {shipment.id for shipment in order.shipments}
    return tuple(sorted(shipment_ids.union(draft.last_read.shipments)))


def withhold_old_numbers(draft: Draft, order: OrderSnapshot) -> None:
    """Send no tracking number that may be from before the upgrade, for a parcel that was not to be reported.

    Releases up to 0.6.0 ignored such a number. Only the missing payment method shows that they stored the last read.
    """
    if draft.last_read.payment_method or not order.payment_method:
        return
    for number in sorted(unreported_parcels(draft).keys() & _latest_reports(draft.view).keys()):
        tracking = _tracking(draft.view.fulfillments[number])
        if order.status in ENDED:
            mark_reported(draft, number)
        elif not any(_is_same_number(shipment.tracking, tracking) for shipment in order.shipments):
            _leave_number_to_staff(draft, number, holds_goods=False)


def is_newly_completed(draft: Draft, order: OrderSnapshot) -> bool:
    """Return whether the shop has completed the order, and no earlier read has acted on that."""
    last_read = draft.last_read
    return order.status == "completed" and (last_read.status != "completed" or last_read.reason == AWAITS_DEPARTURE)


def _was_completed_before_connection(draft: Draft, order: OrderSnapshot) -> bool:
    """The customer of such an order has already been told, so the connector reports nothing."""
    return draft.is_first_read() and order.status == "completed"


def _expects_only_cancelled_goods(draft: Draft, order: OrderSnapshot) -> bool:
    """Return whether nothing ships from here, although the shop has neither removed nor refunded all goods."""
    has_goods = any(line.quantity > line.refunded for line in order.lines)
    return has_goods and draft.view.order.is_ending() and not draft.shipped()


def ask_whether_goods_left(draft: Draft) -> None:
    draft.conflict("the order was completed in the shop, but Orderwright still has goods to ship", is_shipped=True)


def next_report(draft: Draft, order: OrderSnapshot, *, is_waiting_briefly: bool) -> ParcelReport | None:
    """Return the first parcel or tracking number to report. Turn what cannot be reported into a conflict."""
    for number, parcel in unreported_parcels(draft).items():
        if order.status not in ACTIVE:
            status = order.reason or f"{order.status} in the shop"
            if order.status in ENDED or not is_waiting_briefly:
                draft.differ(
                    f"report-{number}", f"parcel {number} has shipped, but the order is {status}", values=order.status
                )
            continue
        remaining = Counter({line.id: line.quantity for line in order.lines})
        for shipment in order.shipments:
            remaining.subtract(shipment.units)
        units = _units_to_report(draft, [number])
        is_unknown = not units and not loose_components(draft.view.placed.bundles, parcel.units)
        if is_unknown or units - remaining:  # the parcel has none of the shop's lines, or too many units
            draft.conflict(_MISMATCH.format(number), once_per=f"parcel-differs:{number}")
        units &= remaining
        if units:
            return _parcel_report(draft, number, units)
        mark_reported(draft, number)
    shipments = {shipment.id: shipment for shipment in order.shipments}
    for number, report in _latest_reports(draft.view).items():
        shown = shipments.get(report.shipment)
        if order.status in ACTIVE and shown and _awaits_number(draft.view, report, shown):
            units = draft.totals(draft.view.fulfillments[number].units) or Counter(shown.units)
            return replace(_parcel_report(draft, number, units), shipment=report.shipment)
    return None


def is_reported(view: OrderView, number: int) -> bool:
    """Return whether the shop needs no report of the parcel, nor of its tracking number.

    The shop gets a first number, and the corrections of a warehouse service's parcel. Staff pass on other corrections.
    """
    report = _latest_reports(view).get(number)
    if report is None:
        return False
    parcel = view.fulfillments[number]
    is_correctable = report.shipment and parcel.created and parcel.created.sender == "service"
    is_new = _tracking(parcel) not in {"", report.tracking} and (is_correctable or not report.tracking)
    return not is_new or _is_number_left_to_staff(view, number)


def confirm_report(draft: Draft, number: int) -> bool:
    """Return whether the shop shows the report that it has just accepted. If not, record that it is not repeated."""
    report = _latest_reports(draft.view).get(number)
    if is_reported(draft.view, number) or report != _latest_reports(draft.initial).get(number):
        return True
    mark_reported(draft, number, report.shipment if report else "")
    return False


def unreported_units(draft: Draft, order: OrderSnapshot) -> Counter[str]:
    """Return, by the shop's line, the units that had left without the shop's knowledge when it changed the order."""
    last_read = draft.initial.process.shop.last_read
    if order.status != "open" and (last_read is None or last_read.status == "completed"):
        return Counter()  # assume that the shop knew of every parcel
    return _units_to_report(draft, unreported_parcels(draft))


def unreported_parcels(draft: Draft) -> dict[int, Fulfillment]:
    reports = _latest_reports(draft.view)
    reported = {number for number, report in reports.items() if report.shipment or is_reported(draft.view, number)}
    return {
        number: parcel
        for number, parcel in draft.view.parcels_by_departure().items()
        if parcel.handed_over and parcel.created and parcel.created.warehouse and number not in reported
    }


def has_new_report(draft: Draft) -> bool:
    """Return whether this read is the first to show the report of a parcel that had already left."""
    before = draft.initial
    unknown = {number for number, parcel in before.fulfillments.items() if parcel.handed_over}
    unknown -= {report.parcel for report in before.process.shop.reports}
    return any(report.parcel in unknown for report in draft.view.process.shop.reports)


def mark_reported(draft: Draft, number: int, shipment: str = "", *, lacks_number: bool = False) -> None:
    """Record that the shop has the parcel as `shipment`, or else that the parcel is not to be reported."""
    tracking = "" if lacks_number else _tracking(draft.view.fulfillments[number])
    draft.record(ParcelReported(parcel=number, shipment=shipment, tracking=tracking, at=draft.context.now))
    draft.agree(f"report-{number}")


def _latest_reports(view: OrderView) -> dict[int, ParcelReported]:
    """Return the reports by parcel. A parcel gets another one whenever a new tracking number reaches the shop."""
    return {report.parcel: report for report in view.process.shop.reports}


def _units_to_report(draft: Draft, numbers: Collection[int]) -> Counter[str]:
    """Return the parcels' units by the shop's line. A bundle in several boxes counts in the one that completes it."""
    view = draft.view
    # A parcel that gets its first tracking number is considered again, and must give the same result as before.
    earlier = takewhile(lambda number: number not in numbers, _latest_reports(view))
    reported = [item for number in earlier for item in view.fulfillments[number].units]
    units = [item for number in numbers for item in view.fulfillments[number].units]
    return draft.totals((*loose_components(view.placed.bundles, reported), *units))


def _awaits_number(view: OrderView, report: ParcelReported, shipment: Shipment) -> bool:
    """Return whether the shipment is to get a new tracking number. A number that staff entered in the shop stays."""
    return _is_same_number(shipment.tracking, report.tracking) and not is_reported(view, report.parcel)


def _leave_number_to_staff(draft: Draft, number: int, *, holds_goods: bool = True) -> None:
    tracking = _tracking(draft.view.fulfillments[number])
    description = f"the shop lacks the corrected tracking number {tracking} of parcel {number}"
    draft.differ(f"tracking-{number}", description, values=tracking, holds_goods=holds_goods)


def _is_number_left_to_staff(view: OrderView, number: int) -> bool:
    """Return whether an item has asked staff to pass on the tracking number, as 0.6.0 did even for a first one."""
    return bool(view.process.shop.unresolved(f"tracking-{number}"))


def _parcel_report(draft: Draft, number: int, units: Counter[str]) -> ParcelReport:
    parcel = draft.view.fulfillments[number]
    shipped = parcel.as_shipped()
    tracking = _tracking(parcel)
    return ParcelReport(
        number=number,
        units=dict(units),
        tracking=tracking,
        carrier=shipped.carrier if tracking and shipped.carrier != "manual" else "",
        tracking_url=shipped.tracking_url,
        is_pickup=parcel.is_pickup(),
        goods=_goods(draft.view, parcel),
        is_last=len(unreported_parcels(draft)) == 1 and not draft.view.has_unshipped_goods(),
    )


def _goods(view: OrderView, parcel: Fulfillment) -> list[tuple[int, str]]:
    lines = view.placed.lines_by_number()
    ordered = as_ordered(view.placed.bundles, parcel.units)
    return [(units.quantity, lines[units.line].name or decode_id(units.sku)) for units in ordered]


def _tracking(parcel: Fulfillment) -> str:
    shipped = parcel.as_shipped()
    return (shipped.tracking or "") if shipped.is_numbered and not parcel.is_pickup() else ""


def _match_parcels(draft: Draft, order: OrderSnapshot) -> None:
    """Pair parcels with unmatched shipments, exact pairs first. Parcels in one box share their tracking number."""
    is_old = _was_completed_before_connection(draft, order)
    for is_exact in (True, False):
        for number, parcel in unreported_parcels(draft).items():
            used = {report.shipment for report in draft.view.process.shop.reports}
            unmatched = [shipment for shipment in order.shipments if shipment.id not in used]
            units = _units_to_report(draft, [number])
            for shipment in unmatched:
                has_same_units = not shipment.units or Counter(shipment.units) == units
                if _is_same(shipment, number, _tracking(parcel), units) and (has_same_units or not is_exact):
                    mark_reported(draft, number, shipment.id, lacks_number=not (shipment.tracking or is_old))
                    if not has_same_units:
                        draft.conflict(_MISMATCH.format(number), once_per=f"parcel-differs:{number}")
                    break


def _is_same(shipment: Shipment, number: int, tracking: str, units: Counter[str]) -> bool:
    """Identify a parcel by its tracking number, or without one by its number or by containing the shipped units."""
    if shipment.parcel and shipment.parcel == number and not shipment.tracking:
        return True
    if shipment.tracking:
        return _is_same_number(shipment.tracking, tracking)
    return bool(shipment.units) and not Counter(shipment.units) - units


def _is_same_number(first: str, second: str) -> bool:
    return first.replace(" ", "").upper() == second.replace(" ", "").upper()


def _new_shipments(draft: Draft, order: OrderSnapshot) -> list[Shipment]:
    """Omit the shipments that are known, and those that only repeat the tracking number of a parcel."""
    reports = draft.view.process.shop.reports
    known = {report.shipment for report in reports}.union(draft.last_read.shipments)
    shipped_tracking = {_tracking(parcel) for parcel in draft.view.fulfillments.values() if parcel.has_left()} - {""}
    unmatched_tracking = shipped_tracking - {report.tracking for report in reports if report.shipment}
    new = []
    for shipment in order.shipments:
        repeats_tracking = shipment.tracking in (unmatched_tracking if shipment.units else shipped_tracking)
        if shipment.id not in known and not repeats_tracking:
            new.append(shipment)
    return new


def _end_removed_shipments(draft: Draft, order: OrderSnapshot) -> None:
    """End the conflict about an unmatched shipment that staff have removed from the order."""
    present = {shipment.id for shipment in order.shipments}
    for number, conflict in draft.view.process.shop.unresolved().items():
        if conflict.shipment and conflict.shipment.id not in present and _shows_all_shipments(draft, order):
            draft.resolve(number)


def _end_undone_completion(draft: Draft, order: OrderSnapshot) -> None:
    """End the unanswered question about a completion that staff have undone, so that the goods ship from here."""
    shop = draft.view.process.shop
    matched = {report.shipment for report in shop.reports}
    if order.status not in {"open", "unpaid"} or any(shipment.id not in matched for shipment in order.shipments):
        return
    for number, conflict in shop.unresolved().items():
        if conflict.is_shipped and not conflict.shipment and conflict.hold in draft.view.order.holds:
            draft.resolve(number)


def _shows_all_shipments(draft: Draft, order: OrderSnapshot) -> bool:
    """Return whether the snapshot omits no shipment, as it can if it is unreadable or a line has moved elsewhere."""
    has_moved_line = any(line.id in order.lines_elsewhere for line in draft.last_read.lines)
    return order.status in ACTIVE or not (has_moved_line or unreadable_amounts(order))


def _follow_shipment(draft: Draft, order: OrderSnapshot, shipment: Shipment, *, is_ours: bool) -> None:
    """Ship the one parcel that staff must have meant, or else report a conflict."""
    fitting = list(_fitting_parcels(draft, shipment)) if is_ours and not unreported_parcels(draft) else []
    whole = [(number, lines) for number, lines in fitting if lines is None]
    finding = "matches no parcel"
    if len(whole) == 1 or len(fitting) == 1:
        number, lines = (whole or fitting)[0]
        if shipment.tracking or _can_have_left(draft.view, order, number):
            refusal = draft.run(
                ShipParcel, parcel=number, tracking=shipment.tracking, carrier=shipment.carrier, lines=lines
            )
            if not refusal:
                mark_reported(draft, number, shipment.id, lacks_number=not shipment.tracking)
                return
        else:
            finding = "has no tracking number, and nobody has printed or scanned its parcel"
    skus = {line.id: line.sku for line in (*draft.last_read.lines, *draft.shop_lines)}
    goods = [f"{count} x {skus.get(line_id, 'an item')}" for line_id, count in shipment.units.items()]
    tracking = f"tracking number {shipment.tracking}" if shipment.tracking else ""
    details = "; ".join(filter(None, [", ".join(goods[:10]), tracking]))
    description = f"the shop has a shipment that {finding} ({details or 'no details'})"
    stored = as_stored(draft, order, shipment, order.updated_at, is_ours=is_ours)
    draft.conflict(description, is_shipped=True, shipment=stored)


def as_stored(
    draft: Draft, order: OrderSnapshot, shipment: Shipment, at: datetime, *, is_ours: bool = True
) -> ShopShipment:
    """Describe the shipment by the units that it names. Omit a tracking number or carrier that is invalid.

    Units beyond the unshipped ones are cancelled ones, because staff can refund shipped goods before the next read.
    If the order lacks some units, such as those of an unpaid edit, name none: after a confirmation, they would ship again.
    """
    draft = _with_pending_edit(draft)
    earlier = [each.shipment for each in departure_questions(draft.view).values() if each.shipment]
    in_earlier = draft.by_shop_line(tuple(units for each in earlier for units in each.units or ()))
    state = draft.view.order
    only_in_shop = Counter({line.id: line.quantity - line.refunded for line in order.lines}) - draft.kept()
    unshipped = draft.unshipped()
    cancelled = draft.by_shop_line(add_units(state.cancelled, state.cancelling_units))
    lines = Counter[int]()
    for line_id, quantity in shipment.units.items():
        remaining = unshipped.get(line_id, Counter()) - in_earlier.get(line_id, Counter())
        candidates = [*sorted(remaining.elements()), *cancelled.get(line_id, Counter()).elements()]
        if quantity > remaining.total() and only_in_shop[line_id]:
            lines.clear()
            break
        lines.update(candidates[:quantity])
    not_shipped = add_units(open_units(state, draft.view.handed_over()), state.cancelled)
    named = component_units(draft.view.placed.bundles, lines.items())
    return ShopShipment(
        id=shipment.id,
        at=at,
        tracking=shipment.tracking if _is_valid(draft, tracking=shipment.tracking) else "",
        carrier=shipment.carrier if _is_valid(draft, carrier=shipment.carrier) else "",
        units=common_units(not_shipped, named) if shipment.units else None,
        may_be_elsewhere=not is_ours,
    )


def _with_pending_edit(draft: Draft) -> Draft:
    """Return a draft with the lines that the order has once a worker has applied the shop's edit."""
    edit = draft.view.order.editing
    if not (edit and edit.by == draft.context.actor and is_possible(draft.view.order, edit, draft.view.handed_over())):
        return draft
    edited = copy(draft)
    edited.view = as_edited(draft.view, edit, draft.context.now)
    return edited


def _is_valid(draft: Draft, *, tracking: str = "", carrier: str = "") -> bool:
    try:
        ShipParcel(draft.order_id, tracking=tracking, carrier=carrier)
    except CommandRefused:
        return False
    return True


def _fitting_parcels(draft: Draft, shipment: Shipment) -> Iterator[tuple[int, Mapping[int, int] | None]]:
    """Yield each staff parcel that contains the shipment, with the shipped lines if they are not all of it."""
    for number, parcel in staff_parcels(draft.view).items():
        lines = draft.by_shop_line(parcel.units)
        units = draft.totals(parcel.units)
        is_part = shipment.units and not Counter(shipment.units) - units
        if Counter(shipment.units) == units or (not shipment.units and shipment.tracking == parcel.tracking):
            yield number, None
        elif is_part and all(len(lines[line_id]) == 1 for line_id in shipment.units):
            yield number, {min(lines[line_id]): count for line_id, count in shipment.units.items()}


def _follow_completion(draft: Draft, order: OrderSnapshot) -> None:
    """Ship the order's only parcel if it can have left. With several, `completed` may mean only the first."""
    for number, parcel in staff_parcels(draft.view).items():
        has_all_units = parcel.picking and draft.totals(parcel.units) == draft.to_ship()
        is_in_doubt = unreported_parcels(draft) or draft.view.order.holds
        if has_all_units and _can_have_left(draft.view, order, number) and not is_in_doubt:
            refusal = draft.run(ShipParcel, parcel=number)
            if not refusal:
                return
    if can_still_ship(draft.view):
        ask_whether_goods_left(draft)


def _can_have_left(view: OrderView, order: OrderSnapshot, number: int) -> bool:
    """Return whether the shop's completion ships the parcel without a tracking number and without a question.

    A plugin or a mistake can complete any order, so staff must have begun work on a delivery. They can hand over a
    pickup without any document.
    """
    parcel = view.fulfillments[number]
    is_collected = parcel.is_pickup() and (parcel.ready_for_pickup or not order.is_completed_at_checkout)
    return is_collected or has_work_begun(parcel)


def _check_reports(draft: Draft, order: OrderSnapshot) -> None:
    """Record a conflict for a change on either side since a parcel was reported, except a number that is to be sent."""
    shipments = {shipment.id: shipment for shipment in order.shipments}
    reports = [report for report in _latest_reports(draft.view).values() if report.shipment]
    for report in reports:
        tracking = _tracking(draft.view.fulfillments[report.parcel])
        if report.shipment not in shipments:
            draft.conflict(
                f"the shipment of parcel {report.parcel} was removed in the shop",
                once_per=f"shipment-removed:{report.parcel}",
            )
            continue
        shown = shipments[report.shipment].tracking
        is_shown = _is_same_number(shown, tracking)
        if tracking and is_shown and not (report.tracking and is_reported(draft.view, report.parcel)):
            mark_reported(draft, report.parcel, report.shipment)
        needs_staff = report.tracking or shown or _is_number_left_to_staff(draft.view, report.parcel)
        is_to_be_sent = _awaits_number(draft.view, report, shipments[report.shipment])
        if needs_staff and tracking != report.tracking and not (is_shown or is_to_be_sent):
            _leave_number_to_staff(draft, report.parcel)
        else:
            draft.agree(f"tracking-{report.parcel}")
