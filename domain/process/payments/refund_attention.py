"""The needs-attention items for approved refunds that the gateway has not paid."""

from collections.abc import Iterator

from msgspec.structs import replace

from orderwright.domain.outside_text import code_in_words
from orderwright.domain.payment import failed_refunds
from orderwright.domain.process.core.attention_item import Action, ActionName, Advice, Condition, Item, Kind
from orderwright.domain.process.core.jobs import Step
from orderwright.domain.process.core.order_view import OrderView
from orderwright.domain.process.payments.lost_refunds import reason_to_confirm
from orderwright.domain.process.payments.repeated_refunds import awaits_decision, is_repeated_at_provider
from orderwright.domain.streams import fulfillment_number
from orderwright.domain.text import Text
from orderwright.domain.values import Money


def unpaid_refund_items(view: OrderView) -> Iterator[Item]:
    """Yield the refunds that the gateway has not paid, less what the customer got back in another way."""
    for number, refund in view.payment.refunds.items():
        owed = {parcel: share for parcel, share in refund.shares.items() if share.is_unsent()}
        jobs = {parcel: (Step.REFUND, fulfillment_number(parcel), share.ordinal) for parcel, share in owed.items()}
        codes = [
            code_in_words(share.code) or "see its failed step"
            for parcel, share in owed.items()
            if share.state in {"refused", "bounced"} or jobs[parcel] in view.process.failed
        ]
        if not codes:
            continue
        first, *others = [share.amount for share in owed.values()]
        unpaid = sum(others, first)
        awaits_confirmation = any(reason_to_confirm(view, job) for job in jobs.values())
        if awaits_confirmation:
            yield _unconfirmed_refund(view, number, unpaid)
            continue
        if any(awaits_decision(view, job) for job in jobs.values()):
            yield _possibly_repeated_refund(view, number, unpaid)
            continue
        replaced = min(unpaid.amount, failed_refunds.covered(view.payment, unpaid.currency)[number])
        amount = Money(amount=unpaid.amount - replaced, currency=unpaid.currency)
        cause = f"refund {number} failed ({codes[0]})"
        if replaced:
            has_lost_dispute = view.payment.taken_back()
            how = "returned by the provider or a lost dispute" if has_lost_dispute else "refunded at the provider"
            cause += Text(", but ", unpaid - amount, f" of it was {how}")
        settle = Action(ActionName.SETTLE, view.order_id, item=f"refund-{number}", amount=amount)
        advice, actions = _failed_refund_advice(view, settle, number, is_replaced=replaced > 0)
        yield Item(
            kind=Kind.MONEY_OWED,
            key=settle.item,
            tag=Text(amount, " owed") if amount.amount else f"refund {number} not settled",
            problem=Text(amount if amount.amount else "Nothing", " is owed to the customer: ", cause),
            action=advice,
            actions=actions,
            amount=amount,
            debt=number,
        )


def wait_for_payment(view: OrderView) -> Advice | None:
    """Advise waiting while the payment provider may still return the money, or may already have returned it."""
    show = (Action(ActionName.SHOW_ORDER, view.order_id),)
    if view.payment.has_open_dispute():
        return "Give nothing back until the dispute is decided, because a lost dispute pays the customer too.", show
    if view.payment.needs_sync():
        return "Give nothing back until Orderwright has read the payment from the payment provider.", show
    return None


def _unconfirmed_refund(view: OrderView, number: int, amount: Money) -> Item:
    return Item(
        kind=Kind.MONEY_OWED,
        key=f"refund-{number}",
        tag=Text(amount, " may be owed"),
        problem=Text(f"Refund {number} of ", amount, " may repeat a refund that was paid before the restore"),
        action="Compare it with the refunds at the provider. Withdraw it if it was paid; otherwise retry its failed step.",
        actions=(
            Action(ActionName.REVIEW_FAILED_REFUNDS, view.order_id, number=number),
            Action(ActionName.WITHDRAW_REFUND, view.order_id, number=number, when=Condition.REFUND_WAS_PAID),
        ),
        amount=amount,
        debt=number,
    )


def _possibly_repeated_refund(view: OrderView, number: int, amount: Money) -> Item:
    refund = view.payment.refunds[number]
    problem = Text(
        f"Refund {number} of ", amount, " is not sent, because Orderwright has refunded as much for cancelled goods"
    )
    advice = "If both refunds are for the same goods, withdraw this one. Otherwise retry its failed step."
    if is_repeated_at_provider(view, number):
        problem = Text(f"Refund {number} of ", amount, " is not sent, because staff have also refunded at the provider")
    elif refund.automatic:
        problem = Text(
            f"Refund {number} of ",
            amount,
            " for cancelled goods is not sent, because an earlier refund by staff may have paid ",
            view.money(refund.may_repeat),
            " of it",
        )
    if 0 < refund.may_repeat < amount.amount:
        advice += " After a withdrawal, Orderwright refunds the difference."
    item = _unconfirmed_refund(view, number, amount)
    advice, actions = wait_for_payment(view) or (advice, item.actions)
    return replace(item, problem=problem, action=advice, actions=actions)


def _failed_refund_advice(view: OrderView, settle: Action, number: int, *, is_replaced: bool) -> Advice:
    """Advise on refund `number`. `is_replaced` means that the customer got some of it in another way."""
    review = Action(ActionName.REVIEW_FAILED_REFUNDS, view.order_id, number=number)
    if _may_be_paid(view, number):
        return "Do not pay it yourself, because the provider may pay it. Retry or resolve its failed step.", (review,)
    is_owed = bool(settle.amount and settle.amount.amount)
    wait = wait_for_payment(view)
    if is_owed and wait:
        return wait
    if not is_replaced:
        return "Retry its failed step, or pay the customer another way and record it as settled.", (settle, review)
    start = "Pay only the rest, then" if is_owed else "Do not pay it again:"
    withdraw = Action(ActionName.WITHDRAW_REFUND, view.order_id, number=number, when=Condition.UNRELATED_REFUND)
    advice = f"{start} record it as settled. If the two are unrelated, withdraw this refund and refund again."
    return advice, (settle, withdraw)


def _may_be_paid(view: OrderView, number: int) -> bool:
    """Return whether a part of the refund awaits the gateway's response, or a worker has yet to send it."""
    pending = view.payment.open
    open_job = pending.ordinal if pending and pending.operation == "refund" else 0
    failed_jobs = {ordinal for step, _, ordinal in view.process.failed if step is Step.REFUND}
    return any(
        share.ordinal == open_job or (share.state == "owed" and share.ordinal not in failed_jobs)
        for share in view.payment.refunds[number].shares.values()
    )
