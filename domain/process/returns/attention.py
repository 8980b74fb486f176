"""The needs-attention items for lost parcels, open returns and cancelled replacements."""

from collections.abc import Iterator

from msgspec.structs import replace

from orderwright.domain.bundles import as_ordered
from orderwright.domain.event_summary_formatting import format_count, format_units
from orderwright.domain.outside_text import code_in_words
from orderwright.domain.process.core.attention_item import Action, ActionName, Condition, Item, Kind, dismiss_action
from orderwright.domain.process.core.order_view import OrderView
from orderwright.domain.process.payments.balance import balance, refunded_by_amount
from orderwright.domain.process.returns import compensation_advice, earlier_refunds, eligibility
from orderwright.domain.returns import ReturnStatus


def undelivered_items(view: OrderView) -> Iterator[Item]:
    """Yield lost and returned parcels until claims or refunds cover their goods, by line or by amount."""
    parcels = {
        n: parcel for n, parcel in sorted(view.fulfillments.items()) if parcel.undelivered and parcel.handed_over
    }
    if not parcels:
        return
    lines = {line.number: line for line in view.placed.lines}
    refunded_units = earlier_refunds.refunded_by_line(view)
    # Refunds that name no goods, and what external refunds and lost disputes took back. They cover the first parcels.
    money_back = refunded_by_amount(view) + balance(view).shortfall
    approved = {n: item.reserved() for n, item in view.returns.billed().items() if item.status is ReturnStatus.APPROVED}
    for number, parcel in parcels.items():
        claimable = eligibility.claimable_units(view, number)
        # Also count the units in approved returns, which can be waiting for goods that the customer never got.
        unresolved = eligibility.unclaimed_units(view, number) & sum(approved.values(), claimable)
        units = unresolved - refunded_units
        refunded_units -= unresolved
        value = sum(lines[line].amount * quantity // lines[line].quantity for line, quantity in units.items())
        is_refunded_by_amount = money_back and money_back >= value
        if not units or is_refunded_by_amount:
            money_back -= value
            continue
        if blocking := [n for n, reserved in approved.items() if reserved & (unresolved - claimable)]:
            advice = f"Return {blocking[-1]} includes its goods. Cancel that return, then return to this item."
            actions: tuple[Action, ...] = (Action(ActionName.CANCEL_RETURN, view.order_id, number=blocking[-1]),)
        else:
            advice, actions = compensation_advice.for_parcel(view, number, units)
        dismiss = dismiss_action(view, f"parcel-{number}")
        yield Item(
            kind=Kind.UNDELIVERED,
            key=f"parcel-{number}",
            tag=f"parcel {number} {parcel.undelivered}",
            problem=f"Parcel {number} was {parcel.undelivered} and is not refunded",
            action=advice,
            actions=actions if dismiss in actions else (*actions, dismiss),
            amount=view.money(value),
        )


def return_items(view: OrderView) -> Iterator[Item]:
    """Yield the returns that wait for an operator: for another label, for a decision, or for a settlement."""
    for number, item in view.returns.by_number.items():
        if item.label.error and item.outstanding():
            key = f"return-{number}-label-{item.label.calls}"
            start = "Send" if view.is_erased else "Fix the cause and order it again, or send"
            yield Item(
                kind=Kind.RETURN_LABEL,
                key=key,
                tag=f"return {number} has no label",
                problem=f"The carrier rejected the label for return {number} ({code_in_words(item.label.error)})",
                action=f"{start} the customer another label and dismiss this item.",
                actions=(Action(ActionName.BUY_RETURN_LABEL, view.order_id, number=number), dismiss_action(view, key)),
            )
        if item.status is ReturnStatus.REQUESTED:
            units = as_ordered(view.placed.bundles, item.opened.units)
            yield Item(
                kind=Kind.RETURN,
                key=f"return-{number}-requested",
                tag=f"return {number} requested",
                problem=f"Return {number} ({format_units(units)}) awaits a decision",
                action="Approve or reject it.",
                actions=(
                    Action(ActionName.APPROVE_RETURN, view.order_id, number=number),
                    Action(ActionName.REJECT_RETURN, view.order_id, number=number),
                ),
            )
        elif item.status is ReturnStatus.RECEIVED:
            arrived = f"{item.received().total()} of {format_count(item.reserved().total(), 'unit')}"
            advice, actions = compensation_advice.for_return(view, number)
            yield Item(
                kind=Kind.RETURN,
                key=f"return-{number}-received",
                tag=f"return {number} not settled",
                problem=f"Return {number} is not settled, and {arrived} arrived",
                action=advice,
                actions=actions,
            )


def cancelled_replacement_items(view: OrderView) -> Iterator[Item]:
    """Ask what the customer gets instead. After an erasure, `after_erasure` drops `resend`, which needs the address."""
    if owed := eligibility.cancelled_replacement_units(view):
        names = (ActionName.REFUND_REPLACEMENT, ActionName.RESEND_REPLACEMENT, ActionName.CLOSE_REPLACEMENT)
        refund, resend, close = (Action(name, view.order_id) for name in names)
        or_resend = "" if view.is_erased else " send another replacement,"
        yield Item(
            kind=Kind.RETURN,
            key="replacement-cancelled",
            tag="replacement cancelled",
            problem=f"The replacement was cancelled: {format_units(eligibility.units_of(view, owed))}",
            action=f"Refund the original payment,{or_resend} or record that nothing is owed.",
            actions=(refund, resend, close, replace(close, when=Condition.NOT_CAPTURED)),
        )
