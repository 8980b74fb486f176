"""Compare the money that the shop holds for an order with the price of the goods that the customer keeps or awaits.

The amounts come from the provider's ledger and from the model's own orders and commands. Each function yields
violations, whose first word names the invariant.
"""

from orderwright.domain.order import HoldReason
from orderwright.domain.process.accounts.balance import balance
from orderwright.domain.process.attention.order_problems import order_items
from orderwright.domain.process.core.attention_item import Kind
from tests.kit.goods.purchase import DOWNLOAD, SHIPPING, ordered

PAID_IN_ADVANCE = {"prepaid", "elsewhere"}


def at_rest(model, purchase, view):
    """Money that the shop owes must be refunded or listed for a person, and only once."""
    items = order_items(view)
    if purchase.unrecorded and any(item.key.startswith("invoice-") for item in items):
        return  # the clerk's answer lists what is owed
    if 0 < balance(view).awaited < purchase.unrecorded:
        return  # it is listed as unpaid, and the clerk records the payment
    listed = sum(item.amount.amount for item in items if item.kind is Kind.MONEY_OWED)
    paid = _paid(model, purchase)
    returned = _returned(model, purchase)
    price = _price(purchase, view)
    excess = paid + purchase.written_off - returned - listed - price
    state = f"{view.order_id} paid {paid} and got {returned} back, {listed} is listed, and its goods cost {price}"
    # Orderwright learns of a prepayment when it verifies it, and a pending edit may still use the money.
    is_settled = not purchase.pending and (purchase.way != "prepaid" or view.payment.authorized or view.order.closed)
    if is_settled and excess > _rounding(purchase, view):
        yield f"owed: {state}"
    if is_settled and listed > paid - returned:
        yield f"holds: {state}"
    # Goods that shipped after their cancellation can use up a prepayment, and the order then waits for the rest.
    awaits_rest = HoldReason.AWAITING_PAYMENT in view.order.holds and any(
        p.accepted for p in view.fulfillments.values()
    )
    is_paid_in_full = purchase.way in PAID_IN_ADVANCE and not (view.has_unpaid_shipment() or awaits_rest)
    if is_paid_in_full and -excess > _rounding(purchase, view) + _uncharged_shipping(purchase, view):
        yield f"refunded twice: {state}"
    recorded = balance(view)
    if is_settled and (recorded.paid, recorded.returned) != (paid - purchase.unrecorded, returned):
        yield f"balance: {state}, but its balance is {recorded}"


def of_lost_boxes(model, purchase, boxes):
    """A lost parcel must be listed until staff have refunded or replaced it, unless their goodwill covers its price."""
    for box in boxes:
        if not box.is_lost or box.resolution:
            continue
        price = sum(purchase.line(units.line).price(units.quantity) for units in box.units)
        is_covered = purchase.goodwill and price <= purchase.goodwill
        if not is_covered and f"parcel-{box.number}" not in model.shop.items(purchase.order_id):
            yield f"owed: {box} is lost, and no item says so"


def at_the_end(model, purchase, view):
    """The customer must have paid exactly the price, and nothing may remain on hold on the card."""
    paid = _paid(model, purchase) + purchase.written_off - _returned(model, purchase)
    price = _price(purchase, view)
    rounding = _rounding(purchase, view)
    if not price - rounding - _uncharged_shipping(purchase, view) <= paid <= price + rounding:
        yield f"amount: the customer of {view.order_id} paid {paid} for goods that cost {price}"
    for_refused_edits = sum(edit.due for edit in purchase.edits if edit.is_cash and not edit.is_applied)
    if (paid_back := model.desk.clerk.paid_back[view.order_id] - purchase.repaid) != for_refused_edits:
        yield f"amount: the customer of {view.order_id} got {paid_back} for refused edits of {for_refused_edits}"
    if model.shop.has_stripe and (on_hold := model.shop.provider.capturable(view.order_id)):
        yield f"authorization: {on_hold} of {view.order_id} is still on hold"


def refunded_units(purchase, view):
    """Return the quantities by line that staff have refunded, with or without a return or a claim."""
    return ordered(view, [*purchase.refunded, *(units for credit in view.returns.credits for units in credit.units)])


def _uncharged_shipping(purchase, view):
    """Return a refund of the shipping that the customer may keep after a swap for a download."""
    has_new_download = any(line.sku == DOWNLOAD for edit in purchase.edits for line in edit.added.values())
    is_uncharged = purchase.is_shipping_refunded and not purchase.has_shipping(purchase.kept(view))
    return SHIPPING if has_new_download and is_uncharged else 0


def _paid(model, purchase):
    return sum(amount for _, amount in model.shop.provider.captures(purchase.order_id)) + purchase.paid_elsewhere


def _returned(model, purchase):
    return model.shop.provider.refunded(purchase.order_id) + purchase.repaid


def _price(purchase, view):
    """Return the price of all that is not cancelled, less the refunds that staff have decided on.

    No refund returns what staff have written off or collected for unpaid parcels. See manage-orders.md.
    """
    kept = purchase.kept(view)
    refunds = sum(purchase.line(number).price(units) for number, units in refunded_units(purchase, view).items())
    if purchase.is_shipping_refunded and purchase.has_shipping(kept):
        refunds += SHIPPING
    return max(
        purchase.written_off + purchase.collected_for_parcels, purchase.value(kept) - refunds - purchase.goodwill
    )


def _rounding(purchase, view):
    """The model knows the price of a bundle's component only to the nearest cent. See "Sell bundles" in stock.md."""
    return sum(units for number, units in refunded_units(purchase, view).items() if number in purchase.components)
