"""Find an order's problems that need an operator's action, such as a disputed payment or a lost parcel."""

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from enum import StrEnum

from msgspec import Struct
from msgspec.structs import replace

from orderwright.domain.bundles import as_ordered
from orderwright.domain.event_summary_formatting import format_time, format_units
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.money_formatting import format_money
from orderwright.domain.order import HoldReason
from orderwright.domain.payment.state import Share
from orderwright.domain.process.attention.hold_descriptions import hold_advice, hold_cause, hold_label, is_unverified
from orderwright.domain.process.core.actions import Action, ActionName, Advice, Condition
from orderwright.domain.process.core.context import require_placed
from orderwright.domain.process.core.events import Debt, ShopChange
from orderwright.domain.process.core.jobs import Step
from orderwright.domain.process.core.order_view import OrderView
from orderwright.domain.process.custom_steps import progress
from orderwright.domain.process.payments import fraud_alerts, non_gateway_refunds
from orderwright.domain.process.payments.balance import (
    balance,
    failed_external_refunds,
    refund_limit,
    unexplained_external_refunds,
)
from orderwright.domain.process.payments.capture_amounts import parcel_value
from orderwright.domain.process.payments.lost_refunds import reason_to_confirm
from orderwright.domain.process.payments.unpaid_parcels import unpaid_parcel_numbers
from orderwright.domain.process.returns import compensation_advice, earlier_refunds, eligibility
from orderwright.domain.process.shipping import goods_checks
from orderwright.domain.process.shipping.departures import UNKNOWN_CONTENTS, is_held_for_unknown_contents
from orderwright.domain.process.shipping.surplus import cancelled_surplus, reason_not_to_collect, unbilled_surplus
from orderwright.domain.process.shops.changes import can_still_ship, has_shipped, open_conflicts
from orderwright.domain.returns import ReturnStatus
from orderwright.domain.streams import fulfillment_number
from orderwright.domain.values import Money, Units, common_units, subtract_units


class Kind(StrEnum):
    """The kinds of problem. The last seven come from the stock, shops, job queue and breakers, not from events."""

    MONEY_OWED = "money_owed"
    UNPAID = "unpaid"
    SHIPPED_AFTER_CANCEL = "shipped_after_cancel"
    PARCEL_CHECK = "parcel_check"
    STOCK_CHECK = "stock_check"
    SHORTFALL = "shortfall"
    DISPUTE = "dispute"
    PAYMENT_CHECK = "payment_check"
    UNDELIVERED = "undelivered"
    VOIDED_LABEL = "voided_label"
    SHOP_CHANGE = "shop_change"
    RETURN = "return"
    RETURN_LABEL = "return_label"
    EDIT = "edit"
    CUSTOM_STEP = "custom_step"
    HOLD = "hold"
    FAILED_EMAIL = "failed_email"
    UNKNOWN_SKU = "unknown_sku"
    OVERDUE_DELIVERY = "overdue_delivery"
    SHOP_SYNC = "shop_sync"
    DEAD_LETTER = "dead_letter"
    DISCARDED = "discarded"
    STALLED = "stalled"
    BREAKER = "breaker"

    @property
    def label(self) -> str:
        """The display name."""
        return _LABELS.get(self) or self.replace("_", " ").capitalize()


_LABELS = {
    Kind.UNPAID: "Shipped, not paid",
    Kind.SHIPPED_AFTER_CANCEL: "Shipped after cancellation",
    Kind.UNDELIVERED: "Lost or returned",
    Kind.SHOP_CHANGE: "Changed in the shop",
    Kind.SHOP_SYNC: "Not synchronized",
    Kind.EDIT: "Edit not applied",
    Kind.HOLD: "On hold",
    Kind.UNKNOWN_SKU: "Not stocked",
    Kind.DISCARDED: "Discarded dead letter",
    Kind.BREAKER: "Circuit breaker",
}


class Item(Struct, frozen=True, kw_only=True):
    """One problem of an order. The texts contain no personal data.

    `key` identifies the occurrence within the order. Dismissals store it, so its format must never change. `tag` is the
    short form for order lists. `action` is the next step in words, and `actions` are the ways to take it. For money
    owed, `debt` is its source, or the number of the failed refund.
    """

    kind: Kind
    key: str
    tag: str
    problem: str
    action: str
    actions: tuple[Action, ...]
    amount: Money | None = None
    debt: Debt | int | None = None

    @property
    def command(self) -> str:
        """The CLI command of the recommended action."""
        return self.actions[0].command

    @property
    def dismissible(self) -> bool:
        """Whether an operator may dismiss the item instead of resolving it."""
        return any(action.name is ActionName.DISMISS for action in self.actions)


Rule = Callable[[OrderView], Iterable[Item]]


def order_items(view: OrderView) -> list[Item]:
    """Return the order's problems that are neither resolved nor dismissed. The order may be open or closed.

    The `attention` read model stores the results. If you change the rules or messages in this module, add a database
    migration that resets that read model.
    """
    return [item for rule in order_rules() for item in items_of(rule, view)]


def items_of(rule: Rule, view: OrderView) -> list[Item]:
    """Return the problems that one rule finds."""
    return [item for item in rule(view) if item.key not in view.process.dismissed] if view.order.placed else []


def order_rules() -> tuple[Rule, ...]:
    return (
        money_owed,
        _unpaid,
        _shipped_after_cancel,
        _surplus,
        _checks,
        _shortfall,
        _disputes,
        _payment_checks,
        _failed_dispute_refunds,
        _refunds_after_appeals,
        _refunds_paid_twice,
        _undelivered,
        _voided_labels,
        _shop_changes,
        _shop_conflicts,
        _returns,
        _cancelled_replacement,
        _refused_edits,
        _custom_steps,
        _holds,
        _failed_emails,
    )


def unknown_sku_item(order_id: str, sku: str, supplier: str = "") -> Item:
    """Describe an order's backorder of a SKU that no warehouse knows, or only a `supplier`. Both IDs are encoded."""
    expect, dismiss = Action(ActionName.EXPECT_STOCK, sku=sku), Action(ActionName.DISMISS, order_id, item=f"sku-{sku}")
    if supplier:
        return Item(
            kind=Kind.UNKNOWN_SKU,
            key=f"sku-{sku}",
            tag="cannot ship",
            problem=(
                f"No warehouse can ship {decode_id(sku)} for this order: only {supplier} has it, but it lacks the rest "
                "of the bundle or may not ship the order"
            ),
            action="Receive or expect the SKU at a warehouse that tracks its stock, or cancel what cannot ship.",
            actions=(expect, Action(ActionName.CANCEL_ORDER, order_id), dismiss),
        )
    return Item(
        kind=Kind.UNKNOWN_SKU,
        key=f"sku-{sku}",
        tag="unknown SKU",
        problem=f"The order waits for {decode_id(sku)}, which no warehouse has ever received or expected",
        action="If the SKU is mistyped, swap it or cancel its units. Otherwise receive or expect the SKU.",
        actions=(Action(ActionName.SWAP_SKU, order_id, sku=sku), expect, dismiss),
    )


def possible_unknown_skus(view: OrderView, suppliers: Mapping[str, str] | None = None) -> dict[str, Item]:
    """Return, by backordered SKU, the item that the order has if the stock read model does not know that SKU."""
    skus = [backorder.units.sku for backorder in view.order.backorders if backorder.units.quantity]
    items = {sku: unknown_sku_item(view.order_id, sku, (suppliers or {}).get(sku, "")) for sku in skus}
    return {sku: item for sku, item in items.items() if item.key not in view.process.dismissed}


def money_owed(view: OrderView) -> list[Item]:
    """Return the amounts that the shop owes and that an operator must pay manually."""
    payers = " / ".join(part.by for part in require_placed(view).settled)
    outside = non_gateway_refunds.unused(view) + non_gateway_refunds.refunded(view)
    overpaid, refund = balance(view).overpaid, "Refund that amount, or pay it another way and record it as settled."
    return [
        *_failed_refunds(view),
        *_debt(view, "overpayment", overpaid, "to the customer, who paid more than the goods cost", refund),
        *_debt(
            view,
            "external_refund",
            failed_external_refunds(view),
            "to the customer: a refund made at the provider failed",
            "Unless a later refund or a lost dispute has replaced it, pay the customer another way. Then record it as settled.",
        ),
        *_debt(
            view,
            "outside",
            outside,
            f"to {'the customer' if view.process.shop.last_read else payers} after a cancellation or refund",
            _outside_advice(view),
        ),
    ]


def _outside_advice(view: OrderView) -> str:
    shop = view.process.shop
    if view.process.shop_changes:
        return "The order changed in the shop, so check there whether a refund is still due. Then record it as settled."
    if not shop.last_read:
        return "Refund or credit it there, then record it as settled."
    refunded, lowered = (format_money(_money(view, n)) for n in (shop.refunded, shop.last_read.unrefundable))
    advice = (
        f"Refund it in the shop, which has refunded {refunded} so far. If you pay another way, record it as settled."
    )
    if any(conflict.is_shipped for conflict in shop.conflicts):
        advice = "Refund nothing for goods that were shipped in the shop. Refund any others, then record it as settled."
    elif shop.last_read.unrefundable > max(0, view.process.settled.get("outside", 0) - shop.last_read.explained):
        advice = (
            f"Do not refund in the shop the {lowered} by which it lowered its total: repay that at the payment provider "
            "or by transfer. Refund any rest in the shop, then record it as settled."
        )
    return f"First resolve the order's conflict with the shop. {advice}" if open_conflicts(view) else advice


def _debt(view: OrderView, debt: Debt, total: int, cause: str, action: str) -> Iterator[Item]:
    """Yield the unsettled part of `total`. The key changes with the total, so a stale key cannot settle more."""
    amount, key = _money(view, total - view.process.settled.get(debt, 0)), f"{debt}-{total}"
    if amount.amount > 0:
        if debt == "outside":
            is_certain = not (view.process.shop_changes or view.process.shop.conflicts)
        else:
            is_certain = debt == "overpayment" or not view.payment.taken_back()
        actions: tuple[Action, ...] = (
            Action(ActionName.SETTLE, view.order_id, item=key, amount=amount if is_certain else None),
        )
        if debt == "overpayment":
            actions += (Action(ActionName.REFUND_AMOUNT, view.order_id, amount=amount),)
        if debt != "outside" and (wait := compensation_advice.wait_for_payment(view)):
            action, actions = wait
        yield Item(
            kind=Kind.MONEY_OWED,
            key=key,
            tag=f"{format_money(amount)} owed",
            problem=f"{format_money(amount)} is owed {cause}",
            action=action,
            actions=actions,
            amount=amount,
            debt=debt,
        )


def _failed_refunds(view: OrderView) -> Iterator[Item]:
    for number, refund in view.payment.refunds.items():
        owed = {parcel: share for parcel, share in refund.shares.items() if share.is_unsent()}
        codes = [
            share.code or "see its dead letter"
            for parcel, share in owed.items()
            if share.state in {"refused", "bounced"}
            or (Step.REFUND, fulfillment_number(parcel), share.ordinal) in view.process.failed
        ]
        if not codes:
            continue
        if any(_awaits_confirmation(view, parcel, share) for parcel, share in owed.items()):
            yield _unconfirmed_refund(view, number, [share.amount for share in owed.values()])
            continue
        first, *others = [share.amount for share in owed.values()]
        unpaid = sum(others, first)
        replaced = min(unpaid.amount, view.payment.replaced_refunds(unpaid.currency)[number])
        amount = Money(amount=unpaid.amount - replaced, currency=unpaid.currency)
        cause = f"refund {number} failed ({codes[0]})"
        if replaced:
            how = (
                "returned by the provider or a lost dispute"
                if view.payment.taken_back()
                else "refunded at the provider"
            )
            cause += f", but {format_money(unpaid - amount)} of it was {how}"
        settle = Action(ActionName.SETTLE, view.order_id, item=f"refund-{number}", amount=amount)
        action, actions = compensation_advice.for_failed_refund(view, settle, number, is_replaced=replaced > 0)
        yield Item(
            kind=Kind.MONEY_OWED,
            key=settle.item,
            tag=f"{format_money(amount)} owed" if amount.amount else f"refund {number} not settled",
            problem=f"{format_money(amount) if amount.amount else 'Nothing'} is owed to the customer: {cause}",
            action=action,
            actions=actions,
            amount=amount,
            debt=number,
        )


def _awaits_confirmation(view: OrderView, parcel: str, share: Share) -> bool:
    return bool(reason_to_confirm(view, (Step.REFUND, fulfillment_number(parcel), share.ordinal)))


def _unconfirmed_refund(view: OrderView, number: int, unpaid: Sequence[Money]) -> Item:
    amount = sum(unpaid[1:], unpaid[0])
    return Item(
        kind=Kind.MONEY_OWED,
        key=f"refund-{number}",
        tag=f"{format_money(amount)} may be owed",
        problem=f"Refund {number} of {format_money(amount)} may repeat a refund that was paid before the restore",
        action="Compare it with the refunds at the provider. Withdraw it if it was paid; otherwise retry its dead letter.",
        actions=(
            Action(ActionName.REVIEW_FAILED_REFUNDS, view.order_id, number=number),
            Action(ActionName.WITHDRAW_REFUND, view.order_id, number=number, when=Condition.REFUND_WAS_PAID),
        ),
        amount=amount,
        debt=number,
    )


def _unpaid(view: OrderView) -> Iterator[Item]:
    if numbers := unpaid_parcel_numbers(view):
        values = [parcel_value(view, number, after=numbers[:index]) for index, number in enumerate(numbers)]
        amount = sum(values[1:], values[0])
        action, actions = _unpaid_advice(view, numbers)
        yield Item(
            kind=Kind.UNPAID,
            key="unpaid",
            tag="sent, not paid",
            problem=f"Goods worth {format_money(amount)} shipped, but the payment failed",
            action=action,
            actions=actions,
            amount=amount,
        )


def _unpaid_advice(view: OrderView, numbers: Sequence[int]) -> Advice:
    """Advise collecting the amount, unless it includes units that a parcel is known to have lacked."""
    for number in numbers:
        if lacking := goods_checks.charged_but_lacking(view, number):
            reship = Action(ActionName.RESHIP_PARCEL, view.order_id, parcel=number, units=lacking, reason="lost")
            refund = replace(reship, name=ActionName.REFUND_PARCEL)
            words = f"Parcel {number} lacked {format_units(lacking)}. Reship that before you collect the amount."
            return compensation_advice.for_check(view, words, (reship, refund))
    return "Charge again, record a payment made elsewhere, or write it off.", _collect(view)


def _collect(view: OrderView) -> tuple[Action, ...]:
    names = (ActionName.CHARGE_AGAIN, ActionName.RECORD_PAID_ELSEWHERE, ActionName.WRITE_OFF_PAYMENT)
    return tuple(Action(name, view.order_id) for name in names)


def _record_outcome(view: OrderView, parcel: int) -> tuple[Action, ...]:
    names = (ActionName.RECORD_RETURNED, ActionName.RECORD_LOST, ActionName.RECORD_DELIVERED)
    return tuple(Action(name, view.order_id, parcel=parcel) for name in names)


def _shipped_after_cancel(view: OrderView) -> Iterator[Item]:
    """Yield the parcels whose `SentAnyway` event has schema 1, which does not name the units."""
    for number, parcel in view.fulfillments.items():
        if parcel.sent_anyway and not (parcel.sent or parcel.delivered or parcel.undelivered):
            yield Item(
                kind=Kind.SHIPPED_AFTER_CANCEL,
                key=f"unbilled-{number}",
                tag="shipped after cancellation",
                problem=f"Parcel {number} shipped after cancellation and is not paid",
                action="Recall the parcel and record the outcome.",
                actions=(*_record_outcome(view, number), _dismiss(view, f"unbilled-{number}")),
            )


def _surplus(view: OrderView) -> Iterator[Item]:
    """Yield the goods that left unpaid, until they are charged, in a return, lost, or the item is dismissed."""
    for number, units in unbilled_surplus(view).items():
        parcel = view.fulfillments[number]
        if parcel.undelivered == "lost":
            continue
        action = "Take the goods back with a return."
        actions = [Action(ActionName.RETURN_UNBILLED, view.order_id)]
        if any(goods_checks.charged_but_lacking(view, other) for other in view.fulfillments):
            action += " Do not charge for them before you have reshipped or refunded the units that did not ship."
        elif number in cancelled_surplus(view):
            action = "Charge for the goods, or take them back with a return."
            actions = [*(way for way in _collect(view) if _can_collect_surplus(view, way)), *actions]
        key = goods_checks.unbilled_key(view, number)
        if not subtract_units(units, goods_checks.added_units(parcel)):
            action += " They were added late, so if the parcel lacked them, dismiss this item instead."
            actions.append(replace(_dismiss(view, key), parcel=number, units=units, when=Condition.PARCEL_LACKED_UNITS))
        cause = "after cancellation" if common_units(units, view.order.cancelled) else "twice"
        yield Item(
            kind=Kind.SHIPPED_AFTER_CANCEL,
            key=key,
            tag=f"shipped {cause}",
            problem=f"{format_units(units)} shipped {cause} in parcel {number}, unpaid",
            action=f"{action} If you counted the order's unpaid SKUs while they were packed, count them again.",
            actions=(*actions, _dismiss(view, key), *_surplus_recounts(view)),
        )


def _can_collect_surplus(view: OrderView, action: Action) -> bool:
    return not reason_not_to_collect(view, charge=action.name is ActionName.CHARGE_AGAIN)


def _surplus_recounts(view: OrderView) -> Iterator[Action]:
    """Yield the counts for all of the order's parcels, because one charge or return resolves all their items."""
    by_warehouse = defaultdict[str, list[Units]](list)
    for number, units in unbilled_surplus(view).items():
        parcel = view.fulfillments[number]
        if parcel.created and not parcel.is_untracked():
            by_warehouse[parcel.created.warehouse] += units
    for warehouse, counted in by_warehouse.items():
        yield from goods_checks.recounts(warehouse, counted)


def _checks(view: OrderView) -> Iterator[Item]:
    for number, parcel in view.fulfillments.items():
        if parcel.needs_repacking():
            problem, action, actions = goods_checks.explain_repacking(view, number)
            yield Item(
                kind=Kind.PARCEL_CHECK,
                key=f"check-{number}-packed",
                tag=f"{'unpack' if parcel.stood_down else 'repack'} parcel {number}",
                problem=problem,
                action=action,
                actions=actions,
            )
        for check in goods_checks.open_checks(view, number):
            if goods_checks.is_relevant(view, check):
                problem, action, actions = goods_checks.explain(view, check)
                action, actions = compensation_advice.for_check(view, action, actions)
                of_parcel = check.request.cause in {"shortage", "removal", "addition", "delay"}
                yield Item(
                    kind=Kind.PARCEL_CHECK if of_parcel else Kind.STOCK_CHECK,
                    key=check.key,
                    tag=f"check parcel {number}" if of_parcel else "check the stock",
                    problem=problem,
                    action=action,
                    actions=actions,
                )


def _shortfall(view: OrderView) -> Iterator[Item]:
    if not unexplained_external_refunds(view, require_placed(view).total.currency):
        return
    money = balance(view)
    if money.shortfall:
        amount, key = _money(view, money.shortfall), f"shortfall-{money.shortfall}"
        cause = "lost in a dispute" if money.lost else "refunded at the provider"
        yield Item(
            kind=Kind.SHORTFALL,
            key=key,
            tag=f"{format_money(amount)} short",
            problem=f"Goods shipped, but {format_money(amount)} was {cause}",
            action="Recover the goods or the money, or accept the loss; then dismiss this item.",
            actions=(_dismiss(view, key),),
            amount=amount,
        )


def _disputes(view: OrderView) -> Iterator[Item]:
    for number, (reference, dispute) in enumerate(view.payment.disputes.items(), 1):
        if dispute.lost is None:
            key = f"dispute-{number}-appeal-{dispute.appeals}" if dispute.appeals else f"dispute-{number}"
            yield Item(
                kind=Kind.DISPUTE,
                key=key,
                tag="disputed",
                problem=f"The customer disputes {format_money(dispute.amount)} ({reference})",
                action="Respond at the payment provider before its deadline, then dismiss this item.",
                actions=(_dismiss(view, key),),
                amount=dispute.amount,
            )


def _payment_checks(view: OrderView) -> Iterator[Item]:
    """Yield the open fraud alerts on shipped goods, and an unverified payment that a cancellation cannot refund."""
    payment = view.payment
    for number, (reference, alert) in enumerate(payment.fraud_alerts.items(), 1):
        if alert.outcome or not view.handed_over():
            continue
        key = f"fraud-{number}"
        problem = f"Goods have shipped, and the payment provider's fraud {alert.kind} {reference} is open"
        actions = [_dismiss(view, key)]
        if alert.kind == "review":
            action = "Decide the review at the payment provider."
            problem += "; the capture waits for it" if fraud_alerts.delays_capture(view) else ""
        elif compensation_advice.wait_for_payment(view) or not refund_limit(view):
            action = "The payment cannot be refunded now. Check it at the payment provider, then dismiss this item."
        else:
            action = "Refund the payment to avoid a dispute, or accept the risk and dismiss this item."
            actions.append(Action(ActionName.REFUND_ALL, view.order_id, then_dismiss=True))
        yield Item(
            kind=Kind.PAYMENT_CHECK,
            key=key,
            tag=f"fraud {alert.kind}",
            problem=problem,
            action=action,
            actions=tuple(actions),
        )
    if is_unverified(view) and view.order.cancelled and not view.has_unshipped_goods() and not payment.references():
        yield Item(
            kind=Kind.PAYMENT_CHECK,
            key="unverified-payment",
            tag="payment not verified",
            problem="The order was cancelled, but its checkout payment could not be verified and was not refunded",
            action="Refund any payment at the payment provider, then dismiss this item.",
            actions=(_dismiss(view, "unverified-payment"),),
        )


def _failed_dispute_refunds(view: OrderView) -> Iterator[Item]:
    failed = view.payment.disputes_with_failed_refund()
    for number, (reference, dispute) in enumerate(view.payment.disputes.items(), 1):
        if dispute in failed:
            key = f"dispute-{number}-refund"
            yield Item(
                kind=Kind.PAYMENT_CHECK,
                key=key,
                tag="dispute refund failed",
                problem=(
                    f"The payment provider resolved the dispute {reference} with a refund of "
                    f"{format_money(dispute.amount)}, but that refund ({dispute.refund}) failed"
                ),
                action="The customer may already have the money. Ask the provider who has it, then dismiss this item.",
                actions=(_dismiss(view, key),),
            )


def _refunds_after_appeals(view: OrderView) -> Iterator[Item]:
    """Yield the settled refunds that a lost dispute no longer pays. Staff may have paid them in full all the same."""
    currency = require_placed(view).total.currency
    for number, refund in view.payment.refunds.items():
        if not refund.paid_by_disputes:
            continue
        amount = _money(view, refund.paid_by_disputes - view.payment.replaced_by_disputes(currency)[number])
        if amount.amount > 0:
            key = _appeal_key(number, amount.amount)
            action, actions = compensation_advice.wait_for_payment(view) or (
                "Pay the customer that amount another way, unless you already have. Then dismiss this item.",
                (Action(ActionName.DISMISS, view.order_id, item=key, amount=amount),),
            )
            yield Item(
                kind=Kind.PAYMENT_CHECK,
                key=key,
                tag=f"{format_money(amount)} may be owed",
                problem=f"Refund {number} is settled, but a lost dispute no longer pays {format_money(amount)} of it",
                action=action,
                actions=actions,
                amount=amount,
            )


def _refunds_paid_twice(view: OrderView) -> Iterator[Item]:
    """Yield the refunds whose item after a won appeal was dismissed, if that dispute has since been lost again."""
    payment = view.payment
    currency = require_placed(view).total.currency
    for reference, dispute in payment.disputes.items():
        if not (dispute.lost and dispute.appeals):
            continue
        if_won = replace(payment, disputes={**payment.disputes, reference: replace(dispute, lost=False)})
        paid_if_won = if_won.replaced_by_disputes(currency)
        for number, paid_again in (payment.replaced_by_disputes(currency) - paid_if_won).items():
            listed = payment.refunds[number].paid_by_disputes - paid_if_won[number]
            if _appeal_key(number, listed) in view.process.dismissed:
                amount = _money(view, min(listed, paid_again))
                key = f"refunded-twice-{number}-{amount.amount}"
                yield Item(
                    kind=Kind.SHORTFALL,
                    key=key,
                    tag=f"{format_money(amount)} short",
                    problem=f"A dispute was lost again, so {format_money(amount)} of refund {number} may be paid twice",
                    action="If you paid it after the appeal, recover it or accept the loss. Then dismiss this item.",
                    actions=(_dismiss(view, key),),
                    amount=amount,
                )


def _appeal_key(refund: int, amount: int) -> str:
    return f"settled-refund-{refund}-{amount}"


def _undelivered(view: OrderView) -> Iterator[Item]:
    """Yield lost and returned parcels until claims or refunds cover their goods, by line or by amount."""
    parcels = {
        n: parcel for n, parcel in sorted(view.fulfillments.items()) if parcel.undelivered and parcel.handed_over
    }
    if not parcels:
        return
    lines = {line.number: line for line in require_placed(view).lines}
    refunded = earlier_refunds.refunded_by_line(view)
    credit = earlier_refunds.refunded_by_amount(view) + balance(view).shortfall
    approved = {n: item.reserved() for n, item in view.returns.billed().items() if item.status is ReturnStatus.APPROVED}
    for number, parcel in parcels.items():
        claimable = eligibility.claimable_units(view, number)
        # A return that was approved while the parcel was in transit can wait for goods that the customer never got.
        unresolved = eligibility.unclaimed_units(view, number) & sum(approved.values(), claimable)
        units = unresolved - refunded
        refunded -= unresolved
        value = sum(lines[line].amount * quantity // lines[line].quantity for line, quantity in units.items())
        if not units or (credit and credit >= value):
            credit -= value
            continue
        if blocking := [n for n, reserved in approved.items() if reserved & (unresolved - claimable)]:
            action = f"Return {blocking[-1]} includes its goods. Cancel that return, then reship or refund the parcel."
            actions: tuple[Action, ...] = (Action(ActionName.CANCEL_RETURN, view.order_id, number=blocking[-1]),)
        else:
            action, actions = compensation_advice.for_parcel(view, number, units)
        dismiss = _dismiss(view, f"parcel-{number}")
        yield Item(
            kind=Kind.UNDELIVERED,
            key=f"parcel-{number}",
            tag=f"parcel {number} {parcel.undelivered}",
            problem=f"Parcel {number} was {parcel.undelivered} and is not refunded",
            action=action,
            actions=actions if dismiss in actions else (*actions, dismiss),
            amount=_money(view, value),
        )


def _returns(view: OrderView) -> Iterator[Item]:
    for number, item in view.returns.by_number.items():
        if item.label.error and item.outstanding():
            key = f"return-{number}-label-{item.label.calls}"
            yield Item(
                kind=Kind.RETURN_LABEL,
                key=key,
                tag=f"return {number} has no label",
                problem=f"The carrier rejected the label for return {number} ({item.label.error})",
                action="Fix the cause and order it again, or send the customer another label and dismiss this item.",
                actions=(Action(ActionName.BUY_RETURN_LABEL, view.order_id, number=number), _dismiss(view, key)),
            )
        if item.status is ReturnStatus.REQUESTED:
            units = as_ordered(require_placed(view).bundles, item.opened.units)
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
            arrived = f"{item.received().total()} of {item.reserved().total()} unit(s)"
            action, actions = compensation_advice.for_return(view, number)
            yield Item(
                kind=Kind.RETURN,
                key=f"return-{number}-received",
                tag=f"return {number} not settled",
                problem=f"Return {number} is not settled, and {arrived} have arrived",
                action=action,
                actions=actions,
            )


def _cancelled_replacement(view: OrderView) -> Iterator[Item]:
    if owed := eligibility.cancelled_replacement_units(view):
        names = (ActionName.REFUND_REPLACEMENT, ActionName.RESEND_REPLACEMENT, ActionName.CLOSE_REPLACEMENT)
        refund, resend, close = (Action(name, view.order_id) for name in names)
        yield Item(
            kind=Kind.RETURN,
            key="replacement-cancelled",
            tag="replacement cancelled",
            problem=f"The replacement was cancelled: {format_units(eligibility.units_of(view, owed))}",
            action="Refund the original payment, send another replacement, or record that nothing is owed.",
            actions=(refund, resend, close, replace(close, when=Condition.NOT_CAPTURED)),
        )


def _voided_labels(view: OrderView) -> Iterator[Item]:
    for number, parcel in view.fulfillments.items():
        if parcel.voided and parcel.under_way():
            yield Item(
                kind=Kind.VOIDED_LABEL,
                key=f"voided-label-{number}",
                tag=f"parcel {number} label voided",
                problem=f"Parcel {number} is reported as shipped, but its label was voided at the provider",
                action="Find out whether it left with another label, then record whether it arrived.",
                actions=(
                    Action(ActionName.SHOW_ORDER, view.order_id),
                    *_record_outcome(view, number),
                    _dismiss(view, f"voided-label-{number}"),
                ),
            )


def _shop_changes(view: OrderView) -> Iterator[Item]:
    """Yield the changes made in the shop, unless the order was cancelled before anything shipped."""
    for number, change in enumerate((event.change for event in view.process.shop_changes if event.needs_review), 1):
        key = f"shop-{number}"
        action = "Compare it with the shop, correct or cancel it, release its hold, then dismiss this item."
        actions = [_dismiss(view, key)]
        if not can_still_ship(view):
            if not has_shipped(view):
                return
            action = "Goods have shipped. Compare them with the order in the shop, then dismiss this item."
        elif change in {ShopChange.CANCELLED, ShopChange.REFUNDED, ShopChange.FULFILLED}:
            action = "Cancel it here too. To ship it anyway, release its hold and dismiss this item."
            actions = [Action(ActionName.CANCEL_ORDER, view.order_id), *actions]
        yield Item(
            kind=Kind.SHOP_CHANGE,
            key=key,
            tag=f"{change.label} in the shop",
            problem=f"The order was {change.label} in the shop after its import",
            action=action,
            actions=tuple(actions),
        )


def _shop_conflicts(view: OrderView) -> Iterator[Item]:
    for key, conflict in open_conflicts(view).items() if view.process.shop.conflicts else ():
        action = "Compare the order with the shop, correct either side, then dismiss this item."
        actions = [_dismiss(view, key)]
        if conflict.hold and can_still_ship(view) and conflict.is_shipped:
            action = (
                "If the goods have left, cancel them here, and deduct them with `orderwright stock adjust` if they came "
                f"from your stock. Release the hold {conflict.hold} only for goods that must still ship."
            )
            release = Action(ActionName.RELEASE_HOLD, view.order_id, hold=conflict.hold, when=Condition.SHIP_REGARDLESS)
            actions = [Action(ActionName.CANCEL_ORDER, view.order_id), release, *actions]
        elif conflict.hold and can_still_ship(view):
            action = "Compare the order with the shop. Cancel it, or correct it (`orders edit`, `orders change`), before you release its hold."
            release = Action(ActionName.RELEASE_HOLD, view.order_id, hold=conflict.hold)
            actions = [release, Action(ActionName.CANCEL_ORDER, view.order_id), *actions]
        problem = conflict.description[0].upper() + conflict.description[1:]
        yield Item(
            kind=Kind.SHOP_CHANGE,
            key=key,
            tag="differs from the shop",
            problem=problem,
            action=action,
            actions=tuple(actions),
        )


def _refused_edits(view: OrderView) -> Iterator[Item]:
    for edit in view.order.edits:
        if edit.refusal is None:
            continue
        request, key = edit.request, f"edit-{edit.request.number}"
        surcharge, action = view.payment.surcharges.get(request.number), "Tell the customer, or edit the order again."
        due = format_money(surcharge.amount if surcharge else _money(view, request.due))
        to_pay_back = None
        if surcharge and surcharge.status == "captured":
            fate = "counts toward the order" if edit.refusal.reason == "lost" else "is refunded automatically"
            action += f" Unless it was already refunded, the {due} paid for the edit {fate}."
        elif surcharge and surcharge.void_failed:
            action += f" Its authorization of {due} was not voided, so check it at the payment provider."
        elif request.paid_by:
            action += f" Pay back the {due} that you have collected for the edit."
            to_pay_back = _money(view, request.due)
        elif request.token and not (surcharge or edit.refusal.code):
            action += f" If the customer has paid {due} for the edit and the order does not show it, pay it back."
        yield Item(
            kind=Kind.EDIT,
            key=key,
            tag="edit not applied",
            problem=f"Edit {request.number} was not applied: {edit.refusal.explanation()}",
            action=f"{action} Then dismiss this item.",
            actions=(Action(ActionName.DISMISS, view.order_id, item=key, amount=to_pay_back),),
        )


def _custom_steps(view: OrderView) -> Iterator[Item]:
    for task in progress.tasks(view):
        run = task.run
        if run.status in {"refused", "timed_out"} and not progress.withdrawal_cause(view, task):
            outcome = "timed out" if run.status == "timed_out" else "was refused"
            names = (ActionName.RETRY_STEP, ActionName.COMPLETE_STEP, ActionName.SKIP_STEP)
            yield Item(
                kind=Kind.CUSTOM_STEP,
                key=f"step-{task.step.name}-{task.parcel}-{run.number}-{run.status}",
                tag=f"step {task.label} {run.status.replace('_', ' ')}",
                problem=f"The step {task.label} {outcome}" + (f": {run.reason}" if run.reason else ""),
                action="Fix the cause and run the step again. You can also complete or skip it, or cancel the order.",
                actions=tuple(
                    Action(
                        name, view.order_id, step=task.step.name, parcel=task.parcel, item=progress.step_key(view, task)
                    )
                    for name in names
                ),
            )


def _holds(view: OrderView) -> Iterator[Item]:
    for name, hold in () if view.order.closed else view.order.holds.items():
        if name == HoldReason.SHOP_CHANGE and {item.key for item in _shop_changes(view)} - view.process.dismissed:
            continue  # the change itself is listed
        if any(conflict.hold == name for conflict in open_conflicts(view).values()):
            continue
        if (
            name == UNKNOWN_CONTENTS
            and is_held_for_unknown_contents(view)
            and goods_checks.left_with_unknown_contents(view)
        ):
            continue  # the check is listed, and its answer releases the hold
        problem = f"On hold ({hold_label(hold)})"
        if cause := hold_cause(view, name):
            problem += f": {cause}"
        if hold.until and view.has_unshipped_goods():
            problem += f"; unshipped units will be cancelled at {format_time(hold.until)}"
        action, actions = hold_advice(view, name)
        yield Item(
            kind=Kind.HOLD,
            key=f"hold-{hold.ordinal}",
            tag=f"hold {name}",
            problem=problem,
            action=action,
            actions=(*actions, _dismiss(view, f"hold-{hold.ordinal}")),
        )


def _failed_emails(view: OrderView) -> Iterator[Item]:
    for number, code in enumerate(view.process.rejected_emails, 1):
        yield Item(
            kind=Kind.FAILED_EMAIL,
            key=f"email-{number}",
            tag="email rejected",
            problem=f"An email to the customer was rejected ({code})",
            action="Contact the customer another way, then dismiss this item.",
            actions=(_dismiss(view, f"email-{number}"),),
        )


def _money(view: OrderView, amount: int) -> Money:
    return Money(amount=amount, currency=require_placed(view).total.currency)


def _dismiss(view: OrderView, key: str) -> Action:
    return Action(ActionName.DISMISS, view.order_id, item=key)
