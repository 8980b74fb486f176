"""Match Orderwright's failed refunds with the money that reached the customer in their place.

If a refund fails, staff may repeat it at the provider, or the customer may win a dispute. Such a "payout" covers the
failed shares that were open at its time, oldest refund first, and the customer must not get that money again. Each
function returns minor units by refund number. The order's balance adds them up.
"""

from collections import Counter
from collections.abc import Collection, Iterable

from msgspec import Struct
from msgspec.structs import replace

from orderwright.domain.payment.state import ExternalRefund, Payment
from orderwright.domain.values import Money

FAILED = frozenset({"refused", "bounced"})
FAILED_OR_SETTLED = FAILED | {"elsewhere"}
"""A payout also covers a share that staff have settled, because they settle a share when they see its payout."""


class _Payout(Struct, frozen=True):
    amount: Money
    shares: Collection[tuple[int, str]]  # the refund number and the capture of each share that it can cover


def covered(payment: Payment, currency: str) -> Counter[int]:
    """Return what refunds at the provider and lost disputes have paid of each failed refund."""
    failed = payment.failed_external_refunds()
    payouts = [_payout(payment, refund) for key, refund in payment.external_refunds.items() if key not in failed]
    lost = [item for item in payment.disputes.values() if item.lost and not item.refund]  # else its refund counts
    payouts += [_Payout(dispute.amount, dispute.unsettled) for dispute in lost]
    return _match(payment, currency, payouts, FAILED_OR_SETTLED)


def covered_by_disputes(payment: Payment, currency: str) -> Counter[int]:
    """Return the part of `covered` that lost disputes paid."""
    return covered(payment, currency) - covered(replace(payment, disputes={}), currency)


def failed_payouts(payment: Payment, currency: str) -> Counter[int]:
    """Return the part of `failed_again` that belongs to shares that staff have not settled."""
    payouts = [_payout(payment, refund) for refund in payment.failed_external_refunds().values()]
    return _match(payment, currency, payouts, FAILED)


def failed_again(payment: Payment, currency: str) -> Counter[int]:
    """Return what staff tried to pay of each failed refund with a refund at the provider, which failed too."""
    total = failed_payouts(payment, currency)
    for number, refund in payment.refunds.items():
        for before, after in refund.settlements:  # the difference belongs to the share that staff settled
            total[number] += failed_payouts(before, currency)[number] - failed_payouts(after, currency)[number]
    return total


def uncovered_since_settlement(payment: Payment, currency: str) -> Counter[int]:
    """Return what was `covered` when staff settled a refund, and is unpaid again because its payout was reversed."""
    then = Counter({number: covered(state, currency)[number] for number, state in _at_settlement(payment).items()})
    return then - covered(payment, currency)


def uncovered_by_appeals(payment: Payment, currency: str) -> Counter[int]:
    """Return what lost disputes had paid when staff settled a refund, and an appeal has taken back since."""
    states = _at_settlement(payment)
    if not states:
        return Counter()
    then = Counter({number: covered_by_disputes(state, currency)[number] for number, state in states.items()})
    return then - covered_by_disputes(payment, currency)


def refunded_total(payment: Payment, currency: str) -> int:
    """Return all paid and settled refunds. One that staff settled because of a refund at the provider counts once."""
    at_provider = covered(replace(payment, disputes={}), currency)
    total = payment.refunded_externally(currency)
    for number, refund in payment.refunds.items():
        if refund.currency() == currency:
            total += refund.amount_in("refunded") + max(0, refund.amount_in("elsewhere") - at_provider[number])
    return total


def _at_settlement(payment: Payment) -> dict[int, Payment]:
    """Return the payment's state after the latest settlement of each refund."""
    return {number: refund.settlements[-1].after for number, refund in payment.refunds.items() if refund.settlements}


def _payout(payment: Payment, refund: ExternalRefund) -> _Payout:
    shares = {(number, capture) for number, capture, _ in payment.shares() if number in refund.unsent}
    return _Payout(refund.amount, shares)


def _match(payment: Payment, currency: str, payouts: Iterable[_Payout], states: Collection[str]) -> Counter[int]:
    """Spread the payouts over the shares that are in one of these states."""
    unpaid = {
        (number, capture): share.amount.amount
        for number, capture, share in payment.shares()
        if share.state in states and share.amount.currency == currency
    }
    matched = Counter[int]()
    for payout in payouts:
        left = payout.amount.amount if payout.amount.currency == currency else 0
        for (number, capture), amount in unpaid.items():
            if (number, capture) in payout.shares:
                part = min(left, amount)
                unpaid[number, capture] -= part
                matched[number] += part
                left -= part
    return matched
