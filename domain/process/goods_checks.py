"""Find the open requests to check a parcel or the stock, and explain them to an operator."""

from collections.abc import Iterator
from typing import NamedTuple

from msgspec.structs import replace

from orderwright.domain.event_summary_formatting import format_units
from orderwright.domain.fulfillment import CheckCause, CheckRequested, Fulfillment
from orderwright.domain.id_encoding import shell_quote_id
from orderwright.domain.process.order_view import OrderView
from orderwright.domain.values import Units, add_units, common_units, subtract_units

CONTENT_CAUSES: tuple[CheckCause, ...] = ("shortage", "removal", "addition")
"""The checks that a report of the shipped units answers."""


class Check(NamedTuple):
    """An open check. `key` is its key on the needs-attention list."""

    key: str
    parcel: int
    request: CheckRequested


def open_checks(view: OrderView, number: int) -> Iterator[Check]:
    """Yield the parcel's checks that were neither answered nor dismissed.

    If a report shows that questioned units did not leave, a count may still have missed them while they were packed.
    Added units are in question only while the parcel is recorded to contain them.
    """
    parcel = view.fulfillments[number]
    sent = parcel.sent
    for index, request in enumerate(parcel.checks):
        key, remaining = f"check-{number}-{index + 1}", request
        if request.cause == "addition":
            contents = parcel.shipped_units() if parcel.has_left() or not parcel.stood_down else ()
            remaining = replace(
                request, units=common_units(request.units, () if index < parcel.confirmed else contents)
            )
        elif request.cause in CONTENT_CAUSES and index < parcel.confirmed:
            remaining = replace(request, cause="count", units=subtract_units(request.units, sent))
            sent = subtract_units(sent, request.units)
        if remaining.units and key not in view.process.dismissed:
            yield Check(key, number, remaining)


def questioned_units(view: OrderView, number: int, *causes: CheckCause) -> tuple[Units, ...]:
    """Return the units of the parcel's open checks with these causes."""
    checks = [check.request for check in open_checks(view, number) if check.request.cause in causes]
    return add_units((), [units for request in checks for units in request.units])


def left_with_unknown_contents(view: OrderView) -> list[int]:
    """Return the shipped parcels that may have contained units which a write-off had taken from them."""
    return [n for n, parcel in view.fulfillments.items() if parcel.has_left() and questioned_units(view, n, "shortage")]


def is_relevant(view: OrderView, check: Check) -> bool:
    """Return whether a person must act. A delay matters only while the order waits for the units."""
    lines = {units.line for units in check.request.units}
    return check.request.cause != "delay" or any(item.units.line in lines for item in view.order.backorders)


def explain(view: OrderView, check: Check) -> tuple[str, str, str]:  # noqa: C901, PLR0911, PLR0912 - one case per cause
    """Return the problem, the next step in words, and its CLI command."""
    number, units, parcel = check.parcel, format_units(check.request.units), view.fulfillments[check.parcel]
    order_id, warehouse = shell_quote_id(view.order_id), parcel.created.warehouse if parcel.created else ""
    dismiss = f"orderwright attention dismiss {order_id} {check.key} --reason ..."
    recount = "Count again, including packed parcels, and correct the stock. Then dismiss this item."
    match check.request.cause:
        case "shortage" | "removal" if parcel.has_left():
            return (
                f"Parcel {number} has shipped, and may have contained {units} that had been removed from it",
                "Report all units that it contained.",
                f"orderwright parcels shipped {order_id} --parcel {number} --line LINE:QUANTITY",
            )
        case "shortage":
            return _shortage(number, units, parcel), _SHORTAGE_ACTION, dismiss
        case "removal":
            problem = f"Parcel {number} may already be packed with {units}, which must no longer ship in it"
            return problem, _REMOVAL_ACTION, dismiss
        case "addition" if parcel.has_left():
            problem = f"Parcel {number} has shipped, and may have been packed before {units} was added to it"
            return problem, _SHIPPED_ADDITION_ACTION, dismiss
        case "addition":
            problem = f"Parcel {number} may already be packed without {units}, which an edit added to it"
            return problem, _ADDITION_ACTION, dismiss
        case "delay":
            problem = f"A write-off took {units} from this order, which now waits for stock"
            return problem, "Tell the customer about the delay, then dismiss this item.", dismiss
        case "count":
            problem = f"Any count at {warehouse} while parcel {number} was packed may have missed {units}"
            return problem, "If a write-off came from such a count, correct the stock. Then dismiss this item.", dismiss
        case "deduction":
            return (
                f"{units} left in parcel {number} unplanned, so the stock at {warehouse} may be wrong",
                recount,
                dismiss,
            )
        case "undeducted":
            write_offs = "; ".join(
                f"orderwright stock adjust {warehouse} {shell_quote_id(item.sku)} -{item.quantity} --reason ..."
                for item in check.request.units
            )
            return (
                f"{units} left in parcel {number}, but had no unallocated stock at {warehouse} to be deducted from",
                f"If the recorded stock still includes these units, write them off ({write_offs}). {_UNDEDUCTED_END}",
                dismiss,
            )


_SHORTAGE_ACTION = (
    "Look for the parcel. If it ships with these units, report all units in it (orderwright parcels shipped --line), "
    "so that they do not ship again. Otherwise, add any units that you unpack to the stock and dismiss this item."
)
_REMOVAL_ACTION = (
    "Take the units out, and correct the stock if a count missed them. Then dismiss this item. If they have left, "
    "report all units in the parcel (orderwright parcels shipped --line)."
)
_ADDITION_ACTION = (
    "Put the units in, then dismiss this item. If the parcel has left without them, report the units that it contained "
    "(orderwright parcels shipped --line), so that the others ship separately."
)
_SHIPPED_ADDITION_ACTION = (
    "The units are recorded as shipped and are charged. If the parcel lacked them, send them (orderwright parcels "
    "reship --problem lost --line) or refund them (parcels refund), and correct the stock. Then dismiss this item."
)
_UNDEDUCTED_END = "Then dismiss this item. The stock report shows the units as a write-off, not as shipped."


def _shortage(number: int, units: str, parcel: Fulfillment) -> str:
    told = ". The customer was told that it is ready for pickup" if parcel.ready_for_pickup else ""
    return f"A write-off took {units} from parcel {number}, which may already be packed{told}"
