"""An order's balance: what the customer has paid, what has gone back, what the goods cost, and who owes whom.

| Business event | Gateway account | Outside account |
|---|---|---|
| The order is placed | `value` + the total less `settled` | `price` + `settled`; `received` + its plain parts |
| A capture, by a worker, a checkout or staff | `received` + | |
| Staff record an awaited payment, or an excess | | `received` + |
| Staff reverse that payment | | `received` - |
| Staff keep an excess | | `net_received` - |
| A cash on delivery parcel arrives | | `received` + its cash |
| Such a parcel is lost or refused | | `price` - its cash, less earlier refunds of its goods |
| Staff reship such a parcel | | `price` + and `received` + its cash, which `Balance` awaits until it is collected |
| A claim refunds such a parcel | As a refund of its value less the unpaid cash | The same |
| An edit adds goods | `value` +, if a card pays | Otherwise `price` +; `received` +, unless paid later |
| Goods are cancelled or removed | `value` -, down to 0 | `price` - the rest |
| A worker approves a refund of the `excess` | `refunds_payable` + | |
| Staff approve a refund | `refunds_payable` +, `reductions` + | For the outside part: `reductions` +, `price` - |
| Staff withdraw that refund | The reverse | The reverse |
| A refund is paid, or a debt is settled | `returned` +, `refunds_payable` - | `returned` + |
| The shop keeps the rest of a debt | The same, but `Balance` omits it | `net_received` - |
| A refund at the provider, or a lost dispute | `returned` +, `unmatched_returned` + | |
| A connected shop refunds what was not owed | | `returned` +, `unmatched_returned` + |
| It does so for an order that is paid later | | `price` -; `returned` + what that leaves overpaid |
| A later refund deducts such money | `unmatched_returned` -, `reductions` + | |

Amounts are in minor units. Orderwright moves only the gateway's money; staff or a connected shop repay outside money.
`payer.py` says when outside money is received. The other totals follow, and only `held` can be negative:

    gateway  held             = received - returned - refunds_payable - transferred
             excess           = held + reductions - value, but at most `held`
             due              = the part of `value` that is still to be captured; `excess` leaves it out
    outside  held             = received - returned - owed_to_customer + transferred
             net_received     = received + transferred - returned, less what staff have kept
             counted_as_paid  = net_received + unmatched_returned
             owed_to_customer = counted_as_paid - price,
                                but at most `net_received`, less the cash that a replacement may still collect
             awaited          = price - counted_as_paid, but at most what is promised

So the gateway's `unmatched_returned` counts toward the `excess`, and nothing is refunded twice. Three rules complete this:

1. A parcel collects its cash in full, even after a refund. Until it arrives, that cash is `awaited` and not in `price`.
2. If `held` limits the `excess`, the rest is a reduction in the outside account, so that no granted refund lapses.
3. Outside refunds beyond `settled`, such as store credit for a card payment, are `transferred` from the gateway account.
   If the provider then returns that money too, the gateway's negative `held` lowers the limit of `owed_to_customer`.

For example, a gift card pays 50.00 and a checkout 24.90. Staff refund 10.00 as goodwill, and then cancel 30.00:

    gateway  held = 24.90 - 10.00 = 14.90    value = 0    excess = 14.90 + 10.00 - 0, limited to 14.90
    outside  price = 50.00 - 5.10 - 10.00 (rule 2) = 34.90    owed_to_customer = 50.00 - 34.90 = 15.10

`Balance.paid` is what both accounts have received. `Balance.refunded` is only the gateway's refunds.

A replacement order is free. Its goods stay in the balance of the order that was paid for, and so do refunds for them.
"""

from collections import Counter
from collections.abc import Iterator

from msgspec import Struct
from msgspec.structs import replace

from orderwright.domain.order.events import HoldReason, SettledElsewhere
from orderwright.domain.payment import Payment, failed_refunds
from orderwright.domain.payment.surcharge import capture_id, is_capture_id
from orderwright.domain.process.accounts import capture_amounts as values
from orderwright.domain.process.accounts import legacy_refunds, payer
from orderwright.domain.process.accounts.approved_refunds import approved_refunds, deductions
from orderwright.domain.process.core.events import Debt
from orderwright.domain.process.core.order_view import OrderView
from orderwright.domain.values import Money, Units


class GatewayAccount(Struct, frozen=True, kw_only=True):
    """The money at the payment gateway, whatever the goods are worth."""

    received: int
    """All captures, including the prepayment."""
    refunded: int
    """The refunds that are paid out or pending, including refunds at the provider."""
    lost: int
    """The money that was lost in disputes."""
    repaid: int
    """The money that was paid back by staff in another way."""
    refunds_payable: int
    """Approved refunds that are not sent or have failed, and that nothing has covered."""
    reductions: int
    """By how much refunds have lowered the price, apart from cancellations."""
    unmatched_returned: int
    """Refunds at the provider and lost disputes that match no known purpose."""
    transferred: int
    """The money that was transferred to the outside account."""

    @property
    def returned(self) -> int:
        return self.refunded + self.lost + self.repaid

    @property
    def held(self) -> int:
        """What the shop has and has not promised to return. It is negative if the customer got too much back."""
        return self.received - self.returned - self.refunds_payable - self.transferred

    @property
    def funds(self) -> int:
        """What counts as paid for goods."""
        return self.held + self.reductions


class OutsideAccount(Struct, frozen=True, kw_only=True):
    """The money outside the gateway, in the same terms for every payer."""

    received: int = 0
    returned: int = 0
    owed_to_customer: int = 0
    reductions: int = 0
    """By how much refunds have lowered the price, apart from cancellations."""
    unmatched_returned: int = 0
    """A connected shop's refunds that repaid no known debt."""
    transferred: int = 0
    """The money that was transferred from the gateway account."""

    awaited: int = 0
    due: int = 0
    """What a payer that reports its payments has yet to collect."""
    also_owed_if_paid: int = 0
    """What the shop also owes if all promised money turns out to have arrived."""
    credited: int = 0
    """The part of `reductions` that lowered an open invoice, so that no money goes back."""
    refundable: int = 0
    """The amount by which further refunds can lower the price, whether it is held or awaited."""

    unused: int = 0
    """The part of `OrderPlaced.settled` that exceeds the price of the goods."""
    overpaid: int = 0
    """The part of `received` that exceeds `OrderPlaced.settled`."""
    cleared: int = 0
    """The part of `total_price_decrease` and `overpaid` recorded as repaid or never to be collected."""

    @property
    def held(self) -> int:
        """What the shop has and has not promised to return. It is negative if the customer got too much back."""
        return self.received - self.returned - self.owed_to_customer + self.transferred

    @property
    def total_price_decrease(self) -> int:
        """All by which cancellations and refunds have lowered the price, whether or not the customer had paid it."""
        return self.unused + self.reductions

    @property
    def uncleared(self) -> int:
        """The price decreases and overpayments not yet cleared, including decreases of a price that was never paid."""
        return self.total_price_decrease + self.overpaid - self.cleared

    @property
    def repaid_unused(self) -> int:
        """The part of `unused` that is cleared. Repayments cover the `reductions` and `overpaid` first."""
        return min(self.unused, max(0, self.cleared - self.reductions - self.overpaid))


_NO_OUTSIDE_MONEY = OutsideAccount()


class Balance(Struct, frozen=True, kw_only=True):
    """An order's money in both accounts.

    Once the goods have shipped, `goods - net_paid` is `due + shortfall + written_off - owed` plus the price reductions
    that have gone back or are owed. Only `due` is collected; staff decide about `shortfall`.
    """

    # What the customer has paid
    received: int
    """The money that was received at the gateway."""
    elsewhere: tuple[SettledElsewhere, ...]
    """The payments outside the gateway, including what is `awaited`, whose parts are `paid_later`."""

    # What has gone back
    refunded: int
    """The refunds at the gateway, including pending refunds."""
    repaid: int
    """The money that was repaid outside the gateway, by staff or by a connected shop."""
    lost: int
    """The money that was lost in disputes."""
    disputed: int
    """What goes back if the open disputes are lost."""

    # The goods
    goods: int
    """The price of all that is not cancelled, with shipping and fees."""
    written_off: int
    """The part of `goods` that the shop will not collect."""

    # What the shop owes
    to_refund: int
    """The excess that a worker will refund."""
    gateway_refunds_payable: int
    """Approved refunds that have not reached the gateway or have failed."""
    overpaid: int
    """The excess about which staff decide."""
    failed_at_provider: int
    """Refunds that staff made at the provider, and that failed."""
    owed_outside: int

    # What the customer owes
    due: int
    """What is still to be collected, by the gateway or outside it."""
    shortfall: int
    """The value of shipped goods that `unmatched_returned` money took back, and what went back twice."""
    awaited: int = 0
    """The part of `due` that is promised outside the gateway, as by invoice or cash on delivery."""

    @property
    def paid_elsewhere(self) -> int:
        return sum(part.amount for part in self.elsewhere if not part.paid_later)

    @property
    def paid(self) -> int:
        return self.received + self.paid_elsewhere

    @property
    def returned(self) -> int:
        return self.refunded + self.repaid + self.lost

    @property
    def net_paid(self) -> int:
        return self.paid - self.returned

    @property
    def owed(self) -> int:
        at_gateway = self.to_refund + self.gateway_refunds_payable + self.overpaid + self.failed_at_provider
        return at_gateway + self.owed_outside

    def expected_elsewhere(self) -> int:
        """Return what `paid_elsewhere` will be once the promised parts have arrived."""
        return sum(part.amount for part in self.elsewhere)


class Funding(Struct, frozen=True, kw_only=True):
    """The value of goods to ship: still to be `charged`, `prepaid`, or `unpaid` because that money has gone back."""

    charged: int
    prepaid: int
    unpaid: int


# --- the balance and its accounts ---


def reported_amounts(money: Balance) -> dict[str, int]:
    """Return the balance as the API and the CLI report it."""
    return {name: getattr(money, name) for name in ("paid", "paid_elsewhere", "returned", "owed", "due", "awaited")}


def balance(view: OrderView) -> Balance:
    payment = view.payment
    placed = view.placed
    gateway = gateway_account(view)
    outside = outside_account(view)
    if view.reports_cash():  # the order that was paid for awaits this cash
        outside = replace(outside, awaited=0)
    elif view.process.uncollected_by_replacements:
        reshipped = payer.awaited_from_replacements(view)
        outside = replace(outside, received=outside.received - reshipped, awaited=outside.awaited + reshipped)
    value = values.value_not_cancelled(view).amount
    automatic = automatic_refund(view, gateway, value)
    overpaid, failed_at_provider = _owed_by_staff(view, gateway, value)

    open_disputes = [dispute.amount for dispute in payment.disputes.values() if dispute.lost is None]
    return Balance(
        received=gateway.received,
        elsewhere=tuple(_payments_elsewhere(view, outside)),
        refunded=gateway.refunded,
        repaid=gateway.repaid - _settled_but_unpaid(view) - _kept_at_gateway(view) + outside.returned,
        lost=gateway.lost,
        disputed=sum(money.amount for money in open_disputes if money.currency == placed.total.currency),
        goods=values.gross_value(placed, values.units_not_cancelled(view)),
        written_off=payment.written_off,
        to_refund=automatic,
        gateway_refunds_payable=gateway.refunds_payable,
        overpaid=overpaid,
        failed_at_provider=failed_at_provider,
        owed_outside=outside.owed_to_customer,
        due=to_charge(view, value) + max(outside.due, outside.awaited),
        shortfall=_shortfall(view, gateway),
        awaited=outside.awaited,
    )


def uncharged(view: OrderView) -> int:
    """Return what the gateway, or a shop that reports its payments, has yet to collect. Staff collect the rest of `due`."""
    return to_charge(view, values.value_not_cancelled(view).amount) + outside_account(view).due


def gateway_account(view: OrderView) -> GatewayAccount:
    payment = view.payment
    currency = view.placed.total.currency
    external = payment.refunded_externally(currency)
    lost = payment.taken_back(currency)

    # A failed refund counts only with the part that neither `external` nor `lost` has covered.
    covered = payment.replaced_refunds(currency) if external or lost else Counter[int]()
    issued = refunds_payable = 0
    repaid = repaid_debts(view)
    for number, refund in payment.refunds.items():
        if refund.currency() == currency:
            settled = refund.amount_in("elsewhere")
            issued += refund.amount_in("pending", "refunded")
            repaid += max(0, settled - covered[number])
            refunds_payable += refund.amount_in("owed", "refused", "bounced") - max(0, covered[number] - settled)

    # The known purposes of `external` and `lost`: a rejected payment, a failed refund, or a return that deducted them.
    unmatched_returned = max(0, external + lost - payment.returned_credit(currency) - covered.total())
    for_returns = min(unmatched_returned, deductions(view).external)
    unmatched_returned -= for_returns

    itemized = sum(refund.amount() for refund in payment.refunds.values() if refund.is_itemized())
    received = payment.captured_total() + payment.prepaid_remainder() + payment.captured_externally(currency)
    transferred = _transferred(view)
    return GatewayAccount(
        received=received,
        refunded=issued + external,
        lost=lost,
        repaid=repaid,
        refunds_payable=refunds_payable,
        transferred=transferred,
        reductions=transferred + itemized + for_returns + reductions_by_amount(view, received - unmatched_returned),
        unmatched_returned=unmatched_returned,
    )


def outside_account(view: OrderView, cancelling: Counter[int] | None = None) -> OutsideAccount:
    """Return the account as it will be once the units in `cancelling` are cancelled too."""
    placed = view.placed
    if not (payer.has_outside_money(view) or view.process.outside_refunds):
        return _NO_OUTSIDE_MONEY
    if cancelling:
        more = [Units(line=line.number, sku=line.sku, quantity=cancelling[line.number]) for line in placed.lines]
        view = replace(view, order=replace(view.order, cancelled=(*view.order.cancelled, *more)))
    payments = payer.outside_payments(view)
    goods = _outside_share(view)
    transferred = _transferred(view)
    # Refunds cannot lower the price below 0, except with money from the gateway account.
    reductions = min(goods + transferred, _approved_outside(view) + beyond_gateway(view))
    full_price = max(0, goods + transferred - reductions - payments.lowered - payments.uncollectible)
    price = max(0, full_price - payments.on_delivery)
    payments = payments.at_price(price)

    net_received = payments.received + transferred - payments.returned - view.process.kept_excess
    counted_as_paid = net_received + payments.unmatched_returned
    overdrawn = min(transferred, max(0, -gateway_account(view).held)) if transferred else 0
    owed_to_customer = max(0, min(counted_as_paid - price, net_received - payments.reshipped - overdrawn))
    open_invoice = max(0, min(price - counted_as_paid, payments.invoiced))
    owed_if_paid = counted_as_paid + payments.invoiced + payments.on_delivery - max(full_price, overdrawn)
    repaid_in_excess = 0 if payments.is_reported else max(0, -owed_if_paid)  # as for cash that never arrived
    unused = placed.settled_elsewhere() - goods
    not_invoiced = payments.invoiced - open_invoice
    return OutsideAccount(
        received=payments.received,
        returned=payments.returned - kept_debts(view, "outside"),
        owed_to_customer=owed_to_customer,
        reductions=reductions,
        unmatched_returned=payments.unmatched_returned,
        transferred=transferred,
        awaited=open_invoice + payments.on_delivery,
        due=full_price if payments.is_due else 0,
        also_owed_if_paid=0 if payments.is_reported else max(0, owed_if_paid - owed_to_customer),
        credited=0 if payments.is_reported else max(0, min(not_invoiced - unused, reductions + payments.lowered)),
        refundable=max(0, full_price - payments.unmatched_returned - repaid_in_excess),
        unused=unused,
        overpaid=payments.overpaid,
        cleared=view.process.settled.get("outside", 0),
    )


def _outside_share(view: OrderView) -> int:
    """Return the part of the goods' price that outside money pays. It pays for the first goods."""
    return min(_price_of_goods(view) + _uncharged_shipping_outside(view), view.placed.settled_elsewhere())


def _price_of_goods(view: OrderView) -> int:
    """Leave out the parcels that staff have settled. They use no outside money, even if it arrived only after them."""
    price = values.gross_value(view.placed, +values.units_not_cancelled(view))
    return max(0, price - sum(money.amount for money in view.payment.settled.values()))


def _uncharged_shipping_outside(view: OrderView) -> int:
    """Return the shipping that is refunded outside the gateway, if the order no longer charges any."""
    if not view.process.outside_refunds or values.incurs_fees(view.placed, +values.units_not_cancelled(view)):
        return 0
    return sum(min(refund.shipping, refund.outside) for refund in approved_refunds(view))


def _approved_outside(view: OrderView) -> int:
    return sum(refund.outside for refund in approved_refunds(view)) if view.process.outside_refunds else 0


def _transferred(view: OrderView) -> int:
    return max(0, _approved_outside(view) - view.placed.settled_elsewhere())


def beyond_gateway(view: OrderView) -> int:
    """Return the gateway's reductions that exceed its share of the goods' price."""
    if not view.payment.refunds:
        return 0
    gateway = gateway_account(view)
    beyond = surplus_funds(view, gateway, values.value_not_cancelled(view).amount) - max(0, gateway.held)
    return max(0, min(beyond, gateway.reductions - legacy_refunds.by_amount(view.payment)))


def _payments_elsewhere(view: OrderView, outside: OutsideAccount) -> Iterator[SettledElsewhere]:
    """Yield what is received or awaited of each part of `settled`, and the parcels that were paid in another way."""
    placed = view.placed
    awaited = 0 if outside.due else outside.awaited
    excess = outside.overpaid + view.process.kept_excess
    unnamed = 0 if payer.promised(placed) else excess  # otherwise it adds to the first promised part
    lapsed = placed.settled_elsewhere() + unnamed - outside.received - awaited
    for part in payer.promised_first(placed) if lapsed or awaited else placed.settled:
        amount = max(0, part.amount - lapsed)
        lapsed -= part.amount - amount
        still_open = min(amount, awaited)
        awaited -= still_open
        if amount > still_open:
            yield SettledElsewhere(by=part.by, amount=amount - still_open)
        if still_open:
            yield SettledElsewhere(by=part.by, amount=still_open, paid_later=True)
    if view.payment.collected_elsewhere or unnamed:
        yield SettledElsewhere(by="elsewhere", amount=view.payment.collected_elsewhere + unnamed)


def _settled_but_unpaid(view: OrderView) -> int:
    """Return the refunds that staff settled because of a refund at the provider, which has failed since."""
    if not view.payment.external_refunds:
        return 0
    return failed_refunds.owed_again(view.payment, view.placed.total.currency).total()


def repaid_debts(view: OrderView) -> int:
    """Return the overpayments and the failed refunds at the provider that staff have paid in another way."""
    return view.process.settled.get("overpayment", 0) + view.process.settled.get("external_refund", 0)


def kept_debts(view: OrderView, *debts: Debt) -> int:
    """Return what the shop has kept of these debts. Like repaid money, it pays for no goods and is never owed again."""
    return sum(event.amount.amount for event in view.process.repayments if event.is_kept and event.debt in debts)


def _kept_at_gateway(view: OrderView) -> int:
    """Return what `held` counts as repaid, although the shop has it. A dispute that returns a kept fee is thus no loss."""
    return kept_debts(view, "overpayment", "external_refund")


def reductions_by_amount(view: OrderView, received: int) -> int:
    """Return what staff refunded without naming goods, less the part that returned an excess."""
    payment = view.payment
    refunds = [refund for refund in payment.refunds.values() if refund.is_by_amount()]
    if not refunds:
        return -_repeated(view)
    total = sum(refund.reduction() for refund in refunds) - _repeated(view)
    if not view.order.edits:  # a refund that records no purpose first returns what exceeds the whole order's total
        ordered = values.value_ordered(view)
        beyond_total = received - payment.returned_credit(ordered.currency) - repaid_debts(view) - ordered.amount
        beyond_total -= sum(refund.amount() - refund.reduction() for refund in refunds)
        total -= legacy_refunds.part_of(payment, beyond_total)
    return total


def _repeated(view: OrderView) -> int:
    """Return the refunds by staff that were for cancelled goods, as an answer or a withdrawn automatic refund shows."""
    answered = sum(each.deducted for each in view.process.refund_decisions if each.item.startswith("cancelled-"))
    return answered + sum(refund.repeated() for refund in view.payment.refunds.values() if refund.automatic)


# --- what the shop owes ---


def refunds_due(view: OrderView) -> Iterator[Money]:
    """Yield the refunds that a worker must approve now: the excess, and at the end any money in another currency."""
    payment = view.payment
    has_unused_money = view.order.cancelled or view.order.edits or payment.prepayment_id in payment.captured
    if not (values.has_credit(view) or (payment.prepayment_id and has_unused_money)):
        return
    edit_may_use_it = view.order.editing and (view.has_unshipped_goods() or paid_for_pending_edit(view))
    if payment.has_open_dispute() or edit_may_use_it or awaits_recovery(view):
        return
    value = values.value_not_cancelled(view)
    due = automatic_refund(view, gateway_account(view), value.amount)
    if due:
        yield view.money(due)
    if not (view.has_unshipped_goods() or view.has_unpaid_shipment()):
        yield from foreign_money(view)


def awaits_recovery(view: OrderView) -> bool:
    """Return whether staff may still repeat an edit that a restore has lost, and that the excess pays for."""
    return HoldReason.RECOVERY in view.order.holds and view.has_unshipped_goods()


def foreign_money(view: OrderView) -> Iterator[Money]:
    """Yield the money in each other currency that has not gone back yet. It pays for no goods."""
    payment = view.payment
    currencies = {money.currency for money in payment.external_captures.values()} - {view.placed.total.currency}
    for currency in sorted(currencies):
        left = payment.most_refundable(currency) - _withdrawn(payment, currency)
        if left > 0:
            yield Money(amount=left, currency=currency)


def surplus_funds(view: OrderView, gateway: GatewayAccount, value: int) -> int:
    """Return the funds that goods worth `value` leave over. The result is negative if more than that has gone back."""
    payment = view.payment
    # Parcels that staff have settled need no funds, unless "paid elsewhere" meant a capture at the provider.
    settled = sum(money.amount for money in payment.settled.values())
    at_provider = sum(money.amount for key, money in payment.external_captures.items() if not is_capture_id(key))
    needed = value - max(0, settled - at_provider)
    # What the money received so far does not cover is charged later. The payment of an unapplied edit covers nothing.
    usable = gateway.received - payment.returned_credit(view.placed.total.currency) - values.unapplied_surcharges(view)
    return gateway.funds - min(needed, usable) - _refunded_uncharged_shipping(view)


def _refunded_uncharged_shipping(view: OrderView) -> int:
    """Return a refund of the shipping if the order no longer charges any, so that it is not refunded again.

    That includes a refund outside the gateway, as far as the outside money does not cover it beside the goods.
    """
    refunded = sum(min(refund.shipping, refund.amount()) for refund in view.payment.refunds.values())
    if outside := _uncharged_shipping_outside(view):
        covered = max(0, view.placed.settled_elsewhere() - _price_of_goods(view))
        refunded += max(0, outside - covered)
    return refunded if refunded and not values.incurs_fees(view.placed, values.units_not_cancelled(view)) else 0


def _excess(view: OrderView, gateway: GatewayAccount, value: int) -> int:
    return max(0, min(surplus_funds(view, gateway, value), gateway.held))


def automatic_refund(view: OrderView, gateway: GatewayAccount, value: int) -> int:
    """Return the excess that a worker refunds. Without a cancellation or an edit, that is only an unused prepayment.

    Any other overpayment may be intended, so staff decide. They also decide about a refund that they have withdrawn.
    """
    payment = view.payment
    due = _excess_not_withdrawn(view, gateway, value)
    if not due or view.order.cancelled or view.order.edits:
        return due
    unused = payment.captured.get(payment.prepayment_id)
    if not unused:
        return 0
    approved = sum(refund.amount() for refund in payment.refunds.values() if refund.automatic)
    return max(0, min(due, unused.amount - approved - gateway.unmatched_returned - repaid_debts(view)))


def _excess_not_withdrawn(view: OrderView, gateway: GatewayAccount, value: int) -> int:
    due = _excess(view, gateway, value) - _withdrawn(view.payment, view.placed.total.currency)
    return min(due, refundable_at_provider(view, gateway)) if due > 0 else 0


def _withdrawn(payment: Payment, currency: str) -> int:
    """Return the automatic refunds that staff have withdrawn, except as repetitions of their own."""
    refunds = [refund for refund in payment.refunds.values() if refund.automatic and refund.currency() == currency]
    return sum(refund.amount_in("withdrawn") for refund in refunds if not refund.repeated())


def _owed_by_staff(view: OrderView, gateway: GatewayAccount, value: int) -> tuple[int, int]:
    """Return the overpayment and the failed refunds at the provider that no worker will pay.

    A refund at the provider returns the excess first. So if it fails, the shop owes the larger of the two, not their sum.
    """
    payment = view.payment
    currency = view.placed.total.currency
    automatic = automatic_refund(view, gateway, value)
    overpaid = _excess(view, gateway, value) - automatic
    if overpaid and legacy_refunds.by_amount(payment):  # such a refund may have returned it
        reductions = reductions_by_amount(view, gateway.received - gateway.unmatched_returned)
        overpaid = max(0, overpaid - legacy_refunds.part_of(payment, reductions))
    failed = max(_unpaid_since_each_failure(view, automatic), default=0)
    if failed <= 0:
        return overpaid, 0
    still_held = gateway.held + failed_refunds.uncovered_since_settlement(payment, currency).total() - automatic
    owed = max(overpaid, min(failed, still_held))
    failed = max(0, min(failed, still_held - overpaid))
    return owed - failed, failed


def _unpaid_since_each_failure(view: OrderView, automatic: int) -> Iterator[int]:
    """Yield, for each failed refund at the provider, what has failed since then less what the shop has paid since.

    The largest result is the open claim, because a payment covers only the failures before it.
    """
    payment = view.payment
    currency = view.placed.total.currency
    failures = failed_refunds.failures_at_provider(payment, currency)
    for index, (first, _) in enumerate(failures):
        since = failures[index:]
        refunds = [refund for number, refund in payment.refunds.items() if number > first.refunds_before]
        refunded = automatic + sum(refund.amount() for refund in refunds if refund.automatic)
        repayments = [event for event in view.process.repayments if first.at is None or event.at >= first.at]
        repaid = sum(event.amount.amount for event in repayments if event.debt != "outside")
        # No automatic refund pays a settled refund, because `held` counts that as repaid.
        repeated = {number for refund, _ in since for number in refund.unsent}
        attempted = sum(refund.amount.amount for refund, _ in since)
        owed_again = min(attempted, sum(failed_refunds.owed_again(payment, currency)[number] for number in repeated))
        yield max(sum(claim for _, claim in since) - refunded, owed_again) - repaid


def refundable_at_provider(view: OrderView, gateway: GatewayAccount) -> int:
    """Return the money that is held, as far as the provider can refund it."""
    return min(gateway.held, view.payment.most_refundable(view.placed.total.currency))


def paid_for_pending_edit(view: OrderView) -> int:
    edit = view.order.editing
    return view.payment.refundable(capture_id(view.order_id, edit.number)) if edit else 0


def _shortfall(view: OrderView, gateway: GatewayAccount) -> int:
    """Return the money that went back unintentionally, as far as it leaves shipped goods unpaid or exceeds the payment."""
    payment = view.payment
    if not (payment.external_refunds or payment.disputes):
        return 0
    currency = view.placed.total.currency
    # Orderwright had sent these refunds for shipped parcels. They count as external only because a restore lost them.
    recovered = [payment.external_refunds[reference] for reference in payment.recovered_refunds]
    intended = [refund for refund in recovered if not refund.failed and refund.capture != payment.prepayment_id]
    unintended = gateway.unmatched_returned - sum(refund.amount.amount for refund in intended)
    # Staff may have repaid a part of a rejected payment that the provider then refunded in full.
    rejected = payment.returned_credit(currency)
    unintended += max(0, min(rejected, rejected + repaid_debts(view) - payment.captured_externally(currency)))
    missing = max(values.value_handed_over(view).amount - gateway.funds, -gateway.held) - _settled_but_unpaid(view)
    return max(0, min(unintended, missing - _kept_at_gateway(view)))


# --- predictions for goods worth `value` ---


def to_charge(view: OrderView, value: int) -> int:
    """Return what the gateway must still collect for goods worth `value`, which includes the goods already paid for."""
    paid = values.value_paid(view).amount + values.unused_credit(view) + view.payment.prepaid_remainder()
    return max(0, value - paid)


def to_release(view: OrderView, value: int) -> int:
    """Return the part of the authorization that is voided if only goods worth `value` remain."""
    payment = view.payment
    if payment.taken or payment.closed_by_capture:  # it is a prepayment, or a capture has already released the rest
        return 0
    return max(0, payment.remainder() - to_charge(view, value))


def to_refund(view: OrderView, value: int) -> int:
    """Return what a worker refunds if a cancellation or an edit leaves only goods worth `value`."""
    return _excess_not_withdrawn(view, gateway_account(view), value)


def funding(view: OrderView, value: int) -> Funding:
    """Return how the next goods are paid for. `value` is their value plus that of all goods already shipped."""
    shipped = values.value_handed_over(view).amount
    charged = to_charge(view, value) - to_charge(view, shipped)
    unpaid = _unpaid(view, value) - _unpaid(view, shipped)
    return Funding(charged=charged, prepaid=value - shipped - charged - unpaid, unpaid=unpaid)


def _unpaid(view: OrderView, value: int) -> int:
    """Return how much of goods worth `value` stays unpaid, because the customer got that money back or is owed it."""
    if not (view.payment.external_refunds or view.payment.disputes):
        return 0
    surplus = surplus_funds(view, gateway_account(view), value) + _kept_at_gateway(view)
    return max(0, balance(view).failed_at_provider - surplus)
