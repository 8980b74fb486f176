"""Find out what became of a return's refund, by dividing the accounts of `balance.py` among the approved refunds."""

from collections import Counter

from msgspec.structs import asdict

from orderwright.domain.payment import Refund, failed_refunds
from orderwright.domain.process.accounts.approved_refunds import ApprovedRefund, approved_refunds, refunds_by_number
from orderwright.domain.process.accounts.balance import outside_account
from orderwright.domain.process.core.order_view import OrderView
from orderwright.domain.public_model import PublicStruct


class RefundOutcome(PublicStruct, frozen=True, kw_only=True):
    """The current state of an approved refund. The amounts are in minor units and add up to the approved amount."""

    failed: int = 0
    """What the payment provider refused or could not deliver. The shop still owes it."""
    owed: int = 0
    """What a worker, staff or a connected shop has yet to pay."""
    refunded: int = 0
    """What has gone back to the customer, including a refund that the provider has accepted and is still paying."""
    credited: int = 0
    """What lowered the amount due, such as an open invoice, so that no money goes back."""
    kept: int = 0
    """What the shop kept instead of repaying it."""
    deducted: int = 0
    """What staff later set off against an earlier refund."""
    withdrawn: int = 0

    def parts(self) -> dict[str, int]:
        """Return the amounts that are not 0 by name, starting with those that are still to be paid."""
        return {name: amount for name, amount in asdict(self).items() if amount}


def refund_outcome(view: OrderView, number: int) -> RefundOutcome | None:
    """Return the outcome for a return, or None if it has no refund. A replacement's view needs its `originals`."""
    settled = view.returns.require(number).settlement
    if not (settled and settled.refunded):
        return None
    paid = view.paid_order()
    for refund in refunds_by_number(paid).values():
        if refund.credit and (refund.credit.order_id, refund.credit.number) == (view.order_id, number):
            parts = outside_parts(paid, refund)
            if refund.gateway:
                parts += _gateway_parts(paid, refund.number, refund.gateway)
            lapsed = settled.refunded.amount - refund.amount
            deducted = min(
                lapsed, sum(each.deducted + each.deducted_external for each in refund.decisions if each.item)
            )
            return RefundOutcome(**parts, deducted=deducted, withdrawn=lapsed - deducted)
    return RefundOutcome(owed=settled.refunded.amount)  # it is 0, or a past state ends before the refund's event


def outside_parts(view: OrderView, wanted: ApprovedRefund) -> Counter[str]:
    """Give each of the account's amounts to the oldest refunds. A repayment pays only the refunds before it."""
    account = outside_account(view)
    repayments = [event for event in view.process.repayments if event.debt == "outside"]
    repaid = account.returned  # a connector also settles debts without paying them
    refunds = approved_refunds(view)
    amounts = [("credited", account.credited, refunds)]
    for event in repayments:
        amount = event.amount.amount if event.is_kept else min(repaid, event.amount.amount)
        repaid -= 0 if event.is_kept else amount
        earlier = [refund for refund in refunds if refund.at <= event.at]
        amounts.append(("kept" if event.is_kept else "refunded", amount, earlier))
    amounts.append(("owed", account.owed_to_customer + account.also_owed_if_paid, refunds))

    parts = Counter[str]()
    unassigned = {refund.number: refund.outside for refund in refunds}
    for name, amount, candidates in amounts:
        left = amount
        for refund in candidates:
            share = min(left, unassigned[refund.number])
            unassigned[refund.number] -= share
            left -= share
            if refund.number == wanted.number:
                parts[name] += share
    parts["credited"] += wanted.outside - parts.total()  # the customer never paid this part
    return parts


def _gateway_parts(view: OrderView, number: int, refund: Refund) -> Counter[str]:
    """Count a failed refund as paid as far as a refund at the provider or a lost dispute has covered it."""
    payment = view.payment
    covered = max(0, payment.replaced_refunds(refund.currency())[number] - refund.amount_in("elsewhere"))
    unsent = max(0, refund.amount_in("owed", "refused", "bounced") - covered)
    owed = min(unsent, refund.amount_in("owed"))
    failed = unsent - owed + failed_refunds.owed_again(payment, refund.currency())[number]
    return Counter(failed=failed, owed=owed, refunded=refund.amount() - failed - owed)
