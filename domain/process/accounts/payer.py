"""Find out how much of the money outside the gateway has arrived. Only this money rule knows who pays it.

| Payer | Its money is received |
|---|---|
| A gift card, a marketplace, or any other plain part of `settled` | At once |
| An invoice or a transfer: a part that is `paid_later`, or was imported unpaid | When staff record it |
| A carrier, for `cash_on_delivery` | When the parcel arrives, or staff record it |
| A connected shop | When the shop says so. If its order `is_paid_later`, the two rows above apply instead |

A replacement order collects the cash of a reshipped parcel. The original order's account counts it as received, until
`ReplacementUnpaid` says otherwise, but owes none of it while it is `reshipped_cash`. Its `Balance` shows that cash as
awaited until `ReplacementCashChanged` records the collection. A replacement from a release up to 0.11.0 records no such
event, so its cash reads as paid, and staff confirm the delivery if a refund depends on it.

`parcel_cash.py` and `cash_on_delivery.py` calculate what the carrier collects, and `shop_advice.py` tells staff what to
do in a shop. Amounts are in minor units.
"""

from collections import Counter
from datetime import datetime

from msgspec import Struct
from msgspec.structs import replace

from orderwright.domain.order import OrderPlaced, SettledElsewhere
from orderwright.domain.process.accounts import parcel_cash
from orderwright.domain.process.accounts.approved_refunds import approved_refunds
from orderwright.domain.process.accounts.capture_amounts import gross_value, paid_units, units_not_cancelled
from orderwright.domain.process.core.context import Changes, on_process
from orderwright.domain.process.core.events import ShopChange
from orderwright.domain.process.core.order_view import OrderView
from orderwright.domain.process.core.shop_connection import ENDED, ORDER_MISSING, PARTLY_PAID, ShopOrderRead
from orderwright.domain.process.shops.changes import UNPAID_SUFFIX
from orderwright.domain.returns import ReturnSettled
from orderwright.domain.values import by_line

CASH_ON_DELIVERY = "cash on delivery"
"""The means of payment with which an edit asks the carrier to collect the difference."""

MAY_SHOW_PAYMENT = frozenset({ShopChange.EDITED, ShopChange.REFUNDED, ShopChange.PARTIALLY_REFUNDED})
"""The changes after which the customer may have paid in the shop. An import reports a payment as an edit."""


class OutsidePayments(Struct, frozen=True, kw_only=True):
    """What has happened to the parts of `settled`, in the same terms for every payer."""

    received: int = 0
    returned: int = 0
    unmatched_returned: int = 0
    """The part of `returned` that repaid no known debt."""
    invoiced: int = 0
    """What is promised and not received; the customer pays less if the price falls."""
    overpaid: int = 0
    """The part of `received` that staff recorded beyond all promises."""
    on_delivery: int = 0
    """What the parcels that have not arrived yet will collect."""
    reshipped: int = 0
    """The part of `received` that replacements may not have collected yet."""
    uncollectible: int = 0
    """What lost and refused parcels were to collect, unless an approved refund includes it."""
    lowered: int = 0
    """The amount by which refunds in a shop have lowered the price, beyond the refunds approved here."""
    is_reported: bool = False
    """Whether the payer reports its payments, so staff record none."""
    is_due: bool = False
    """Whether the payer reports that it has yet to collect anything."""
    dropped: int = 0
    """The debts that a connector cancelled after a refund in the shop; they are not in `received`."""

    def at_price(self, price: int) -> "OutsidePayments":
        """Count a dropped debt as received and repaid if earlier refunds, which exceed the price, had paid it."""
        repaid = max(0, min(self.dropped, self.unmatched_returned - price))
        return replace(self, received=self.received + repaid, unmatched_returned=self.unmatched_returned - repaid)


def has_outside_money(view: OrderView) -> bool:
    """Return whether any payer has paid, promised or returned money outside the gateway."""
    placed = view.placed
    return bool(placed.settled or placed.cash_on_delivery or view.process.receipts or view.process.shop.refunded)


def outside_payments(view: OrderView) -> OutsidePayments:
    placed = view.placed
    read = view.process.shop.last_read
    if read and not read.is_paid_later:
        return _reported_by_shop(view, read)
    collected, on_delivery = _cash(view)
    if view.returns.link:
        return OutsidePayments(on_delivery=on_delivery if view.returns.link.to_collect else 0)

    receipts = view.process.receipts
    recorded = sum(receipt.amount.amount for receipt in receipts)
    for_invoice = recorded - view.process.kept_excess - sum(receipt.instead_of_cash for receipt in receipts)
    invoice = 0 if _was_treated_as_paid(view) else promised(placed) - placed.cash_on_delivery
    in_advance = placed.settled_elsewhere() - placed.cash_on_delivery - invoice
    return OutsidePayments(
        received=in_advance + recorded + collected,
        returned=_repaid(view, read) if read else view.process.settled.get("outside", 0),
        lowered=view.process.shop.unexplained_refunds() if read else 0,
        invoiced=max(0, invoice - for_invoice),
        overpaid=max(0, for_invoice - invoice),
        on_delivery=on_delivery,
        reshipped=sum(reshipped_cash(view).values()),
        uncollectible=_claimed_cash(view) + unclaimed_cash(view),
    )


def can_record_excess(view: OrderView) -> bool:
    """Return whether the customer pays outside the gateway, and staff keep the record of that money on this order."""
    lacks_receipt = promised(view.placed) > view.placed.cash_on_delivery and _was_treated_as_paid(view)
    if view.process.shop.reports_payment() or view.returns.link or lacks_receipt:
        return False
    return bool(view.placed.settled or view.payment.collected_elsewhere)


def promised(placed: OrderPlaced) -> int:
    """Return the part of `settled` that was only promised, whether or not it has arrived since."""
    if placed.cash_on_delivery:  # an import marks the whole total as unpaid, even if only a part of it is cash
        return max(placed.cash_on_delivery, sum(part.amount for part in placed.settled if part.paid_later))
    return sum(part.amount for part in placed.settled if _is_promised(part))


def is_marked_paid_later(placed: OrderPlaced) -> bool:
    return any(part.paid_later for part in placed.settled)


def is_promise_certain(view: OrderView) -> bool:
    """Return whether the order or its shop says which money is open. An unpaid import alone does not."""
    return bool(view.placed.cash_on_delivery or view.process.shop.last_read or is_marked_paid_later(view.placed))


def promised_first(placed: OrderPlaced) -> list[SettledElsewhere]:
    """Sort the parts of `settled`. Unless it is marked, cash on delivery is the last part with the closest amount."""
    cash = placed.cash_on_delivery - sum(part.amount for part in placed.settled if part.paid_later)
    if cash <= 0:
        return sorted(placed.settled, key=lambda part: not _is_promised(part))
    last_first = reversed(placed.settled)
    return sorted(last_first, key=lambda part: (not _is_promised(part), abs(part.amount - cash)))


def means_of_payment(view: OrderView, part: SettledElsewhere) -> str:
    """Return the name to show for a part of `settled`. A connected shop's own method replaces the platform's name."""
    name = part.by.removesuffix(UNPAID_SUFFIX)
    read = view.process.shop.last_read
    if read and read.payment_method and name == view.placed.shop:
        return read.payment_method
    return name


def uses_gateway(view: OrderView) -> bool:
    """Return whether the gateway pays a part. The total alone does not tell, because edits reuse cancelled goods' money."""
    original = view.order.original or view.placed
    has_token = any(edit.request.token for edit in view.order.edits if edit.applied_at)
    has_card = has_token or original.settled_elsewhere() < original.total.amount
    return has_card and view.placed.settled_elsewhere() < view.placed.total.amount


def joins_promise(view: OrderView, paid_by: str | None) -> bool:
    """Return whether the customer pays for added goods with the rest, if an edit names this means of payment or none."""
    placed = view.placed
    if uses_gateway(view):  # the gateway pays for the last goods
        return False
    if read := view.process.shop.last_read:
        return read.is_unpaid and bool(placed.cash_on_delivery or read.is_paid_later) and paid_by == placed.shop
    if placed.cash_on_delivery:
        return paid_by is None or paid_by.casefold() in {CASH_ON_DELIVERY, promised_first(placed)[0].by.casefold()}
    names = {part.by.casefold() for part in placed.settled if part.paid_later}
    return bool(names) and (paid_by is None or paid_by.casefold() in names)


def _was_treated_as_paid(view: OrderView) -> bool:
    """Return whether staff repaid an unpaid import without recording its payment, as releases up to 0.5.0 let them."""
    if view.process.receipts or is_marked_paid_later(view.placed) or view.process.shop.is_paid_later():
        return False
    return view.process.settled.get("outside", 0) > view.placed.settled_elsewhere() - promised(view.placed)


def _is_promised(part: SettledElsewhere) -> bool:
    return part.paid_later or part.by.endswith(UNPAID_SUFFIX)


# --- repayments ---


class Repayments(Struct, frozen=True, kw_only=True):
    """How outside money goes back, in the same terms for every payer."""

    is_by_staff: bool
    """Whether nobody else repays, so a debt that staff settle was repaid."""
    is_reported: bool = False
    """Whether the payer makes refunds and reports their amounts."""
    is_automatic: bool = False
    """Whether the payer is repaying the open debt without staff, or may be about to."""
    is_requested: bool = False
    """Whether the payer was asked for a refund and has not confirmed it."""
    refunded: int = 0
    """What the payer reports as refunded."""
    unassigned: int = 0
    """The part of `refunded` that is set off against no debt."""
    pending: int = 0
    """What the payer is still refunding."""


def repayments(view: OrderView) -> Repayments:
    shop = view.process.shop
    read = shop.last_read
    if read is None:
        return Repayments(is_by_staff=not view.process.shop_changes)
    is_missing = any(conflict.description == ORDER_MISSING for conflict in shop.conflicts)
    may_send = read.sends_refunds and view.process.settled.get("outside", 0) >= read.reviewed_debt
    return Repayments(
        is_by_staff=False,
        is_reported=True,
        is_automatic=not is_missing and (read.refund_status == "sent" or may_send),
        is_requested=bool(read.refund_status),
        refunded=_repaid(view, read) if read.is_paid_later else shop.refunded,
        unassigned=shop.unexplained_refunds(),
        pending=read.pending_refunds,
    )


def leave_to_staff(view: OrderView, amount: int, at: datetime) -> Changes:
    """Keep the payer from repaying this much of a new debt automatically."""
    read = view.process.shop.last_read
    if not (read and read.sends_refunds):
        return ()
    return on_process(view, replace(read, reviewed_debt=read.reviewed_debt + amount, at=at))


# --- a connected shop ---


def is_paid_in_shop(view: OrderView) -> bool:
    """Return whether the connected shop has received the payment. After a partial one, its status is `unpaid`."""
    read = view.process.shop.last_read
    return read is not None and not read.is_unpaid and read.status != "unpaid"


def has_replaced_cash(view: OrderView) -> bool:
    """Return whether the connected shop shows a payment, and does not merely assume that the carrier collects it."""
    read = view.process.shop.last_read
    return read is not None and is_paid_in_shop(view) and not read.is_paid_on_delivery


def doubt_in_shop(view: OrderView) -> str:
    """Return why the shop may expect another amount than the order's own prices give, or an empty string."""
    shop = view.process.shop
    if any(change.needs_review for change in view.process.shop_changes):
        return "the order or its payment changed in the shop"
    has_partial_payment = shop.last_read is not None and not (shop.is_unpaid() or is_paid_in_shop(view))
    is_payment_in_doubt = any(conflict.is_payment_in_doubt for conflict in shop.conflicts)
    if has_partial_payment or shop.unresolved(PARTLY_PAID) or is_payment_in_doubt or shop.unexplained_refunds():
        return "the shop shows a payment, a refund or a warning about the payment"
    if _has_other_total_in_shop(view):
        return "the total changed in the shop"
    return ""


def _has_other_total_in_shop(view: OrderView) -> bool:
    """Return whether the shop's total is neither that of the order nor that of the units that remain."""
    read = view.process.shop.last_read
    if read is None or not read.total:  # a total of 0 is unknown
        return False
    placed = view.placed
    original = view.order.original or placed
    known = (original.total.amount, placed.total.amount, gross_value(placed, units_not_cancelled(view)))
    rounding = len(placed.lines)  # the shop rounds each line differently
    return all(abs(read.total - total) > rounding for total in known)


def _repaid(view: OrderView, read: ShopOrderRead) -> int:
    """Return what has gone back for an order that is paid later. The connector also settles debts that nobody paid."""
    return view.process.settled.get("outside", 0) - view.process.settled_by_connector + read.repaid


def _reported_by_shop(view: OrderView, read: ShopOrderRead) -> OutsidePayments:
    if read.is_unpaid:
        invoiced = 0 if read.status in ENDED else promised(view.placed) - view.placed.cash_on_delivery
        cash = 0 if read.status in ENDED else _cash(view)[1]
        return OutsidePayments(invoiced=invoiced, on_delivery=cash, is_reported=True, is_due=True)
    settled = view.process.settled.get("outside", 0)
    # What the connector settled without a refund was never paid. A refund that staff also recorded counts once.
    never_paid = max(0, view.process.settled_by_connector - read.explained)
    repaid = settled - never_paid
    returned = max(repaid, read.explained) + view.process.shop.unexplained_refunds()
    received = view.placed.settled_elsewhere() - never_paid
    uncollectible = 0
    if unpaid := unpaid_cash(view):  # reads up to schema 5 counted assumed cash, and their report rows must stay
        possible = view.placed.settled_elsewhere() - view.placed.cash_on_delivery + sum(_cash(view))
        received = min(received, max(possible, returned))  # a refund of assumed cash only cancels its receipt
        uncollectible = max(0, sum(unpaid.values()) - _refunded_early(view, list(unpaid)))
    return OutsidePayments(
        received=received,
        uncollectible=uncollectible,
        returned=returned,
        unmatched_returned=returned - repaid,
        dropped=max(0, never_paid - max(_dropped_before_refunds(view), read.unrefundable)),
        is_reported=True,
    )


def _dropped_before_refunds(view: OrderView) -> int:
    shop = view.process.shop
    by_connector = [event for event in view.process.repayments if shop.is_connector(event.by)]
    return sum(event.amount.amount for event in by_connector if all(event.at < refund.at for refund in shop.refunds))


# --- a carrier ---


def is_unpaid_parcel(view: OrderView, number: int) -> bool:
    """Return whether the parcel has shipped, and the customer will never pay for it."""
    parcel = view.fulfillments.get(number)
    if parcel is None or not parcel.handed_over:
        return False
    read = view.process.shop.last_read
    if read is None:
        return bool(view.placed.cash_on_delivery and parcel.undelivered) and not may_have_paid_in_shop(view)
    is_cash_open = read.is_paid_later or read.is_paid_on_delivery
    is_cash_missing = bool(view.placed.cash_on_delivery and is_cash_open and parcel.undelivered)
    return is_cash_missing or leaves_shop_order_unpaid(view, number)


def leaves_shop_order_unpaid(view: OrderView, number: int) -> bool:
    """Return whether the parcel has shipped, and the connected shop will receive nothing for the whole order."""
    parcel = view.fulfillments.get(number)
    read = view.process.shop.last_read
    if not (read and parcel and parcel.handed_over and view.placed.total.amount):
        return False
    shipped = [n for n, each in view.fulfillments.items() if each.handed_over and each.warehouse()]
    if read.is_paid_later:
        has_money = view.process.has_recorded_payment() or any(view.fulfillments[each].delivered for each in shipped)
        if has_money or not view.placed.cash_on_delivery:
            return False
    if read.is_unpaid and (read.status == "cancelled" or parcel.undelivered == "returned"):
        return True
    return read.is_paid_on_delivery and all(view.fulfillments[each].undelivered for each in shipped)


def may_have_paid_in_shop(view: OrderView) -> bool:
    """Return whether a later export of an imported order suggests a payment."""
    if view.process.shop.is_paid_later():  # the connector would have read that payment
        return False
    return any(event.change in MAY_SHOW_PAYMENT for event in view.process.shop_changes)


def unpaid_cash(view: OrderView) -> dict[int, int]:
    """Return, by parcel number, the cash that neither the parcel nor its replacements collect."""
    if not view.placed.cash_on_delivery:
        return {}
    unpaid = {}
    by_replacements = sum(_unpaid_by_replacements(view).values())
    for number, amount in parcel_cash.shares(view).items():
        if is_unpaid_parcel(view, number):
            passed_on = parcel_cash.passed_on(view, number, parcel_cash.reshipped_units(view, number))
            failed_again = min(passed_on, by_replacements)
            by_replacements -= failed_again
            unpaid[number] = amount - passed_on + failed_again
    return {number: amount for number, amount in unpaid.items() if amount}


def reshipped_cash(view: OrderView) -> dict[str, int]:
    """Return each parcel's cash that replacements may still have to collect, by the key of the item that asks about it.

    For a replacement that does not report its cash, this order relies on the answer, or on a refund of goods that it
    delivered. A replacement whose goods are all refunded collects nothing more.
    """
    if view.returns.link or view.process.shop.reports_payment() or not view.placed.cash_on_delivery:
        return {}
    arrived = {credit.order_id for credit in view.returns.credits if not parcel_cash.claimed_cash(view, credit)}
    amounts = {}
    reported = _left_to_collect(view)
    for number in view.fulfillments:
        settlements = [item.settlement for item in parcel_cash.claims(view, number) if item.settlement]
        key, replacements = _reshipments(view, number)
        refunded = {settled.replacement_id for settled in settlements if _is_refunded_whole(view, settled)}
        if not (replacements and is_unpaid_parcel(view, number)):
            continue
        cash = parcel_cash.shares(view).get(number, 0) - unpaid_cash(view).get(number, 0)
        if replacements <= view.process.uncollected_by_replacements.keys():
            amounts[key] = min(cash, reported)
            reported -= amounts[key]
        elif replacements - arrived - refunded and key not in view.process.dismissed:
            amounts[key] = cash
    return {key: amount for key, amount in amounts.items() if amount}


def is_reported_reshipment(view: OrderView, key: str) -> bool:
    """Return whether the replacements report the `reshipped_cash` with this key, so that staff need not confirm it."""
    replacements = dict(_reshipments(view, number) for number in view.fulfillments)[key]
    return replacements <= view.process.uncollected_by_replacements.keys()


def awaited_from_replacements(view: OrderView) -> int:
    """Return the part of `reshipped_cash` that the replacements report as not collected yet."""
    reported = _left_to_collect(view)
    return min(reported, sum(reshipped_cash(view).values())) if reported else 0


def unclaimed_cash(view: OrderView) -> int:
    """Return the unpaid cash for goods whose price no claim or refund has lowered yet."""
    unpaid = unpaid_cash(view)
    if not unpaid:
        return 0
    refunded = 0 if view.process.shop.reports_payment() else _refunded_early(view, list(unpaid))
    return max(0, sum(unpaid.values()) - _claimed_cash(view) - refunded)


def is_awaited_parcel(view: OrderView, number: int) -> bool:
    """Return whether the parcel has yet to collect its cash."""
    return not (parcel_cash.has_arrived(view, number) or is_unpaid_parcel(view, number))


def has_unreported_cash(view: OrderView, number: int) -> bool:
    """Return whether the parcel's box collects cash, and nobody has reported its arrival or the payment."""
    if not view.placed.cash_on_delivery or has_replaced_cash(view):
        return False
    shares = parcel_cash.shares(view) | unreported_surplus_cash(view)
    return any(shares.get(part) and not parcel_cash.has_arrived(view, part) for part in view.same_box(number))


def unreported_surplus_cash(view: OrderView) -> dict[int, int]:
    """Return, by parcel number, the cash for cancelled goods that shipped anyway and have no reported outcome.

    The customer does not owe this cash, so it is not awaited. It counts as received once the parcel arrives.
    """
    if not view.placed.cash_on_delivery or view.returns.link or view.process.shop.reports_payment():
        return {}
    shares = {} if may_have_paid_in_shop(view) else parcel_cash.surplus_shares(view)
    return {
        n: cash for n, cash in shares.items() if is_awaited_parcel(view, n) and not view.fulfillments[n].undelivered
    }


def has_collected_cash(view: OrderView) -> bool:
    """Return whether a parcel has collected cash on delivery, or has passed it on to a replacement."""
    return _cash(view)[0] > 0


def _cash(view: OrderView) -> tuple[int, int]:
    """Return the cash that is collected, and the cash that will be."""
    if not view.placed.cash_on_delivery:
        return 0, 0
    promise = view.placed.cash_on_delivery - sum(receipt.instead_of_cash for receipt in view.process.receipts)
    if may_have_paid_in_shop(view):  # the advice for any debt tells staff to check the shop
        return promise, 0
    shares = parcel_cash.shares(view)
    awaited = sum(amount for number, amount in shares.items() if is_awaited_parcel(view, number))
    surplus = [cash for n, cash in parcel_cash.surplus_shares(view).items() if parcel_cash.has_arrived(view, n)]
    charged = sum(shares.values()) + sum(surplus)
    return charged - awaited - sum(unpaid_cash(view).values()), awaited


def _reshipments(view: OrderView, number: int) -> tuple[str, set[str]]:
    """Return the key of the item about a parcel's reshipped cash, and the IDs of the parcel's replacements."""
    settlements = [item.settlement for item in parcel_cash.claims(view, number) if item.settlement]
    replacements = {settled.replacement_id for settled in settlements if settled.replacement_id}
    return f"reshipped-{number}-{len(replacements)}", replacements


def _left_to_collect(view: OrderView) -> int:
    uncollected = view.process.uncollected_by_replacements
    unpaid = view.process.unpaid_replacements
    return sum(max(0, cash - unpaid.get(order_id, 0)) for order_id, cash in uncollected.items()) if uncollected else 0


def _is_refunded_whole(view: OrderView, reshipment: ReturnSettled) -> bool:
    refunds = [credit for credit in view.returns.credits if credit.order_id == reshipment.replacement_id]
    return by_line(reshipment.units) <= by_line(units for credit in refunds for units in credit.units)


def _unpaid_by_replacements(view: OrderView) -> dict[str, int]:
    """Claims up to release 0.5.0 stored no `ReplacementUnpaid`, so convert the cash in their value."""
    converted = Counter[str]()
    for credit in view.returns.credits:
        if credit.order_id != view.order_id:
            converted[credit.order_id] += parcel_cash.claimed_cash(view, credit)
    return {**converted, **view.process.unpaid_by_replacements()}


def _claimed_cash(view: OrderView) -> int:
    """Return by how much claims lower the price beyond their refunds. This ends if their goods arrive after all."""
    placed = view.placed
    with_cash = [credit for credit in view.returns.credits if parcel_cash.claimed_cash(view, credit)]
    if not with_cash:
        return 0
    parcels = [number for number in view.fulfillments if is_unpaid_parcel(view, number)]
    own = parcel_cash.claimed_cash(view, *parcel_cash.claim_credits(view, *parcels))
    own = max(0, own - _refunded_again(view))
    replacements = _unpaid_by_replacements(view)
    reshipped = parcel_cash.claimed_cash(view, *[each for each in with_cash if replacements.get(each.order_id)])
    unpaid = sum(unpaid_cash(view).values())
    if own <= unpaid:
        return min(own + reshipped, unpaid)
    # Another lost parcel has arrived since, so the claims also return the advance payment, but only once.
    in_advance = max(placed.total.amount, placed.settled_elsewhere()) - placed.cash_on_delivery
    return min(own, unpaid + max(0, in_advance - sum(credit.amount.amount for credit in with_cash)))


def _refunded_again(view: OrderView) -> int:
    """Return the price of what staff refunded after its claim, while a lost parcel was wrongly recorded as delivered."""
    refunds = approved_refunds(view)
    repeated = by_line(units for refund in refunds for units in refund.units) - units_not_cancelled(view)
    shipping = sum(refund.shipping for refund in refunds) - view.placed.shipping.amount
    return parcel_cash.price(view, repeated) + max(0, shipping)


def _refunded_early(view: OrderView, parcels: list[int]) -> int:
    """Return the outside refunds for the goods of these unpaid parcels that staff approved before they knew."""
    refunds = [refund for refund in approved_refunds(view) if refund.outside]
    refunds = [refund for refund in refunds if not (refund.credit and parcel_cash.claimed_cash(view, refund.credit))]
    in_other_parcels = paid_units(view)
    for number in parcels:
        in_other_parcels -= by_line(view.fulfillments[number].units) - parcel_cash.reshipped_units(view, number)
    claims = parcel_cash.claim_credits(view, *parcels)  # a claim names its parcel, so it cannot be for another one
    claimed = by_line(units for refund in refunds if refund.credit in claims for units in refund.units)
    unclaimed = by_line(units for refund in refunds for units in refund.units) - claimed
    price = parcel_cash.price(view, claimed + (unclaimed - in_other_parcels))
    if next(iter(parcel_cash.shares(view))) in parcels:  # the first parcel collects the shipping and fees
        price += sum(refund.shipping + (refund.credit.order_fees if refund.credit else 0) for refund in refunds)
    return min(price, sum(refund.outside for refund in refunds))
