"""Warn a user who changes a packed or printed parcel, or who reports a shipment that differs from the records."""

from collections.abc import Sequence

from orderwright.domain.event_summary_formatting import format_units
from orderwright.domain.fulfillment import Fulfillment
from orderwright.domain.order.cancellation import open_units
from orderwright.domain.process.core.check_requests import (
    TEXT_CAUSES,
    questioned_units,
)
from orderwright.domain.process.core.order_view import OrderView
from orderwright.domain.process.shipping.goods_checks import added_units, charged_but_lacking
from orderwright.domain.process.shipping.printouts import describe_printouts, is_on_paper
from orderwright.domain.text import Text, join
from orderwright.domain.values import Units, by_line, common_units, subtract_units


def shipping_notice(view: OrderView, number: int) -> str:
    """Return a warning if a shipment that was just reported differs from the records, or an empty string."""
    parcel = view.fulfillments[number]
    notices: list[str] = []
    left_behind = subtract_units(added_units(parcel), parcel.shipped_units())
    lacking = tuple(units for part in view.same_box(number) for units in charged_but_lacking(view, part))
    if lacking:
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
    steps = view.process.custom_steps
    for step in steps.planned:
        is_finished = steps.run(step.name, number).status in {"done", "skipped", "cancelled"}
        if step.before == "dispatch" and not is_finished:
            notices.append(f"parcel {number} left before the step {step.name} was done")
    if view.order.holds:
        notices.append("the order is on hold")
    return join("; ", notices)


def cancelled_boxes_notice(view: OrderView) -> str:
    """Name the order's cancelled parcels whose boxes staff could still send, or return an empty string."""
    return "; ".join(
        f"parcel {number} was cancelled after it was printed, so check that its box has not left"
        for number, parcel in view.fulfillments.items()
        if parcel.stood_down and is_on_paper(parcel)
    )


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
