"""Decide when to ask the carrier whether the label of an unshipped parcel was scanned or voided.

Only "voidable" labels are checked: those that staff can void at the shipping provider. Each check is a job of the
tracking step (`deliver`), and the job's ordinal says which check it is. If a check fails and goes to the dead-letter
queue, the order continues without that check.
"""

from orderwright.domain.process.core.jobs import Step
from orderwright.domain.process.core.order_view import OrderView
from orderwright.domain.process.core.ordinals import final_label_check_ordinal, label_poll_ordinal
from orderwright.domain.streams import order_stream


def poll_ordinals(view: OrderView, number: int) -> list[int]:
    """Return the ordinals of the jobs that poll the parcel's labels.

    Staff may have used a label before it was replaced or cancelled, so such labels are polled too. That is unnecessary
    with a warehouse service, which confirms that the parcel has not left.
    """
    parcel = view.fulfillments[number]
    if parcel.has_left():
        return []
    by_staff = parcel.created is not None and parcel.created.sender == "person"
    ordinals = []
    for index, label in enumerate(parcel.voidable_labels):
        ordinal = label_poll_ordinal(index)
        may_be_used = by_staff or parcel.uses_label(label)
        if may_be_used and not _is_finished(view, number, ordinal):
            ordinals.append(ordinal)
    return ordinals


def final_check_ordinal(view: OrderView, number: int) -> int | None:
    """Return the ordinal of the check that must finish before the parcel is cancelled or gets a new label, if any.

    The same check precedes the new allocation of units that a write-off took from a parcel that may be packed.
    The ordinal changes with every order event, so the result of the check is newer than the requested change.
    """
    parcel = view.fulfillments[number]
    if not parcel.voidable or parcel.open or parcel.has_left():
        return None
    if (parcel.picking or parcel.stood_down) and not awaits_reallocation(view, number):
        return None  # a pick is cancelled before the check, and a cancelled parcel has nothing left to stop
    ordinal = final_label_check_ordinal(view.versions[order_stream(view.order_id)])
    return None if _is_finished(view, number, ordinal) else ordinal


def awaits_reallocation(view: OrderView, number: int) -> bool:
    """Return whether a write-off took units from a parcel that may be packed, and a stock allocation is due."""
    checks = view.fulfillments[number].checks
    return view.order.planned_at is None and any(check.cause == "shortage" for check in checks)


def _is_finished(view: OrderView, number: int, ordinal: int) -> bool:
    key = (Step.DELIVER, number, ordinal)
    return key in view.process.done or key in view.process.failed
