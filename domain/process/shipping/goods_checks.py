"""Decide which checks of a parcel or of the stock a person must answer, and explain each one.

Staff can pack a parcel without recording it. If the order or the stock then changes, the records may differ from the
goods. The rule that makes the change stores a `CheckRequested`, with a cause and the "questioned" units.

| Cause | What happened | Question | Effect before the parcel leaves | Effect afterwards |
|---|---|---|---|---|
| `shortage` | A write-off took units | Are they in the box? | Item: find the box | Item: report the contents |
| `removal` | Units were cancelled or moved | Are they in the box? | Ask the packer | Item: report the contents |
| `addition` | Units were added or restocked | Does the box lack them? | Ask the packer | Item: reship or refund |
| `text` | A personalization changed | Is the old one in the box? | Ask the packer | Item: exchange wrong goods |
| `note` | The note or gift message changed | Is the old one in the box? | Ask the packer | Item: exchange wrong goods |
| `label` | It left with outdated printouts | Which label is on it? | Does not occur | Item: redirect the parcel |
| `delay` | A write-off took units before packing | Does the customer know? | Item: tell the customer | The same |
| `count` | A count may have missed packed units | Is the stock too low? | Item: correct the stock | The same |
| `deduction` | Units left without an allocation | Were they deducted twice? | Item: count the stock | The same |
| `undeducted` | Units left, but no stock was free | Is the stock too high? | Item: write them off | The same |

An "item" is an entry of the needs-attention list, shown here with its advice. The "packer" is whoever next packs or
ships the parcel; `corrections.py` has the packer's instructions. Four rules complete the table:

1. If a parcel changes after staff recorded it as packed, the contents of its box are known. One item that says how to
   repack it replaces the first three rows (`explain_repacking`).
2. The packer of the order's next parcel answers for a cancelled parcel. If no packer can, the `removal` becomes an item
   (`awaits_packer`), unless the whole order was cancelled and the stock is not in doubt.
3. A `delay` is an item only while the order waits for the units.
4. An answered `shortage` or `removal` can become a `count`. `check_requests.open_requests` decides that, and when a
   check ends. The report that answers a `removal` dismisses that `count` if nothing was written off.

For example, a customer cancels one of two cups while parcel 1 is being picked, which stores a `removal` of one cup. If
the packer confirms that the cup is not in the box, the check ends. If the parcel leaves without that answer, an item
asks staff to report what it contained.

The needs-attention list calls `open_checks`, `is_relevant` and `explain`, in that order.
"""

from collections.abc import Iterator, Mapping, Sequence
from datetime import datetime
from typing import NamedTuple

from msgspec.structs import replace

from orderwright.domain.event_summary_formatting import format_units
from orderwright.domain.fulfillment import CheckRequested, Fulfillment
from orderwright.domain.fulfillment.state import has_work_begun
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
from orderwright.domain.process.core.context import Changes, Context, on_process
from orderwright.domain.process.core.events import AttentionDismissed
from orderwright.domain.process.core.order_view import OrderView
from orderwright.domain.process.shipping.printouts import discard_steps, is_on_paper
from orderwright.domain.process.shipping.surplus import UnitsByParcel, unbilled_surplus, units_without_skus
from orderwright.domain.stock import Corrections, StockEvent
from orderwright.domain.streams import stock_stream
from orderwright.domain.text import Text, join
from orderwright.domain.values import Units, add_units, by_line, by_sku, common_units, subtract_units

_Explanation = tuple[str, str, tuple[Action, ...]]
"""An item's problem, its advice, and the actions that carry out the advice."""
_IF_IT_LEFT = "If it has left, report all units in it."


class Check(NamedTuple):
    """An open check. `key` is its key on the needs-attention list.

    One check can stand for several removals and additions. `request` then has all removed units, or else all added ones.
    """

    key: str
    parcel: int
    request: CheckRequested


# Which checks are open, and who answers them


def open_checks(view: OrderView, number: int) -> Iterator[Check]:
    """Yield a parcel's open checks. Requests that one look into the box answers become one check."""
    parcel = view.fulfillments[number]
    changes: dict[int, CheckRequested] = {}
    last_text_check = None
    for ordinal, request in open_requests(view, number):
        if request.cause in CONTENT_CAUSES and parcel.needs_repacking():
            continue  # rule 1
        check = Check(check_key(number, ordinal), number, request)
        if request.cause in CHANGE_CAUSES and not parcel.has_left():
            changes[ordinal] = request
        elif request.cause in TEXT_CAUSES:
            last_text_check = check
        else:
            yield check
    if last_text_check and parcel.has_left():  # until then, the packer answers it
        yield last_text_check
    if changes:
        yield _merge_changes(number, changes)


def _merge_changes(number: int, changes: Mapping[int, CheckRequested]) -> Check:
    """Return one check for a parcel's removals and additions. The keys of `changes` are their ordinals."""
    key = check_key(number, min(changes), max(changes))
    latest = changes[max(changes)]
    if removed := total_units(changes.values(), "removal"):
        return Check(key, number, replace(latest, cause="removal", units=removed))
    added = total_units(changes.values(), "addition")
    return Check(key, number, replace(latest, cause="addition", units=added))


def is_relevant(view: OrderView, check: Check) -> bool:
    """Return whether an open check is an item of the needs-attention list."""
    if check.request.cause in CHANGE_CAUSES:  # rule 2
        return not (awaits_packer(view, check) or _is_cancelled_with_checked_stock(view))
    if check.request.cause == "delay":  # rule 3
        lines = {units.line for units in check.request.units}
        return any(backorder.units.line in lines for backorder in view.order.backorders)
    return True


def awaits_packer(view: OrderView, check: Check) -> bool:
    """Return whether the packer can still answer a removal or an addition, so that nobody else has to.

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


def _is_cancelled_with_checked_stock(view: OrderView) -> bool:
    """Return whether the whole order was cancelled and the stock is not in doubt."""
    has_shipped = any(parcel.warehouse() and parcel.has_left() for parcel in view.fulfillments.values())
    is_cancelled = not (has_shipped or view.has_unshipped_goods())  # a label's scan would still reveal a shipment
    return is_cancelled and view.order.is_stock_checked


# What each item says, in the order of the table


def explain(view: OrderView, check: Check) -> _Explanation:  # noqa: PLR0911 - the cases are the rows of the table
    """Return the problem, the advice and the actions of a check's item."""
    match check.request.cause:
        case "shortage" | "removal" if view.fulfillments[check.parcel].has_left():
            return _explain_unknown_contents(view, check)
        case "shortage":
            return _explain_shortage(view, check)
        case "removal":
            return _explain_removal(view, check)
        case "addition":
            return _explain_addition(view, check)
        case "text" | "note":
            return _explain_old_text(view, check)
        case "label":
            return _explain_old_label(view, check)
        case "delay":
            return _explain_delay(view, check)
        case "count":
            return _explain_count(view, check)
        case "deduction":
            return _explain_deduction(view, check)
        case "undeducted":
            return _explain_undeducted(view, check)


def _explain_unknown_contents(view: OrderView, check: Check) -> _Explanation:
    units = format_units(check.request.units)
    problem = Text(
        f"Parcel {check.parcel} has shipped, and may have contained ", units, " that had been removed from it"
    )
    report = Action(ActionName.REPORT_SHIPPED, view.order_id, parcel=check.parcel)
    return problem, "Report all units that it contained.", (report, _dismiss(view, check))


def _explain_shortage(view: OrderView, check: Check) -> _Explanation:
    units = format_units(check.request.units)
    is_ready = view.fulfillments[check.parcel].ready_for_pickup
    told = ". The customer was told that it is ready for pickup" if is_ready else ""
    problem = Text("A write-off took ", units, f" from parcel {check.parcel}, which may already be packed{told}")
    advice = (
        "Look for the parcel. If it ships with these units, report all units in it, so that they do not ship again. "
        "Otherwise, add any units that you unpack to the stock and dismiss this item."
    )
    return problem, advice, (_dismiss(view, check), _report_if_left(view, check.parcel), *_counts(view, check))


def _explain_removal(view: OrderView, check: Check) -> _Explanation:
    units = format_units(check.request.units)
    problem = Text(f"Parcel {check.parcel} may already be packed with ", units, ", which must no longer ship in it")
    advice = (
        "Take the units out, and correct the stock if a count missed them. Then dismiss this item. If they have "
        "left, report all units in the parcel."
    )
    return problem, advice, (_dismiss(view, check), _report_if_left(view, check.parcel), *_counts(view, check))


def _explain_addition(view: OrderView, check: Check) -> _Explanation:
    """Explain units that were added to a parcel that has left. They are unpaid, known to be missing, or in doubt."""
    units = format_units(check.request.units)
    dismiss = _dismiss(view, check)
    doubt = Text(f"Parcel {check.parcel} has shipped, and may have been packed before ", units, " was added to it")
    if _awaits_charge(view, check):
        advice = "The units are unpaid. First resolve the parcel's unpaid goods, then return to this item."
        return doubt, advice, (Action(ActionName.SHOW_ORDER, view.order_id), dismiss)

    claims = _claims(view, check)
    remedy = "refund" if view.is_erased else "reship or refund"
    counts = recounts(view.fulfillments[check.parcel].warehouse(), check.request.units)
    if any(charged_but_lacking(view, number) for number in view.same_box(check.parcel)):
        problem = Text(f"Parcel {check.parcel} has shipped without ", units, ", for which the customer is charged")
        advice = f"{remedy.capitalize()} the units as lost, and correct the stock. Then dismiss this item."
        unconditional_claims = [replace(claim, when=None) for claim in claims]
        return problem, advice, (*unconditional_claims, dismiss, *counts)

    advice = (
        f"The units are recorded as shipped. If the parcel lacked them, {remedy} as lost those that are charged, "
        "and correct the stock. Then dismiss this item."
    )
    return doubt, advice, (dismiss, *claims, *counts)


def _explain_old_text(view: OrderView, check: Check) -> _Explanation:
    personalized = units_with_old_text(view, check.parcel)
    text = Text("text for ", format_units(personalized)) if personalized else "note or gift message"
    problem = Text(f"Parcel {check.parcel} has shipped, and may have been packed with the old ", text)
    advice = "Ask the packer. If the goods are wrong, exchange them with a return. Then dismiss this item."
    return problem, advice, (_dismiss(view, check), Action(ActionName.SHOW_ORDER, view.order_id))


def _explain_old_label(view: OrderView, check: Check) -> _Explanation:
    problem = Text(f"Parcel {check.parcel} has shipped, and may carry a label from before the order changed")
    advice = (
        "Ask the packer which label is on the box. If its address or amount to collect is wrong, ask the carrier to "
        "redirect or return the parcel, and correct the tracking number. Then dismiss this item."
    )
    return problem, advice, (_dismiss(view, check), Action(ActionName.SHOW_ORDER, view.order_id))


def _explain_delay(view: OrderView, check: Check) -> _Explanation:
    units = format_units(check.request.units)
    problem = Text("A write-off took ", units, " from this order, which now waits for stock")
    return problem, "Tell the customer about the delay, then dismiss this item.", (_dismiss(view, check),)


def _explain_count(view: OrderView, check: Check) -> _Explanation:
    number = check.parcel
    units = format_units(check.request.units)
    warehouse = view.fulfillments[number].warehouse()
    if _began_with_removal(view, check):
        problem = Text(
            f"A count at {warehouse} may have missed ", units, f" before that was taken out of parcel {number}"
        )
        advice = "If the stock is too low, count it again. Then dismiss this item."
    else:
        problem = Text(
            "A write-off removed ", units, f" at {warehouse} while parcel {number} or others may have been packed"
        )
        advice = (
            "If the write-off came from a count that missed packed parcels, add back their units. "
            "Then dismiss this item."
        )
    return problem, advice, (_dismiss(view, check), *_counts(view, check))


def _began_with_removal(view: OrderView, check: Check) -> bool:
    """Return whether a `count` check dates from a removal. This selects only the item's wording.

    `open_requests` turns an answered removal into a `count` (rule 4). It keeps the time, which identifies the removal.
    """
    requests = view.fulfillments[check.parcel].checks
    return any(request.cause == "removal" and request.at == check.request.at for request in requests)


def _explain_deduction(view: OrderView, check: Check) -> _Explanation:
    units = format_units(check.request.units)
    warehouse = view.fulfillments[check.parcel].warehouse()
    problem = Text(units, f" left in parcel {check.parcel} unplanned, so the stock at {warehouse} may be wrong")
    advice = "Count again, including packed parcels, and correct the stock. Then dismiss this item."
    return problem, advice, (_dismiss(view, check), *_counts(view, check))


def _explain_undeducted(view: OrderView, check: Check) -> _Explanation:
    units = format_units(check.request.units)
    warehouse = view.fulfillments[check.parcel].warehouse()
    problem = Text(
        units, f" left in parcel {check.parcel}, but had no unallocated stock at {warehouse} to be deducted from"
    )
    advice = (
        "If the recorded stock still includes these units, write them off; if only some, count it. "
        "Then dismiss this item. The stock report shows the units as a write-off, not as shipped."
    )
    write_offs = _stock_actions(ActionName.WRITE_OFF_STOCK, warehouse, check.request.units)
    return problem, advice, (_dismiss(view, check), *write_offs, *_counts(view, check))


def explain_repacking(view: OrderView, number: int) -> _Explanation:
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
    repack = "Unpack it, or correct the box and scan its items on the Pack page. Use only its current label."
    return problem, f"{repack} {_IF_IT_LEFT}", actions


def explain_pulling(view: OrderView, number: int, reason: str) -> _Explanation:
    """Like `explain`, for a printed parcel that must not ship for this reason."""
    discard = " ".join(discard_steps(view.fulfillments[number]))
    problem = f"Parcel {number} is printed, but must not ship: {reason}"
    advice = f"Unpack it, and put back any picked units. {discard} {_IF_IT_LEFT}"
    return problem, advice, _box_actions(view, number)


# The actions that items offer


def _dismiss(view: OrderView, check: Check) -> Action:
    return Action(ActionName.DISMISS, view.order_id, item=check.key)


def _report_if_left(view: OrderView, number: int) -> Action:
    return Action(ActionName.REPORT_SHIPPED, view.order_id, parcel=number, when=Condition.PARCEL_LEFT)


def _counts(view: OrderView, check: Check) -> list[Action]:
    """Return one action per questioned SKU that counts its stock, and then dismisses the item."""
    return _stock_actions(ActionName.COUNT_STOCK, view.fulfillments[check.parcel].warehouse(), check.request.units)


def recounts(warehouse: str, units: Sequence[Units]) -> list[Action]:
    """Return one action per SKU that counts its stock, but leaves the needs-attention item open."""
    return [replace(action, then_dismiss=False) for action in _stock_actions(ActionName.COUNT_STOCK, warehouse, units)]


def _stock_actions(name: ActionName, warehouse: str, units: Sequence[Units]) -> list[Action]:
    """Return one action per SKU. All of them apply, each if its SKU's stock is wrong."""
    action = Action(name, warehouse=warehouse, when=Condition.STOCK_IS_WRONG, then_dismiss=True)
    return [replace(action, sku=sku, quantity=quantity) for sku, quantity in by_sku(units).items()]


def _box_actions(view: OrderView, number: int) -> tuple[Action, ...]:
    """Offer no dismissal, because stock counts and the pick list would keep relying on the outdated record."""
    return Action(ActionName.UNPACK_PARCEL, view.order_id, parcel=number), _report_if_left(view, number)


def _claims(view: OrderView, check: Check) -> list[Action]:
    """Return the ways to compensate for added units that a shipped parcel may have lacked, unless that is done."""
    claimable = _claimable(view, check.parcel, check.request.units)
    if not claimable:
        return []
    number = min(claimable)  # a claim names one parcel, so the item offers the next one afterward
    reship = Action(
        ActionName.RESHIP_PARCEL,
        view.order_id,
        parcel=number,
        units=claimable[number],
        reason="lost",
        when=Condition.PARCEL_LACKED_UNITS,
        then_dismiss=len(claimable) == 1,
    )
    return [reship, replace(reship, name=ActionName.REFUND_PARCEL)]


# What a box may contain


def is_packed(view: OrderView, number: int) -> bool:
    """Return whether the parcel's box is known to contain exactly its current contents."""
    parcel = view.fulfillments[number]
    return bool(parcel.packed) and not (parcel.needs_repacking() or questioned_units(view, number, *CONTENT_CAUSES))


def units_with_old_text(view: OrderView, number: int) -> tuple[Units, ...]:
    """Return the units that may be packed with an old text. A line counts once, however often its text has changed."""
    requests = [request for _, request in open_requests(view, number) if request.cause == "text"]
    return tuple({units.line: units for request in requests for units in request.units}.values())


def left_with_unknown_contents(view: OrderView) -> list[int]:
    """Return the shipped parcels that may have contained units which a write-off had taken from them."""
    return [n for n, parcel in view.fulfillments.items() if parcel.has_left() and questioned_units(view, n, "shortage")]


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


# Added units, and whether the customer is charged for them


def added_units(parcel: Fulfillment) -> tuple[Units, ...]:
    """Return all units that were added to the parcel when it may already have been packed."""
    return total_units(parcel.checks, "addition")


def charged_but_lacking(view: OrderView, number: int) -> tuple[Units, ...]:
    """Return the parcel's charged units that a report of its box omitted, until they are reshipped or refunded.

    A report answers all earlier checks, so a later addition is one that the report itself requested. Dismissing that
    check does not compensate the customer, so its units still count.
    """
    accepted = view.fulfillments[number].accepted
    source = accepted.source if accepted else number  # the parcel that has the checks of the box
    parcel = view.fulfillments[source]
    if not parcel.confirmed:  # no report has answered a check
        return ()
    omitted = total_units(parcel.checks[parcel.confirmed :], "addition")  # the checks since the report
    return _claimable(view, source, omitted).get(number, ())


def unbilled_key(view: OrderView, number: int) -> str:
    """Return the key of the item for a parcel's unpaid goods. It changes when staff report more of them."""
    parcel = view.fulfillments[number]
    first_sent = add_units((), parcel.sent_report.units) if parcel.sent_report else ()
    if parcel.sent == first_sent:
        return f"unbilled-{number}"
    return f"unbilled-{number}-{by_line(parcel.sent).total()}"


def _awaits_charge(view: OrderView, check: Check) -> bool:
    """Return whether another item asks what to do about the units. Only charged units can be claimed."""
    is_unpaid = common_units(check.request.units, unbilled_surplus(view).get(check.parcel, ()))
    return bool(is_unpaid) and unbilled_key(view, check.parcel) not in view.process.dismissed


def _claimable(view: OrderView, number: int, units: Sequence[Units]) -> UnitsByParcel:
    """Return those of the added units that are charged and in no claim, by the parcel in which they are charged.

    That is another parcel of the same box if the units were accepted as surplus after the box's first shipment.
    """
    box = [other for other in view.same_box(number) if view.fulfillments[other].handed_over]
    claimed = {other: units_without_skus(view.returns.claimed(other)) for other in box}
    added = subtract_units(added_units(view.fulfillments[number]), [item for other in box for item in claimed[other]])
    remaining = common_units(units, added)
    claimable = {}
    for other in box:
        unclaimed = subtract_units(view.fulfillments[other].units, claimed[other])
        if part := common_units(remaining, unclaimed):
            claimable[other] = part
            remaining = subtract_units(remaining, part)
    return claimable


# Removed units that a stock count may have missed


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
        corrections = Corrections.of(booking for name, _, booking in bookings if name == stream)
        if corrections.may_miss_packed_units(at):
            missed.append(units)
    return missed


def dismiss_needless_counts(view: OrderView, number: int, context: Context) -> Changes:
    """Dismiss the `count` checks of answered removals whose SKUs nobody has written off since the removal.

    For example, a customer cancels one of three cups, and staff report that two left. A count can have missed the third
    only if cups were written off meanwhile. The order's events do not show that, so the result must be stored.
    """
    parcel = view.fulfillments[number]
    dismissals = []
    for ordinal, request in open_requests(view, number):
        if request.cause == "count" and parcel.checks[ordinal - 1].cause == "removal":
            streams = {stock_stream(parcel.warehouse(), units.sku) for units in request.units}
            if not any(context.stock[name].corrections.may_miss_packed_units(request.at) for name in streams):
                key = check_key(number, ordinal)
                dismissals.append(AttentionDismissed(item=key, by="stock", note="", at=context.now))
    return on_process(view, *dismissals) if dismissals else ()


def _removals(view: OrderView, number: int) -> list[tuple[str, Units, datetime]]:
    """Return (stock stream, units, time) for the removed units that may be in a box that is not recorded as packed."""
    parcel = view.fulfillments[number]
    removals = []
    for _, request in open_requests(view, number):
        if request.cause == "removal" and not (parcel.packed or _is_cancelled_with_checked_stock(view)):
            removals += [(stock_stream(parcel.warehouse(), units.sku), units, request.at) for units in request.units]
    return removals
