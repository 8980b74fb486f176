"""Find the open requests to check a parcel or the stock, and explain them to an operator.

Staff may pack a parcel before an order change or a write-off alters its contents. A "check" then asks a person about
the "questioned" units. `CheckRequested` describes each cause. `shortage`, `removal` and `addition` concern the contents
of the box, and the last two are planned "changes". The "packer" is the person who next packs the parcel.
"""

from collections.abc import Iterator, Sequence
from datetime import datetime
from typing import NamedTuple

from msgspec.structs import replace

from orderwright.domain.event_summary_formatting import format_units
from orderwright.domain.fulfillment import CheckRequested, Fulfillment
from orderwright.domain.fulfillment.state import has_work_begun
from orderwright.domain.order.cancellation import open_units
from orderwright.domain.process.core.attention_item import Action, ActionName, Condition
from orderwright.domain.process.core.check_requests import (
    CHANGE_CAUSES,
    CONTENT_CAUSES,
    TEXT_CAUSES,
    check_key,
    open_requests,
    questioned_units,
    total_units,
)
from orderwright.domain.process.core.order_view import OrderView
from orderwright.domain.process.shipping.printouts import describe_printouts, discard_steps, is_on_paper
from orderwright.domain.process.shipping.surplus import unbilled_surplus, units_without_skus
from orderwright.domain.stock import StockEvent
from orderwright.domain.stock.counts import has_doubtful_write_off
from orderwright.domain.streams import stock_stream
from orderwright.domain.text import Text, join
from orderwright.domain.values import Units, add_units, by_line, by_sku, common_units, subtract_units


class Check(NamedTuple):
    """An open check. `key` is its key on the needs-attention list.

    One check can stand for several removals and additions. `request` then has all removed units, or else all added ones.
    """

    key: str
    parcel: int
    request: CheckRequested


def open_checks(view: OrderView, number: int) -> Iterator[Check]:
    """Yield the checks to list for a parcel. One look into the box answers all its removals and additions.

    If the parcel needs repacking, `explain_repacking` replaces the checks of its contents.
    """
    parcel = view.fulfillments[number]
    changes: dict[int, CheckRequested] = {}
    last_text_check = None
    for ordinal, request in open_requests(view, number):
        if request.cause in CONTENT_CAUSES and parcel.needs_repacking():
            continue
        if request.cause in CHANGE_CAUSES and not parcel.has_left():
            changes[ordinal] = request
        elif request.cause in TEXT_CAUSES:
            last_text_check = Check(check_key(number, ordinal), number, request)
        else:
            yield Check(check_key(number, ordinal), number, request)
    if last_text_check and parcel.has_left():  # until then, the packer answers it
        yield last_text_check
    if not changes:
        return
    key = check_key(number, min(changes), max(changes))
    latest = changes[max(changes)]
    if removed := total_units(changes.values(), "removal"):
        yield Check(key, number, replace(latest, cause="removal", units=removed))
    else:
        yield Check(key, number, replace(latest, cause="addition", units=total_units(changes.values(), "addition")))


def is_packed(view: OrderView, number: int) -> bool:
    """Return whether the parcel's box is known to contain exactly its current contents."""
    parcel = view.fulfillments[number]
    return bool(parcel.packed) and not (parcel.needs_repacking() or questioned_units(view, number, *CONTENT_CAUSES))


def units_with_old_text(view: OrderView, number: int) -> tuple[Units, ...]:
    """Return the units that may be packed with an old text. A line counts once, however often its text has changed."""
    requests = [request for _, request in open_requests(view, number) if request.cause == "text"]
    return tuple({units.line: units for request in requests for units in request.units}.values())


def shipping_notice(view: OrderView, number: int) -> str:
    """Return a warning if a shipment that was just reported differs from the records, or an empty string."""
    parcel = view.fulfillments[number]
    notices: list[str] = []
    left_behind = subtract_units(added_units(parcel), parcel.shipped_units())
    if lacking := charged_but_lacking(view, number):
        notices.append(
            Text(f"parcel {number} lacked ", format_units(lacking), ", which you must reship or refund as lost")
        )
    elif lacking := common_units(left_behind, open_units(view.order, view.handed_over())):
        notices.append(Text(f"parcel {number} lacked ", format_units(lacking), ", which the order must still ship"))
    if parcel.packed and by_line(parcel.packed) != by_line(parcel.shipped_units()):
        notices.append(Text(f"parcel {number} was last packed with other units: ", format_units(parcel.packed)))
    elif parcel.has_old_label():
        notices.append(f"the label or address of parcel {number} was replaced after it was packed")
    if questioned_units(view, number, "label"):
        notices.append(f"parcel {number} changed after it was printed, so it may carry an old label")
    if questioned_units(view, number, *TEXT_CAUSES):
        notices.append(f"a text changed after parcel {number} could have been packed, so it may have the old one")
    for other, cancelled in view.fulfillments.items():
        if cancelled.stood_down and is_on_paper(cancelled):
            notices.append(f"parcel {other} was cancelled after it was printed, so check that its box has not left")
    steps = view.process.custom_steps
    for step in steps.planned:
        is_finished = steps.run(step.name, number).status in {"done", "skipped", "cancelled"}
        if step.before == "dispatch" and not is_finished:
            notices.append(f"parcel {number} left before the step {step.name} was done")
    if view.order.holds:
        notices.append("the order is on hold")
    return join("; ", notices)


def packing_notice(view: OrderView, units: Sequence[Units]) -> str:
    """Name the packed or printed parcels that a change to these units can affect. Without units, name all of them."""
    notices = []
    for number, parcel in view.fulfillments.items():
        is_affected = not units or common_units(parcel.units, units)
        if parcel.has_left() or parcel.stood_down or not is_affected:
            continue
        if parcel.packed:
            notices.append(f"parcel {number} is already packed, so staff must unpack it if it changes")
        if is_on_paper(parcel):
            notices.append(printing_notice(parcel, number))
    return "; ".join(notices)


def printing_notice(parcel: Fulfillment, number: int) -> str:
    """Warn the user who changes or stops a printed parcel."""
    return (
        f"parcel {number} is already printed ({describe_printouts(parcel)}); the pick list will warn the packer, but "
        "ask the warehouse whether the box has left"
    )


def left_with_unknown_contents(view: OrderView) -> list[int]:
    """Return the shipped parcels that may have contained units which a write-off had taken from them."""
    return [n for n, parcel in view.fulfillments.items() if parcel.has_left() and questioned_units(view, n, "shortage")]


def is_relevant(view: OrderView, check: Check) -> bool:
    """Return whether to list the check. A delay matters only while the order waits for the units."""
    if awaits_packer(view, check) or _ended_with_order(view, check.request):
        return False
    lines = {units.line for units in check.request.units}
    return check.request.cause != "delay" or any(item.units.line in lines for item in view.order.backorders)


def _ended_with_order(view: OrderView, request: CheckRequested) -> bool:
    """Return whether a change needs no check, because the whole order was cancelled and the stock is not in doubt."""
    has_shipped = any(parcel.warehouse() and parcel.has_left() for parcel in view.fulfillments.values())
    is_cancelled = not (has_shipped or view.has_unshipped_goods())  # a label's scan would still reveal a shipment
    return is_cancelled and view.order.is_stock_checked and request.cause in CHANGE_CAUSES


def awaits_packer(view: OrderView, check: Check) -> bool:
    """Return whether the packer can still answer a planned change of the contents, so that nobody else has to.

    The packer of the order's next parcel answers for a cancelled one. That is too late once a parcel has left without
    the answer, nothing is left to ship, or the order has no parcel until stock arrives.
    """
    parcel = view.fulfillments[check.parcel]
    if check.request.cause not in CHANGE_CAUSES or parcel.has_left():
        return False
    if not parcel.stood_down:
        return True
    parcels = [other for other in view.fulfillments.values() if other.warehouse()]
    has_shipped = any(other.has_left() for other in parcels)
    awaits_stock = view.order.short_since is not None and all(other.stood_down for other in parcels)
    return view.has_unshipped_goods() and not (has_shipped or awaits_stock)


def replaced_parcels(view: OrderView, number: int) -> list[int]:
    """Return the cancelled parcels that the packer of this one answers for.

    A parcel that is recorded as packed, or that lost units to a write-off, has an item of its own. A printed one is
    always included, because its documents name the same order.
    """
    warehouse = view.fulfillments[number].warehouse()
    numbers = []
    for other, parcel in view.fulfillments.items():
        is_cancelled_here = parcel.stood_down and not parcel.has_left() and parcel.warehouse() == warehouse
        has_own_item = parcel.packed or questioned_units(view, other, "shortage")
        is_questioned = not has_own_item and questioned_units(view, other, "removal")
        if is_cancelled_here and (is_questioned or is_on_paper(parcel)):
            numbers.append(other)
    return numbers


def may_have_box(view: OrderView, number: int) -> bool:
    """Return whether staff may have packed a cancelled parcel, and have not answered for all of its units since."""
    parcel = view.fulfillments[number]
    if parcel.was_moved:
        return has_work_begun(parcel)
    not_asked = subtract_units(parcel.removed, total_units(parcel.checks, "removal"))
    is_unanswered = bool(parcel.packed or not_asked or questioned_units(view, number, "removal"))
    return is_on_paper(parcel) or (parcel.may_be_packed() and is_unanswered)


def unbilled_key(view: OrderView, number: int) -> str:
    """Return the key of the item for a parcel's unpaid goods. It changes when staff report more of them."""
    parcel = view.fulfillments[number]
    first_sent = add_units((), parcel.sent_report.units) if parcel.sent_report else ()
    if parcel.sent == first_sent:
        return f"unbilled-{number}"
    return f"unbilled-{number}-{by_line(parcel.sent).total()}"


def added_units(parcel: Fulfillment) -> tuple[Units, ...]:
    """Return all units that were added to the parcel when it may already have been packed."""
    return total_units(parcel.checks, "addition")


def charged_but_lacking(view: OrderView, number: int) -> tuple[Units, ...]:
    """Return the charged units that a report of the contents omitted, until they are reshipped or refunded.

    A report answers all earlier checks, so a later addition is one that the report itself requested. Dismissing that
    check does not compensate the customer, so its units still count.
    """
    parcel = view.fulfillments[number]
    if not parcel.confirmed:  # no report has answered a check
        return ()
    omitted = total_units(parcel.checks[parcel.confirmed :], "addition")  # the checks since the report
    return _claimable(view, number, omitted)


def explain(view: OrderView, check: Check) -> tuple[str, str, tuple[Action, ...]]:  # noqa: C901, PLR0911, PLR0912, PLR0915 - one case per cause
    """Return the problem, the next step in words, and its actions."""
    number = check.parcel
    parcel = view.fulfillments[number]
    warehouse = parcel.warehouse()
    units = format_units(check.request.units)
    dismiss = Action(ActionName.DISMISS, view.order_id, item=check.key)
    report = Action(ActionName.REPORT_SHIPPED, view.order_id, parcel=number)
    report_if_left = replace(report, when=Condition.PARCEL_LEFT)
    counts = _stock_actions(ActionName.COUNT_STOCK, warehouse, check.request.units)
    match check.request.cause:
        case "shortage" | "removal" if parcel.has_left():
            return (
                Text(f"Parcel {number} has shipped, and may have contained ", units, " that had been removed from it"),
                "Report all units that it contained.",
                (report, dismiss),
            )
        case "shortage":
            told = ". The customer was told that it is ready for pickup" if parcel.ready_for_pickup else ""
            problem = Text("A write-off took ", units, f" from parcel {number}, which may already be packed{told}")
            return problem, _SHORTAGE_ACTION, (dismiss, report_if_left, *counts)
        case "removal":
            problem = Text(f"Parcel {number} may already be packed with ", units, ", which must no longer ship in it")
            return problem, _REMOVAL_ACTION, (dismiss, report_if_left, *counts)
        case "addition":  # until the parcel has left, it awaits the packer
            problem = Text(f"Parcel {number} has shipped, and may have been packed before ", units, " was added to it")
            if _awaits_charge(view, check):
                return problem, _UNPAID_ADDITION_ACTION, (Action(ActionName.SHOW_ORDER, view.order_id), dismiss)
            claims = _claims(view, check)
            remedy = "refund" if view.is_erased else "reship or refund"
            counts = recounts(warehouse, check.request.units)
            if charged_but_lacking(view, number):
                problem = Text(f"Parcel {number} has shipped without ", units, ", for which the customer is charged")
                certain_claims = [replace(claim, when=None) for claim in claims]
                advice = _LACKING_ACTION.format(remedy=remedy.capitalize())
                return problem, advice, (*certain_claims, dismiss, *counts)
            return problem, _SHIPPED_ADDITION_ACTION.format(remedy=remedy), (dismiss, *claims, *counts)
        case "label":
            problem = Text(f"Parcel {number} has shipped, and may carry a label from before the order changed")
            return problem, _LABEL_ACTION, (dismiss, Action(ActionName.SHOW_ORDER, view.order_id))
        case "text" | "note":
            old = units_with_old_text(view, number)
            text = Text("text for ", format_units(old)) if old else "note or gift message"
            problem = Text(f"Parcel {number} has shipped, and may have been packed with the old ", text)
            return problem, _TEXT_ACTION, (dismiss, Action(ActionName.SHOW_ORDER, view.order_id))
        case "delay":
            problem = Text("A write-off took ", units, " from this order, which now waits for stock")
            return problem, "Tell the customer about the delay, then dismiss this item.", (dismiss,)
        case "count" if any(asked.cause == "removal" and asked.at == check.request.at for asked in parcel.checks):
            # `open_requests` has turned an answered removal into this check, and kept its time.
            problem = Text(
                f"A count at {warehouse} may have missed ", units, f" before that was taken out of parcel {number}"
            )
            return problem, "If the stock is too low, count it again. Then dismiss this item.", (dismiss, *counts)
        case "count":
            problem = Text(
                "A write-off removed ", units, f" at {warehouse} while parcel {number} or others may have been packed"
            )
            return problem, _COUNT_ACTION, (dismiss, *counts)
        case "deduction":
            problem = Text(units, f" left in parcel {number} unplanned, so the stock at {warehouse} may be wrong")
            return problem, _DEDUCTION_ACTION, (dismiss, *counts)
        case "undeducted":
            problem = Text(
                units, f" left in parcel {number}, but had no unallocated stock at {warehouse} to be deducted from"
            )
            write_offs = _stock_actions(ActionName.WRITE_OFF_STOCK, warehouse, check.request.units)
            return problem, _UNDEDUCTED_ACTION, (dismiss, *write_offs, *counts)


def recounts(warehouse: str, units: Sequence[Units]) -> list[Action]:
    """Return one action per SKU that counts its stock, but leaves the needs-attention item open."""
    return [replace(action, then_dismiss=False) for action in _stock_actions(ActionName.COUNT_STOCK, warehouse, units)]


def _stock_actions(name: ActionName, warehouse: str, units: Sequence[Units]) -> list[Action]:
    """Return one action per SKU. All of them apply, each if its SKU's stock is wrong."""
    action = Action(name, warehouse=warehouse, when=Condition.STOCK_IS_WRONG, then_dismiss=True)
    return [replace(action, sku=sku, quantity=quantity) for sku, quantity in by_sku(units).items()]


def _awaits_charge(view: OrderView, check: Check) -> bool:
    """Return whether another item asks what to do about the units. Only charged units can be claimed."""
    is_unpaid = common_units(check.request.units, unbilled_surplus(view).get(check.parcel, ()))
    return bool(is_unpaid) and unbilled_key(view, check.parcel) not in view.process.dismissed


def _claimable(view: OrderView, number: int, units: Sequence[Units]) -> tuple[Units, ...]:
    """Return those of the added units that are charged and in no claim."""
    claimed = units_without_skus(view.returns.claimed(number))
    parcel = view.fulfillments[number]
    charged = common_units(added_units(parcel), parcel.units) if parcel.handed_over else ()
    return common_units(units, subtract_units(charged, claimed))


def _claims(view: OrderView, check: Check) -> list[Action]:
    """Return the ways to compensate for added units that a shipped parcel may have lacked, unless that is done."""
    units = _claimable(view, check.parcel, check.request.units)
    if not units:
        return []
    reship = Action(
        ActionName.RESHIP_PARCEL,
        view.order_id,
        parcel=check.parcel,
        units=units,
        reason="lost",
        when=Condition.PARCEL_LACKED_UNITS,
        then_dismiss=True,
    )
    return [reship, replace(reship, name=ActionName.REFUND_PARCEL)]


def explain_repacking(view: OrderView, number: int) -> tuple[str, str, tuple[Action, ...]]:
    """Like `explain`, for a parcel that changed or was cancelled after it was recorded as packed."""
    parcel = view.fulfillments[number]
    actions = _box_actions(view, number)
    if parcel.stood_down:
        problem = Text(f"Parcel {number} is packed with ", format_units(parcel.packed), ", but was cancelled")
        unpack = "Unpack it, put the units back, and record that on the Pack page."
        return problem, " ".join([unpack, *discard_steps(parcel), _IF_IT_LEFT]), actions
    steps = []
    if surplus := subtract_units(parcel.packed, parcel.units):
        steps.append(Text("take out ", format_units(surplus)))
    if lacking := subtract_units(parcel.units, parcel.packed):
        steps.append(Text("put in ", format_units(lacking)))
    problem = Text(f"Parcel {number} changed after it was packed: ", join(" and ", steps) or "replace its label")
    return problem, f"Unpack it, or correct the box and scan its items on the Pack page. {_REPACK_END}", actions


def explain_pulling(view: OrderView, number: int, reason: str) -> tuple[str, str, tuple[Action, ...]]:
    """Like `explain`, for a printed parcel that must not ship for this reason."""
    discard = " ".join(discard_steps(view.fulfillments[number]))
    problem = f"Parcel {number} is printed, but must not ship: {reason}"
    advice = f"Unpack it, and put back any picked units. {discard} {_IF_IT_LEFT}"
    return problem, advice, _box_actions(view, number)


def _box_actions(view: OrderView, number: int) -> tuple[Action, ...]:
    """Offer no dismissal, because stock counts and the pick list would keep relying on the outdated record."""
    return (
        Action(ActionName.UNPACK_PARCEL, view.order_id, parcel=number),
        Action(ActionName.REPORT_SHIPPED, view.order_id, parcel=number, when=Condition.PARCEL_LEFT),
    )


_IF_IT_LEFT = "If it has left, report all units in it."
_REPACK_END = f"Use only its current label. {_IF_IT_LEFT}"
_TEXT_ACTION = "Ask the packer. If the goods are wrong, exchange them with a return. Then dismiss this item."
_LABEL_ACTION = (
    "Ask the packer which label is on the box. If its address or amount to collect is wrong, ask the carrier to "
    "redirect or return the parcel, and correct the tracking number. Then dismiss this item."
)
_COUNT_ACTION = (
    "If the write-off came from a count that missed packed parcels, add back their units. Then dismiss this item."
)
_SHORTAGE_ACTION = (
    "Look for the parcel. If it ships with these units, report all units in it, so that they do not ship again. "
    "Otherwise, add any units that you unpack to the stock and dismiss this item."
)
_REMOVAL_ACTION = (
    "Take the units out, and correct the stock if a count missed them. Then dismiss this item. If they have "
    "left, report all units in the parcel."
)
_SHIPPED_ADDITION_ACTION = (
    "The units are recorded as shipped. If the parcel lacked them, {remedy} as lost those that are charged, "
    "and correct the stock. Then dismiss this item."
)
_LACKING_ACTION = "{remedy} the units as lost, and correct the stock. Then dismiss this item."
_UNPAID_ADDITION_ACTION = "The units are unpaid. First resolve the parcel's unpaid goods, then return to this item."
_DEDUCTION_ACTION = "Count again, including packed parcels, and correct the stock. Then dismiss this item."
_UNDEDUCTED_ACTION = (
    "If the recorded stock still includes these units, write them off; if only some, count it. Then dismiss this item. "
    "The stock report shows the units as a write-off, not as shipped."
)


def removal_times(view: OrderView) -> dict[str, datetime]:
    """Return the stock streams whose bookings `missed_by_counts` needs, each with the time of its first removal."""
    times: dict[str, datetime] = {}
    for number in view.fulfillments:
        for stream, _, at in _removals(view, number):
            times[stream] = min(at, times.get(stream, at))
    return times


def missed_by_counts(view: OrderView, number: int, bookings: Sequence[tuple[str, int, StockEvent]]) -> list[Units]:
    """Return the removed units that may have been written off because they were still in the parcel's box."""
    missed = []
    for stream, units, at in _removals(view, number):
        if has_doubtful_write_off([booking for name, _, booking in bookings if name == stream], at):
            missed.append(units)
    return missed


def _removals(view: OrderView, number: int) -> list[tuple[str, Units, datetime]]:
    """Return (stock stream, units, time) for the removed units that may be in a box that is not recorded as packed."""
    parcel = view.fulfillments[number]
    removals = []
    for _, request in open_requests(view, number):
        if request.cause == "removal" and not (parcel.packed or _ended_with_order(view, request)):
            removals += [(stock_stream(parcel.warehouse(), units.sku), units, request.at) for units in request.units]
    return removals
