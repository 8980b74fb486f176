"""What a packer must correct in or on a box whose parcel has changed. A "step" is one short, whole sentence."""

from orderwright.domain.event_summary_formatting import format_units
from orderwright.domain.process.core.check_requests import questioned_units
from orderwright.domain.process.core.order_view import OrderView
from orderwright.domain.process.shipping import printouts
from orderwright.domain.process.shipping.goods_checks import replaced_parcels, units_with_old_text
from orderwright.domain.text import Text, join
from orderwright.domain.values import Units, subtract_units


def correction_steps(view: OrderView, number: int) -> list[str]:
    """Return the checklist of a parcel that needs correction, whether it can then ship or must be unpacked."""
    parcel = view.fulfillments[number]
    if parcel.has_left():
        return []
    if printouts.reason_to_pull(view, number):
        contents = parcel.packed or parcel.units or subtract_units(parcel.last_units, parcel.last_lost)
        put_back = [Text("Put back ", format_units(contents, view.placed.lines), ".")] if contents else []
        return [*put_back, *printouts.discard_steps(parcel)]

    surplus, lacking = _wrong_units(view, number)
    steps: list[str] = []
    if surplus:
        steps.append(Text("Take out ", format_units(surplus, view.placed.lines), "."))
    if lacking:
        steps.append(Text("Put in ", format_units(lacking, view.placed.lines), "."))
    is_label_listed = any(item.document != "slip" for item in printouts.old_printouts(view, number))
    may_have_old_label = parcel.labels > 1 if steps else parcel.needs_repacking() and not parcel.stood_down
    if may_have_old_label and not is_label_listed:
        steps.append("Use only the newest label.")
    steps += text_steps(view, number)
    steps += reprint_steps(view, number)
    for other in replaced_parcels(view, number):
        cancelled = view.fulfillments[other]
        steps.append(
            Text(
                f"Unpack the cancelled parcel {other}, and put back ",
                format_units(cancelled.last_units, view.placed.lines),
                ".",
            )
        )
        steps += printouts.discard_steps(cancelled, owner=f"parcel {other}'s")
    return steps


def correction_cause(view: OrderView, number: int) -> str:
    """Return one sentence that says why a parcel that may ship needs correction."""
    changes = sorted(printouts.changes_after_printing(view, number))
    if causes := [change for change in changes if change != "label"] or changes:
        return f"The {' and the '.join(causes)} changed after printing."
    return "The text has changed." if text_steps(view, number) else "The order has changed."


def text_steps(view: OrderView, number: int) -> list[str]:
    """Return the steps for the texts that changed after staff could have prepared the parcel."""
    parcel = view.fulfillments[number]
    if parcel.has_left() or parcel.stood_down:
        return []
    steps: list[str] = []
    if units := units_with_old_text(view, number):
        steps.append(Text("Check ", format_units(units, view.placed.lines), " against the new text."))
    if questioned_units(view, number, "note"):
        steps.append("Read the note and the gift message again.")
    return steps


def reprint_steps(view: OrderView, number: int) -> list[str]:
    """Return the steps that replace the parcel's outdated documents."""
    parcel = view.fulfillments[number]
    old = set() if parcel.stood_down else {item.document for item in printouts.old_printouts(view, number)}
    steps = []
    if "label" in old and printouts.is_label_current(view, number):
        steps.append(f"Replace the label with the new one, {parcel.tracking}.")
        if parcel.paper_forms:
            steps.append("Replace the customs forms.")
    elif "label" in old:
        steps.append("Replace the label.")
    if "slip" in old:
        steps.append("Replace the packing slip.")
    if "address" in old:
        steps.append("Cancel the old label in the carrier's portal.")
        if printouts.needs_new_export(view, number):
            steps.append("Export the address again, and buy a new label.")
        else:
            steps.append("Use only the label from the newest export.")
    return steps


def change_to_check(view: OrderView, number: int) -> str:
    """Say in one clause what to correct in a box that staff may have packed before its parcel changed, if anything."""
    parcel = view.fulfillments[number]
    if parcel.has_left() or parcel.stood_down:
        return ""
    surplus, lacking = _wrong_units(view, number)
    steps = [
        Text(f"{verb} ", format_units(units, view.placed.lines))
        for verb, units in (("take out", surplus), ("put in", lacking))
        if units
    ]
    needs_newest_label = bool(steps) and parcel.labels > 1
    if not steps and parcel.needs_repacking():
        steps.append(Text("replace its label"))
    if text_steps(view, number):
        steps.append(Text("check it against the new text"))
    return Text(join(" and ", steps), ", and use only its newest label") if needs_newest_label else join(" and ", steps)


def _wrong_units(view: OrderView, number: int) -> tuple[tuple[Units, ...], tuple[Units, ...]]:
    """Return the units that the box may contain wrongly, and those that it may lack."""
    parcel = view.fulfillments[number]
    if parcel.has_left() or parcel.stood_down:
        return (), ()
    if parcel.needs_repacking():
        return subtract_units(parcel.packed, parcel.units), subtract_units(parcel.units, parcel.packed)
    return questioned_units(view, number, "shortage", "removal"), questioned_units(view, number, "addition")
