"""The amounts and write-offs that a review lists, from the order before and after a command's dry run.

What a worker does later, such as a refund at the gateway, is in the command's `Effect` instead.
"""

from orderwright.application.pipeline.commands.command import Transition
from orderwright.domain.event_summary_formatting import format_units
from orderwright.domain.process import OrderView
from orderwright.domain.process.accounts.balance import balance
from orderwright.domain.process.payments.money_owed import total_owed
from orderwright.domain.returns import ReturnReceived
from orderwright.domain.text import Text


def outcome_rows(change: Transition) -> list[tuple[str, str]]:
    """Return a label and a text for each total that the command changes, and for the returned units it writes off."""
    money = change.after.money
    before = _totals(change.before)
    rows: list[tuple[str, str]] = [
        (label, Text("from ", money(before[label]), " to ", money(amount)))
        for label, amount in _totals(change.after).items()
        if amount != before[label]
    ]
    if units := [item for receipt in change.find(ReturnReceived) for item in receipt.written_off]:
        rows.append(("Goods written off", format_units(units, change.after.placed.lines)))
    return rows


def _totals(view: OrderView) -> dict[str, int]:
    money = balance(view)
    kept_rest = sum(repayment.amount.amount for repayment in view.process.repayments if repayment.is_kept)
    return {
        "Paid by the customer": money.paid,
        "Still to pay": money.due,
        "Written off": money.written_off,
        "Repaid to the customer": money.repaid,
        "Kept by the shop": view.process.kept_excess + kept_rest,
        "Owed to the customer": total_owed(view),
    }
