"""Complete a return by refunding or replacing the goods, and ensure that no item is compensated twice.

Replacement orders are free. If a customer returns a replacement, the refund comes from the original order's payment.
"""

from collections import Counter
from collections.abc import Iterable
from datetime import datetime

from msgspec import Struct
from msgspec.structs import replace

from orderwright.domain import returns
from orderwright.domain.bundles import require_priced
from orderwright.domain.errors import CommandRefused
from orderwright.domain.event_summary_formatting import format_units
from orderwright.domain.payment import RefundReason
from orderwright.domain.personal import Note
from orderwright.domain.process.accounts.approved_refunds import Deduction
from orderwright.domain.process.core.context import Changes, after, on_process, on_returns
from orderwright.domain.process.core.events import EarlierRefundsDecided
from orderwright.domain.process.core.order_view import OrderView, extend
from orderwright.domain.process.payments import cash_on_delivery, earlier_refunds, lost_refunds, refunds
from orderwright.domain.process.payments.earlier_refunds import Question, refunded_at_provider
from orderwright.domain.process.payments.refund_limits import rounded_to_limit
from orderwright.domain.process.returns import order_charges, refund_coverage
from orderwright.domain.process.returns.eligibility import shipped_units, units_of
from orderwright.domain.process.returns.replacement import (
    Replacement,
    exchanged_for,
    paid_quantities,
    place_replacement,
)
from orderwright.domain.returns import EarlierRefunds, Resolution, ReturnCredited, ReturnSettled
from orderwright.domain.streams import returns_stream
from orderwright.domain.text import Text
from orderwright.domain.values import Units, by_line


class Terms(Struct, frozen=True, kw_only=True):
    """An operator's settlement. A refund is reduced by `fee` (in minor units), and can include the order's charges.

    `request_id` identifies a request that has an idempotency key, so that its repetition after a restore is recognized.
    """

    resolution: Resolution
    fee: int = 0
    shipping: bool = False
    order_fees: bool = False
    outside_gateway: bool = False
    earlier_refunds: EarlierRefunds | None = None  # without a choice, an earlier refund makes `settle` refuse
    replacement: Replacement | None = None
    request_id: str = ""
    by: str
    note: Note
    at: datetime


def settle(view: OrderView, paid: OrderView, number: int, terms: Terms) -> Changes:
    """Return the events of the settlement. They can belong to two orders, and must be appended atomically.

    `paid` is the order that the customer paid for. It is the same as `view`, unless `view` is a replacement order.
    """
    item = view.returns.require(number)
    quantities = item.to_settle()
    settled = ReturnSettled(
        number=number,
        resolution=terms.resolution,
        units=units_of(view, quantities),
        fee=terms.fee,
        by=terms.by,
        note=terms.note,
        at=terms.at,
    )
    changes = on_returns(view, returns.Settle(settled=settled))  # validates the request; empty if it is a repetition
    if not changes:
        return ()
    if terms.resolution is Resolution.NONE:
        return changes + cash_on_delivery.report_unpaid_replacement(view, paid, terms.at)
    refunds.require_known_payment(paid)
    question = _question(view, paid, number, terms.earlier_refunds)
    earlier_refunds.ask(paid, question, terms.earlier_refunds)
    covered = by_line(question.units if terms.earlier_refunds is EarlierRefunds.DEDUCT else ())
    settled = replace(settled, units=units_of(view, quantities - covered), already_refunded=units_of(view, covered))
    _require_uncompensated(view, quantities - covered)
    if terms.replacement:
        _require_replaceable(view, paid, settled, terms)
        settled = replace(settled, replacement_id=terms.replacement.view.order_id)
        compensation = place_replacement(view, paid, settled, terms.replacement)
        settled = replace(settled, exchanged_for=exchanged_for(view, terms.replacement, compensation))
    else:
        credit = _credit(view, paid, settled, terms)
        settled = replace(settled, refunded=credit.amount)
        compensation = _refund(paid, credit, _refund_reason(item), terms)
    if question and terms.earlier_refunds and not paid.process.shop.is_connector(terms.by):
        amount = paid.money(question.amount)
        decision = EarlierRefundsDecided(answer=terms.earlier_refunds, amount=amount, by=terms.by, note="", at=terms.at)
        compensation += on_process(paid, decision)
    changes = on_returns(view, returns.Settle(settled=settled))
    return changes + cash_on_delivery.report_unpaid_replacement(after(view, changes), paid, terms.at) + compensation


def could_deduct(view: OrderView, paid: OrderView, settled: ReturnSettled) -> bool:
    """Return whether there are earlier refunds that would have reduced this compensation."""
    if settled.resolution is Resolution.NONE or (settled.refunded and not settled.refunded.amount):
        return False
    question = _question(view, paid, settled.number, EarlierRefunds.DEDUCT)
    return bool(question.units or paid.placed.round_down(question.amount))


def refunded_before_restore(paid: OrderView, units: Iterable[Units], request_id: str) -> int:
    """Return what the same request refunded before a restore. It is deducted even if earlier refunds are ignored."""
    return lost_refunds.paid_before_restore(paid, _request_digest(units, request_id))


def _coverage_start(view: OrderView, number: int) -> datetime | None:
    claim = view.returns.by_number[number].claim
    return refund_coverage.start_for_claim(view, claim.parcel) if claim else None


def _question(view: OrderView, paid: OrderView, number: int, choice: EarlierRefunds | None) -> Question:
    """Return the refunded units, and the amount refunded without naming goods, that can be for this return's goods."""
    since = _coverage_start(view, number)
    units = refund_coverage.units_since(view, since) & view.returns.by_number[number].to_settle()
    amount = refund_coverage.amount_since(paid, since)
    if choice is EarlierRefunds.DEDUCT and not (units or amount):
        # The operator can only mean an older refund, for example because the shipment was reported late.
        amount = earlier_refunds.unitemized(paid)
    return Question(amount=amount, units=units_of(view, units), in_shop=earlier_refunds.refunded_in_shop(paid))


def _require_uncompensated(view: OrderView, quantities: Counter[int]) -> None:
    if view.returns.link:  # only returns can compensate the units of a replacement order, and they reserve them
        return
    uncompensated = shipped_units(view) - refunds.refunded_units(view) - view.returns.replaced(view.order_id)
    if excess := quantities - uncompensated:
        raise CommandRefused(
            Text(
                "some of these units are already refunded: ",
                format_units(units_of(view, excess)),
                ". Choose 'deduct' to exclude those units from this refund or replacement",
            ),
            field="earlier_refunds",
            code="earlier_refund",
        )


def _require_replaceable(view: OrderView, paid: OrderView, settled: ReturnSettled, terms: Terms) -> None:
    """Refuse a replacement of goods that are refunded, or from which an earlier refund is to be deducted."""
    amount = _question(view, paid, settled.number, terms.earlier_refunds).amount
    if not settled.units or refund_coverage.covers_all_goods(paid, _coverage_start(view, settled.number)):
        raise CommandRefused(
            "these goods are already refunded, so they cannot be replaced for free; the customer must place a "
            "new order to get them"
        )
    if amount and terms.earlier_refunds is EarlierRefunds.DEDUCT and not settled.already_refunded:
        raise CommandRefused(
            Text(
                "the earlier refund of ",
                view.money(amount),
                " cannot be deducted from a free replacement. If the earlier refund covered the same goods, "
                "choose a refund instead of a replacement. Otherwise, choose 'ignore' to send the replacement "
                "with no deduction",
            ),
            field="earlier_refunds",
        )


def _credit(view: OrderView, paid: OrderView, settled: ReturnSettled, terms: Terms) -> ReturnCredited:
    """Return the refund for the settled units: their price, less the fee, uncollected cash and earlier refunds."""
    placed = paid.placed
    units = units_of(paid, paid_quantities(view, paid, settled.units))
    if not paid.process.shop.is_connector(terms.by):  # a connected shop has stated the amount
        require_priced(placed.bundles, units, "replace it, or settle without a refund and then refund an amount")
    shipping = refunds.refundable_shipping(paid) if terms.shipping else 0
    order_fees = order_charges.not_refunded(paid).order_fees if terms.order_fees else 0
    if terms.order_fees and not order_fees:
        raise CommandRefused("the order has no fees, or they are already refunded", field="order_fees")
    if order_fees and not (units or shipping):
        raise CommandRefused("these goods are already refunded; refund the fees as an amount", field="order_fees")
    value = refunds.price(paid, units, shipping + order_fees)
    if terms.fee > value:
        raise CommandRefused(
            Text(
                "the fee must not exceed the refund of ",
                paid.money(value),
                ", because the fee is deducted from the refund",
            ),
            field="fee",
        )
    if terms.fee % placed.amount_step:
        raise CommandRefused(
            Text("the payment gateway accepts only multiples of ", paid.money(placed.amount_step)),
            field="fee",
        )
    due = max(0, value - terms.fee - cash_on_delivery.to_withhold(view, paid, settled))
    question = _question(view, paid, settled.number, terms.earlier_refunds)
    deducted = earlier_refunds.ask(paid, question, terms.earlier_refunds, due=due)
    if terms.earlier_refunds is EarlierRefunds.IGNORE:
        already_paid = refunded_before_restore(paid, units, terms.request_id)
        deduction = Deduction(external=min(due, already_paid, refunded_at_provider(paid)))
    else:  # a refund from before the shipment counts only as far as the rest of the payment cannot cover this one
        deduction = earlier_refunds.by_source(paid, max(deducted, due - refunds.refundable_amount(paid)))
    return ReturnCredited(
        order_id=view.order_id,
        number=settled.number,
        units=units,
        shipping=shipping,
        amount=paid.money(rounded_to_limit(paid, due - deduction.total)),
        deducted=deduction.own,
        deducted_external=deduction.external,
        fee=terms.fee,
        order_fees=order_fees,
        at=terms.at,
    )


def _refund(paid: OrderView, credit: ReturnCredited, reason: RefundReason, terms: Terms) -> Changes:
    """Record the credit on the order that was paid for, and approve its refund if anything is left to pay."""
    stream = returns_stream(paid.order_id)
    quantities = by_line(credit.units)
    changes: Changes = ((stream, (credit,)),)
    if not credit.amount.amount:
        return changes
    paid = extend(paid, stream, [credit])  # if a replacement is refunded, this makes the original units refundable
    if unpaid := quantities - refunds.refundable_units(paid):
        raise CommandRefused(
            Text(
                "no payment was captured for ",
                format_units(units_of(paid, unpaid)),
                ", so there is nothing to refund. If the capture is pending, try again later. If the amount was "
                "paid elsewhere or written off, settle without a refund",
            ),
            code="not_refundable",
        )
    limit = refunds.refundable_amount(paid)
    if credit.amount.amount > limit:
        raise CommandRefused(
            Text(
                "cannot refund ",
                credit.amount,
                ", because only ",
                paid.money(limit),
                " of the payment is left to refund. Reduce this refund: either choose 'deduct' to subtract the "
                "order's earlier refunds, or enter the excess amount as a fee",
            ),
            code="not_refundable",
        )
    request = refunds.RefundRequest(
        lines=list(quantities.items()),
        shipping=terms.shipping,
        outside_gateway=terms.outside_gateway,
        request_digest=_request_digest(credit.units, terms.request_id),
        reason=reason,
        by=terms.by,
        note="",
        at=terms.at,
    )
    return changes + refunds.approve_amount(paid, request, credit.amount.amount)


def _request_digest(units: Iterable[Units], request_id: str) -> str:
    return lost_refunds.digest_of(request_id, sorted(by_line(units).items()))


def _refund_reason(item: returns.Return) -> RefundReason:
    return RefundReason(item.claim.problem or RefundReason.NOT_SENT) if item.claim else RefundReason.RETURNED
