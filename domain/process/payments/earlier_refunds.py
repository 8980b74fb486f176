"""Ask staff whether to deduct or ignore earlier refunds, wherever the same goods could be refunded twice.

A refund by amount, a refund at the provider or in a shop, and a lost dispute do not say which goods they were for. Only
a person knows. Each path describes that money in a `Question`, and `ask` turns the answer into a deduction.

| When the doubt arises | How staff are asked |
|---|---|
| Staff settle a return or a claim, or refund goods that the money can have covered | The command is refused until it has an answer |
| A refund at the provider becomes known while a refund is unsent | The refund waits, and `open_questions` lists it |
| The provider rejects that refund, or it is unpaid store credit | `open_questions` lists it |
| A refund by amount resembles the refund for cancelled goods | The later one waits, and `open_questions` lists it |
| The same happens outside the gateway | `open_questions` lists it while money is owed |
| A refund at the provider has reduced the refund for cancelled goods | `open_questions` lists the amount |

`EarlierRefundsDecided` records the answer. A waiting refund is a dead letter, so its retry also means "ignore". Amounts
are in minor units.
"""

from collections import Counter
from collections.abc import Collection, Iterator

from msgspec import Struct

from orderwright.domain.errors import CommandRefused
from orderwright.domain.event_summary_formatting import format_units
from orderwright.domain.payment import RefundReason
from orderwright.domain.process.accounts import capture_amounts as values
from orderwright.domain.process.accounts import payer
from orderwright.domain.process.accounts.approved_refunds import Deduction, approved_refunds, deductions, unpaid_outside
from orderwright.domain.process.accounts.balance import (
    balance,
    beyond_gateway,
    gateway_account,
    kept_debts,
    outside_account,
    reductions_by_amount,
    surplus_funds,
)
from orderwright.domain.process.accounts.parcel_cash import effective_credits
from orderwright.domain.process.core.events import ShopChange
from orderwright.domain.process.core.jobs import Step
from orderwright.domain.process.core.order_view import LocalJobKey, OrderView
from orderwright.domain.process.payments import similar_amounts
from orderwright.domain.process.payments.lost_refunds import reason_to_confirm
from orderwright.domain.process.payments.refund_limits import order_limit, refund_limit
from orderwright.domain.returns import EarlierRefunds
from orderwright.domain.streams import fulfillment_number
from orderwright.domain.text import Text, join
from orderwright.domain.values import Money, Units, by_line


class Question(Struct, frozen=True, kw_only=True):
    """What the customer already got back that may be for the same goods. It is false if there is nothing to ask."""

    amount: int = 0  # it names no goods
    units: tuple[Units, ...] = ()  # they were refunded outside a return
    for_cancelled: int = 0  # the refunds for cancelled goods, if the new refund resembles them
    in_shop: ShopChange | None = None  # it suggests a refund of an unknown amount

    def __bool__(self) -> bool:
        return bool(self.amount or self.units or self.for_cancelled or self.in_shop)

    def describe(self, view: OrderView) -> str:
        found = [format_units(self.units)] if self.units else []
        if self.amount:
            found.append(Text(view.money(self.amount)))
        if self.for_cancelled:
            found.append(Text(view.money(self.for_cancelled), " for cancelled goods"))
        if self.in_shop:
            found.append("an unknown amount in the shop, which cannot be deducted")
        if found and (kept := kept_debts(view, "outside")):
            return Text(join(" and ", found), ", although the shop has kept ", view.money(kept), " that it owed")
        return join(" and ", found)


class OpenQuestion(Struct, frozen=True, kw_only=True):
    """A question on the needs-attention list. The customer gets `due` if staff ignore the earlier refunds."""

    key: str
    question: Question
    due: int
    number: int = 0  # the refund that waits or was rejected at the gateway, if any
    outside_refund: int = 0  # the earlier refund, if a deduction makes it count for cancelled goods
    store_credit: int = 0  # the refund that staff chose to repay themselves, if a deduction lowers it
    limit: int | None = None  # what the shop still holds, if that can be less than `due`

    def payable(self, view: OrderView, answer: EarlierRefunds) -> int:
        """Return what the customer still gets after this answer."""
        rest = self.due - ask(view, self.question, answer, due=self.due)
        return rest if self.limit is None else min(rest, self.limit)


def ask(view: OrderView, question: Question, answer: EarlierRefunds | None, *, due: int = 0) -> int:
    """Return what the answer deducts from `due`. Raises `CommandRefused` if the question needs another answer."""
    if not question or answer is EarlierRefunds.IGNORE:
        return 0
    if question.in_shop and not (question.units or question.amount):
        raise CommandRefused(
            f"the order was {question.in_shop.label} in the shop, but the refunded amount is unknown. If the shop "
            "already refunded these goods, give no refund here. Otherwise, choose 'ignore' to refund or replace "
            "the goods in full",
            field="earlier_refunds",
            code="earlier_refund",
        )
    if answer is None:
        raise CommandRefused(
            Text(
                "the customer already got money back or was promised it (",
                question.describe(view),
                "). If the earlier refund covered the same goods, choose 'deduct' to subtract that refund from "
                "what the customer gets now. Otherwise, choose 'ignore' to refund or replace the goods in full",
            ),
            field="earlier_refunds",
            code="earlier_refund",
        )
    if question.for_cancelled:  # those goods are refunded at their exact price, so no difference is due
        return due
    return min(due, question.amount)


def by_source(view: OrderView, amount: int) -> Deduction:
    """Deduct up to `amount`, first from the money that went back at the provider."""
    external = view.placed.round_down(min(amount, refunded_at_provider(view)))
    own = view.placed.round_down(min(amount - external, refunded_by_amount(view)))
    return Deduction(own, external)


# --- the questions ---


def about_goods(view: OrderView) -> Question:
    """Return the question for a refund of order lines."""
    return Question(amount=unitemized(view), in_shop=refunded_in_shop(view))


def needs_answer(view: OrderView, lines: Collection[int], shipping: int) -> bool:
    """Return whether a refund of these lines and this shipping fee is refused without an answer."""
    question = about_goods(view)
    if similar_amounts.may_cover_shipping(view, question.amount, shipping):
        return True
    return bool(lines and question.in_shop) or similar_amounts.may_cover_a_unit(view, question.amount, lines)


def about_amount(view: OrderView, amount: int, reason: str) -> Question:
    """Return the question for a refund by amount, which arises only if it resembles that for cancelled goods."""
    if amount <= 0 or reason not in {RefundReason.NOT_SENT, RefundReason.GOODWILL}:
        return Question()
    refunds = _for_cancelled_goods(view)
    return Question(for_cancelled=sum(refunds) if similar_amounts.resembles_cancellation(view, amount, refunds) else 0)


def about_automatic_refund(view: OrderView, due: Money) -> Question:
    """Return the question for a worker's refund, which arises only if a refund by amount resembles it."""
    return Question(amount=similar_amounts.possibly_paid_by_staff(view, due))


def open_questions(view: OrderView) -> Iterator[OpenQuestion]:
    """Yield the questions that arose when no person was there to answer them."""
    for number in view.payment.refunds:
        if unpaid := about_waiting_refund(view, number) or about_rejected_refund(view, number):
            yield unpaid
    yield from _about_store_credit(view)
    if deducted := _about_cancellations(view):
        yield deducted
    if owed := about_money_owed(view):
        yield owed


def about_money_owed(view: OrderView) -> OpenQuestion | None:
    """Ask about a refund by amount that resembles the price of cancelled goods, if outside money is owed for them."""
    if not (view.order.cancelled and view.placed.settled):
        return None
    if not +values.units_not_cancelled(view):  # the customer gets everything back, whatever the answer
        return None
    account = outside_account(view)
    if account.transferred:  # the gateway pays for the cancelled goods, so `about_automatic_refund` asks
        return None
    answers = {each.item: each for each in view.process.refund_decisions if each.item.startswith("cancelled-")}
    deducted = sum(each.amount.amount for each in answers.values() if each.answer is EarlierRefunds.DEDUCT)
    limit = min(account.owed_to_customer, refunded_by_amount(view), sum(_for_cancelled_goods(view)) - deducted)
    is_asked_at_gateway = balance(view).to_refund or any(each.may_repeat for each in view.payment.refunds.values())
    for refund in approved_refunds(view):
        key = f"cancelled-{refund.number}"
        is_answered = key in answers or any(each.amount.amount for each in refund.decisions)
        amount = refund.outside if refund.is_outside_by_amount else 0
        if refund.gateway and refund.gateway.is_by_amount() and not is_asked_at_gateway:
            amount += min(refund.gateway.reduction(), beyond_gateway(view))
        amount = min(amount, limit)
        if amount <= 0 or is_answered or key in view.process.dismissed:
            continue
        if about_amount(view, refund.amount, refund.reason):
            question = Question(amount=amount)
            return OpenQuestion(key=key, question=question, due=account.owed_to_customer, outside_refund=refund.number)
    return None


def about_waiting_refund(view: OrderView, number: int) -> OpenQuestion | None:
    """Return the question for which a refund waits. A doubt about a restore comes first, and has its own item."""
    refund = view.payment.refunds[number]
    jobs = waiting_jobs(view, number)
    if not jobs or any(reason_to_confirm(view, job) for job in jobs) or refund.currency() != view.placed.total.currency:
        return None
    later = [each for each in view.payment.external_refunds.values() if number in each.unsent and not each.failed]
    at_provider = min(sum(each.amount.amount for each in later), refunded_at_provider(view))
    if refund.may_repeat and not refund.automatic:
        question = Question(amount=at_provider, for_cancelled=sum(_for_cancelled_goods(view)) or refund.may_repeat)
    else:
        question = Question(amount=at_provider + refund.may_repeat)
    due = refund.amount_in("owed", "refused", "bounced")
    if refund.automatic and refund.may_repeat and view.placed.settled:  # what the gateway cannot pay is owed outside
        gateway = gateway_account(view)
        due += max(0, surplus_funds(view, gateway, values.value_not_cancelled(view).amount) - max(0, gateway.held))
    return OpenQuestion(key=f"refund-{number}", question=question, due=due, number=number)


def about_rejected_refund(view: OrderView, number: int) -> OpenQuestion | None:
    """Ask about a refund at the provider that counts toward a rejected refund by staff.

    An answer can replace the refund. The same money would then count toward any other unpaid refund, and an appeal
    could not reopen the debt. So there is no question if the order has another unpaid refund or a lost dispute.
    """
    payment = view.payment
    unpaid = {(each, share.state) for each, _, share in payment.shares() if share.is_unsent()}
    if unpaid != {(number, "refused")} or payment.open or payment.taken_back() or payment.recovered_refunds:
        return None
    covered = payment.replaced_refunds(view.placed.total.currency)[number]
    is_answered = any(each.item and each.number == number for each in view.process.refund_decisions)
    refund = payment.refunds[number]
    if not covered or is_answered or refund.may_repeat or refund.automatic:
        return None
    due = refund.amount_in("refused")
    limit = max(0, due - covered) + order_limit(view).total
    return OpenQuestion(key=f"refund-{number}", question=Question(amount=covered), due=due, number=number, limit=limit)


def _about_store_credit(view: OrderView) -> Iterator[OpenQuestion]:
    """Ask about money that went back at the provider after staff approved a refund that they have yet to repay."""
    if not (view.process.outside_refunds and refunded_at_provider(view)):
        return
    unpaid = unpaid_outside(view)
    owed = outside_account(view).owed_to_customer
    at_provider = [each for each in view.payment.external_refunds.values() if not each.failed]
    for refund in approved_refunds(view):
        due = unpaid[refund.number]
        if not (refund.units or refund.shipping):  # the customer is owed what a later refund has deducted
            due = min(due, refunded_by_amount(view))
        if not (refund.outside_gateway and due and owed):
            continue
        total = sum(each.amount.amount for each in at_provider if each.at and each.at >= refund.at)
        total += view.payment.taken_back(view.placed.total.currency)
        key = f"credit-{refund.number}-{total}"
        answers = {each.item: each.amount.amount for each in refund.decisions if each.item}
        question = Question(amount=min(total - sum(answers.values()), refunded_at_provider(view)))
        if question.amount > 0 and key not in answers and key not in view.process.dismissed:
            yield OpenQuestion(key=key, question=question, due=due, store_credit=refund.number, limit=owed)


def waiting_jobs(view: OrderView, number: int) -> list[LocalJobKey]:
    shares = view.payment.refunds[number].shares
    jobs = [(Step.REFUND, fulfillment_number(parcel), share.ordinal) for parcel, share in shares.items()]
    return [job for job in jobs if awaits_decision(view, job)]


def is_repeated_at_provider(view: OrderView, number: int) -> bool:
    """Return whether a refund at the provider became known while this one was unsent, and may be for the same goods.

    An automatic refund is in doubt only if both together are too much. A refund by staff is in doubt whenever the
    provider would pay it, and stays so until staff decide. Otherwise, see `about_rejected_refund`.
    """
    payment = view.payment
    has_later_refund = any(
        number in refund.unsent and not refund.failed and reference not in payment.recovered_refunds
        for reference, refund in payment.external_refunds.items()
    )
    if not has_later_refund:
        return False
    gateway = gateway_account(view)
    if payment.refunds[number].automatic:
        return surplus_funds(view, gateway, values.value_not_cancelled(view).amount) < 0
    unstarted = {share.ordinal for share in payment.refunds[number].shares.values() if not share.tries}
    is_waiting = any(step is Step.REFUND and ordinal in unstarted for step, _, ordinal in view.process.failed)
    return is_waiting or gateway.held >= 0


def awaits_decision(view: OrderView, job: LocalJobKey) -> bool:
    """Return whether the job pays a refund that may repeat another, and staff have not decided yet."""
    step, _, ordinal = job
    if step is not Step.REFUND or job in view.process.recovery.confirmed:
        return False
    for number, _, share in view.payment.shares():
        if share.ordinal == ordinal and share.state == "owed" and not share.tries:
            if any(decision.item and decision.number == number for decision in view.process.refund_decisions):
                return False
            return view.payment.refunds[number].may_repeat > 0 or is_repeated_at_provider(view, number)
    return False


def _about_cancellations(view: OrderView) -> OpenQuestion | None:
    """Ask about a refund at the provider that has reduced the refund for cancelled goods, but does not have their price."""
    if not (view.order.cancelled and view.payment.external_refunds) or view.payment.disputes:
        return None
    total = _deducted_from_cancellations(view)
    key = f"deducted-{total}"
    answered = [each for each in view.process.refund_decisions if each.item.startswith("deducted-")]
    amount = total - sum(decision.amount.amount for decision in answered)
    if amount <= 0 or key in view.process.dismissed:
        return None
    if similar_amounts.is_cancelled_price(view, gateway_account(view).unmatched_returned):
        return None
    if amount > refund_limit(view) - balance(view).to_refund:  # the payment does not cover both
        return None
    return OpenQuestion(key=key, question=Question(amount=amount), due=amount)


def _for_cancelled_goods(view: OrderView) -> list[int]:
    """Return what has gone back or is owed for cancelled goods: each automatic refund, and the outside money."""
    automatic = [refund.amount() for refund in view.payment.refunds.values() if refund.automatic]
    return [*automatic, outside_account(view).unused + beyond_gateway(view)]


# --- the money that went back for unknown goods ---


def refunded_by_line(view: OrderView) -> Counter[int]:
    """Return the quantities, by line number, that were refunded outside a return and that no return has deducted."""
    credited = by_line(units for credit in effective_credits(view) for units in credit.units)
    deducted = by_line(units for settled in view.returns.settlements() for units in settled.already_refunded)
    refunded = by_line(units for refund in approved_refunds(view) for units in refund.units)
    return refunded - credited - deducted


def unitemized(view: OrderView) -> int:
    """Return all minor units that the customer got back without a record of the goods that they were for."""
    return refunded_by_amount(view) + refunded_at_provider(view)


def refunded_in_shop(view: OrderView) -> ShopChange | None:
    """Return the latest imported change that suggests a refund in the shop. Its amount is not known."""
    for event in reversed(view.process.shop_changes):
        if event.change.suggests_refund:
            return event.change
    return None


def undeducted_refunds(view: OrderView) -> int:
    """Return the connected shop's refunds that have neither repaid a debt nor been deducted."""
    return max(0, payer.repayments(view).unassigned - deductions(view).own)


def refunded_by_amount(view: OrderView) -> int:
    """Return what staff or a connected shop refunded without naming goods, and nothing has deducted."""
    gateway = gateway_account(view)
    total = max(-gateway.transferred, reductions_by_amount(view, gateway.received - gateway.unmatched_returned))
    total += sum(item.outside for item in approved_refunds(view) if not (item.units or item.shipping))
    total += view.process.settled.get("external_refund", 0)  # failed at the provider, then paid in another way
    total += payer.repayments(view).unassigned
    return max(0, total - deductions(view).own)


def refunded_at_provider(view: OrderView) -> int:
    """Return the `unmatched_returned` money that no cancellation or overpayment accounts for."""
    gateway = gateway_account(view)
    if not gateway.unmatched_returned:
        return 0
    surplus = surplus_funds(view, gateway, values.value_not_cancelled(view).amount)
    return max(0, min(gateway.unmatched_returned, -surplus))


def _deducted_from_cancellations(view: OrderView) -> int:
    """Return the `unmatched_returned` money that took the place of a refund for cancelled goods."""
    gateway = gateway_account(view)
    ordered = values.value_ordered(view)
    beyond_total = max(0, gateway.received - view.payment.returned_credit(ordered.currency) - ordered.amount)
    return max(0, gateway.unmatched_returned - refunded_at_provider(view) - beyond_total)
