"""Continue an order that staff cancelled or trashed in the shop, and then restored.

A cancellation is final in Orderwright. If nothing had shipped, the connector therefore imports the shop's order again as
the cancelled order's successor, which takes over the payment and the link to the shop. The successor's ID follows from
the cancelled order's, so a repeated import finds it. It starts on hold, because it lacks what operators did before.
"""

from msgspec import structs

from orderwright.application.connectors.imports.order_conversion import ImportOptions
from orderwright.application.connectors.shops.api import OrderSnapshot
from orderwright.application.connectors.shops.conversion import to_submission
from orderwright.application.connectors.shops.draft import Draft
from orderwright.application.connectors.shops.refunds import settle_debt, unsettled_decrease
from orderwright.application.pipeline.submission import OrderSubmission
from orderwright.domain.errors import CommandRefused
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.order import ShopPaymentReversed
from orderwright.domain.process import MoneyOwedSettled, OrderView

SUFFIX = "-2"


def can_continue(draft: Draft, order: OrderSnapshot, options: ImportOptions) -> bool:
    """Return whether a successor can ship: no goods have left, and the earlier payment still covers the order."""
    view = draft.view
    physical = [parcel for parcel in view.fulfillments.values() if parcel.created and parcel.created.warehouse]
    if not view.order.is_ending() or view.is_erased or any(parcel.has_left() for parcel in physical):
        return False
    if view.process.has_recorded_payment() or (
        order.pays_later and order.assumes_payment() and not draft.last_read.is_unpaid
    ):
        return False  # the successor would ask for the payment again
    if draft.last_read.is_paid_later and draft.context.recorded(ShopPaymentReversed):
        return False  # the successor would count that payment again
    settlements = draft.context.recorded(MoneyOwedSettled)
    if any(not view.process.shop.is_connector(event.by) for event in settlements):  # an operator has repaid money
        return False
    try:
        return to_submission(order, options).total <= view.placed.settled_elsewhere()
    except CommandRefused:
        return False


def successor_submission(order_id: str, order: OrderSnapshot, options: ImportOptions) -> OrderSubmission:
    """Convert the order. Without the shop's number, the intake does not take it for the cancelled order."""
    submission = to_submission(order, options)
    return submission.model_copy(update={"order_id": order_id + SUFFIX, "shop_order_number": None})


def pass_on_payment(draft: Draft, successor: OrderView) -> None:
    """Settle the cancelled order's debt, except for the amount by which the successor costs less."""
    placed = successor.order.original or successor.placed
    lowered = draft.view.placed.settled_elsewhere() - placed.total.amount
    settle_debt(draft, unsettled_decrease(draft.view) - lowered)
    read = structs.replace(draft.last_read, successor=decode_id(successor.order_id), at=draft.context.now)
    draft.record(read)
