"""Say what the carrier or the store must collect for a parcel, and what a claim does with cash that it did not collect.

If the amount cannot be derived from the order, the packer gets the reason instead of an amount.
"""

from collections import Counter
from collections.abc import Sequence
from datetime import datetime
from typing import Literal

from msgspec import Struct

from orderwright.domain.errors import CommandRefused
from orderwright.domain.order.events import EditRequested
from orderwright.domain.process.accounts import parcel_cash, payer
from orderwright.domain.process.accounts.balance import outside_account
from orderwright.domain.process.core.context import Changes, after
from orderwright.domain.process.core.events import ReplacementUnpaid
from orderwright.domain.process.core.order_view import OrderView
from orderwright.domain.process.shops.changes import was_imported_unpaid
from orderwright.domain.returns import ParcelProblem, ReturnSettled
from orderwright.domain.streams import process_stream
from orderwright.domain.text import Text
from orderwright.domain.values import Money, Units, by_line

ORIGINAL_DELIVERED = "original-delivered"
"""The name of the hold on a replacement whose original parcel has arrived after all."""


class PaymentOnDelivery(Struct, frozen=True, kw_only=True):
    """What a packer must know about the payment of a parcel.

    - `collect`: the customer pays `amount` on delivery.
    - `check`: the order is cash on delivery, but a person must find out the amount, because of `reason`.
    - `unpaid`: the shop awaits another kind of payment, such as a bank transfer. `pay_later_method` names it if the
      connected shop lets its customers pay that way after shipping.

    `has_bought_label` means that the parcel has a label from Orderwright, which never requests cash on delivery.
    `lacks_label` means that staff must buy the label.
    """

    kind: Literal["collect", "check", "unpaid"]
    amount: Money | None = None
    reason: str = ""
    has_bought_label: bool = False
    lacks_label: bool = False
    pay_later_method: str = ""

    @property
    def instruction(self) -> str:
        if self.amount:
            return Text("Collect ", self.amount)
        if self.kind == "check":
            return f"Check what to collect: {self.reason}"
        if self.pay_later_method:
            return f"The customer pays later by {self.pay_later_method}"
        return "Imported unpaid, but not as cash on delivery"

    @property
    def staff_instruction(self) -> str:
        """The instruction with a warning about the label. The packing slip omits it, because the customer reads that."""
        if self.lacks_label:
            return Text(self.instruction, ". Buy a label with cash on delivery in the carrier's portal")
        if not self.has_bought_label:
            return self.instruction
        return Text(
            self.instruction,
            ". Orderwright bought the label without cash on delivery, so buy one in the carrier's portal and report "
            "its tracking number",
        )


def payment_on_delivery(
    view: OrderView, number: int, units: Sequence[Units] = (), *, tracking: str = ""
) -> PaymentOnDelivery | None:
    """Return None if the parcel is paid for, cancelled or has left.

    `units` are those of a partial shipment, and `tracking` is the number that staff report with a shipment.
    """
    placed = view.placed
    if not (placed.cash_on_delivery or was_imported_unpaid(view)):
        return None
    parcel = view.fulfillments[number]
    if parcel.has_left() or parcel.stood_down or payer.is_paid_in_shop(view):
        return None
    if not placed.cash_on_delivery:
        is_recorded = view.process.receipts and not outside_account(view).awaited
        read = view.process.shop.last_read
        method = read.payment_method if read and read.is_paid_later else ""
        return None if is_recorded else PaymentOnDelivery(kind="unpaid", pay_later_method=method)
    has_bought_label = bool(parcel.tracking) and parcel.followed and tracking in {"", parcel.tracking}
    reason = doubt(view)
    amount = 0 if reason else parcel_cash.shares(view, {number: by_line(units)}).get(number)
    if not (reason or amount):
        return None
    return PaymentOnDelivery(
        kind="check" if reason else "collect",
        amount=view.money(amount) if amount else None,
        reason=reason,
        has_bought_label=has_bought_label,
        lacks_label=parcel.buys_label() and not tracking,
    )


def due_for_parcel(view: OrderView, number: int) -> int:
    """Return what a parcel collects, also after it has left. The result is 0 if the amount is in doubt."""
    if not view.placed.cash_on_delivery or doubt(view) or payer.has_replaced_cash(view):
        return 0
    return parcel_cash.shares(view).get(number, 0)


def amount_to_collect(view: OrderView, number: int) -> Money | None:
    """Return the amount that a parcel's slip and exported address state, if any."""
    payment = payment_on_delivery(view, number)
    return payment.amount if payment else None


def cash_for_replacement(view: OrderView, settled: ReturnSettled) -> int:
    """Return the cash that the replacement takes over from the parcel. `view` may include the settlement."""
    claim = view.returns.by_number[settled.number].claim
    if not (claim and view.placed.cash_on_delivery):
        return 0
    units = by_line(settled.units)
    if not claim.parcel:  # the cancelled units of a replacement
        return parcel_cash.for_cancelled(view, units, settled.number)
    undelivered_at = view.fulfillments[claim.parcel].undelivered_at
    if not view.fulfillments[claim.parcel].undelivered or (undelivered_at and settled.at < undelivered_at):
        return 0
    earlier = parcel_cash.reshipped_units(view, claim.parcel, before=settled.number)
    total = parcel_cash.passed_on(view, claim.parcel, earlier + units)
    return total - parcel_cash.passed_on(view, claim.parcel, earlier)


def due_for_replacement(view: OrderView, number: int, settled: ReturnSettled | None = None) -> int:
    """Return what the replacement for claim `number` collects, or 0 if that is in doubt. Pass a new settlement too."""
    item = view.returns.by_number[number]
    settled = settled or item.settlement
    if not (settled and item.claim and view.placed.cash_on_delivery) or doubt(view):
        return 0
    is_unpaid = not item.claim.parcel or payer.is_unpaid_parcel(view, item.claim.parcel)
    return cash_for_replacement(view, settled) if is_unpaid else 0


def collecting_replacements(view: OrderView) -> dict[str, int]:
    """Return, by encoded order ID, the cash that replacements have taken over from the order's parcels."""
    replaced = [settled for settled in view.returns.settlements() if settled.replacement_id]
    return {each.replacement_id: due for each in replaced if (due := due_for_replacement(view, each.number))}


def report_unpaid_replacement(view: OrderView, paid: OrderView, now: datetime) -> Changes:
    """Tell the `paid` order how much of its cash the replacement `view` does not collect."""
    if not (view.returns.link and view.placed.cash_on_delivery):
        return ()
    amount = parcel_cash.cancelled_unpaid(view) + sum(payer.unpaid_cash(view).values())
    for number in view.fulfillments:  # a claim for some units does not record the parcel as undelivered
        is_refused = any(item.reason == ParcelProblem.RETURNED for item in parcel_cash.claims(view, number))
        if is_refused and payer.is_awaited_parcel(view, number):  # a parcel that only lacks units collects all its cash
            refused = view.returns.claimed(number) - parcel_cash.reshipped_units(view, number)
            amount += min(parcel_cash.price(view, refused), parcel_cash.shares(view).get(number, 0))
    if amount == paid.process.unpaid_replacements.get(view.order_id, 0):
        return ()
    event = ReplacementUnpaid(order_id=view.order_id, amount=paid.money(amount), at=now)
    return ((process_stream(paid.order_id), (event,)),)


def to_withhold(view: OrderView, paid: OrderView, settled: ReturnSettled) -> int:
    """Return the most that a claim's refund must omit, because the customer never paid it for the order `paid`.

    The lost or refused parcel has already lowered the price by this cash. A credit's `amount` is the money that goes
    back, as emails, webhooks and reports state it, so the claim approves only the rest.
    """
    claim = view.returns.by_number[settled.number].claim
    if not (claim and view.placed.cash_on_delivery):
        return 0
    if not view.returns.link:
        return payer.unclaimed_cash(view) if claim.parcel in payer.unpaid_cash(view) else 0
    if claim.parcel and parcel_cash.has_arrived(view, claim.parcel):
        return 0
    return payer.unclaimed_cash(after(paid, report_unpaid_replacement(view, paid, settled.at)))


def require_collected(view: OrderView, quantities: Counter[int], refundable: Counter[int], *, shipping: bool) -> None:
    """Refuse a refund without a claim if it includes unpaid cash. Without units and shipping, it is for everything.

    The balance would owe nothing for that cash, so the command would approve a refund that the customer never gets.
    """
    unpaid = list(payer.unpaid_cash(view))
    if not unpaid:
        return
    if quantities or shipping:
        unclaimed = [by_line(view.fulfillments[number].units) - view.returns.claimed(number) for number in unpaid]
        in_unpaid_parcels = sum(unclaimed, Counter[int]())
        has_unpaid_units = bool((quantities - (refundable - in_unpaid_parcels)) & in_unpaid_parcels)
        has_unpaid_shipping = shipping and next(iter(parcel_cash.shares(view))) in unpaid
        if not ((has_unpaid_units or has_unpaid_shipping) and payer.unclaimed_cash(view)):
            return
    raise CommandRefused(
        f"parcel {unpaid[0]} collected no cash on delivery, so this refund includes money that the customer never paid. "
        "Refund the parcel instead, which deducts that money, or select only what the customer has paid for",
        code="not_refundable",
    )


def doubt(view: OrderView) -> str:
    """Return why the order's own prices may not be what the customer owes, or an empty string."""
    if view.returns.link and not view.returns.link.to_collect:
        return "this replaces a cash on delivery parcel that was not delivered"
    if any(hold.name == ORIGINAL_DELIVERED for hold in view.order.all_holds):
        return "the original parcel was delivered after all"
    if reason := payer.doubt_in_shop(view):
        return reason
    if view.placed.cash_on_delivery and any(parcel.boxes for parcel in view.fulfillments.values()):
        return "the warehouse has shipped a part of the order, and did not report what that part collects"
    if _may_have_moved_advance_payment(view):
        return "the order is partly paid, and was edited after another parcel had left"
    return ""


def _may_have_moved_advance_payment(view: OrderView) -> bool:
    """Return whether an edit may have changed the share of a parcel that had already collected its amount."""
    if not 0 < view.placed.cash_on_delivery < view.placed.total.amount:
        return False
    parcels = [parcel for _, parcel in sorted(view.fulfillments.items()) if parcel.warehouse()]
    departures = [parcel.left_at for parcel in parcels if parcel.left_at]
    edits = view.order.edits
    if all(parcel.left_at for parcel in parcels[: len(departures)]):  # added goods then change only later parcels
        edits = tuple(edit for edit in edits if not (edit.request.paid_later or _only_adds_goods(edit.request)))
    times = [edit.applied_at for edit in edits if edit.applied_at]
    return bool(departures and times) and min(departures) <= max(times)


def _only_adds_goods(request: EditRequested) -> bool:
    """Return whether the edit needs no payment, and adds no download, whose price the first parcel would collect."""
    return not (request.due or request.units or any(line.digital for line in request.lines))
