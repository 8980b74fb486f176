"""The outgoing webhook events about payments and money owed. The package docstring states the rules for payloads."""

from typing import Any, get_args

from orderwright.application.back_office.outgoing_webhooks.events.base import ActorPayload, EventType
from orderwright.application.pipeline.feed.envelope import Envelope
from orderwright.domain import payment
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.payment.surcharge import capture_id, edit_of
from orderwright.domain.process import OrderStreamEvent, OrderView
from orderwright.domain.process.accounts.balance import outside_account
from orderwright.domain.process.payments.money_owed import money_owed, needs_review


class PaymentChange(ActorPayload, frozen=True, kw_only=True):
    """`amount` is in minor units. `reference` is the payment provider's ID, which several events can share.

    `edit` is set if the event concerns the second payment of that order edit.
    """

    amount: int
    currency: str
    reference: str | None
    parcel: int | None
    edit: int | None


class MoneyOwed(ActorPayload, frozen=True, kw_only=True):
    """`amount` is all that is still open, in minor units, and `item` is the key for `settle-money-owed`.

    If nothing is owed any longer, they are 0 and null. `needs_review` is false only if the storefront is to repay the
    amount now, which requires the setting `repaid_by`. Otherwise, the order's needs-attention item tells staff what to do.
    """

    amount: int
    currency: str
    item: str | None
    needs_review: bool


def money_owed_payload(view: OrderView) -> MoneyOwed:
    order_id = decode_id(view.order_id)
    for item in money_owed(view) if outside_account(view).owed_to_customer else ():
        if item.debt == "outside" and item.amount:
            return MoneyOwed(
                order_id=order_id,
                amount=item.amount.amount,
                currency=item.amount.currency,
                item=item.key,
                needs_review=needs_review(view),
            )
    return MoneyOwed(order_id=order_id, amount=0, currency=view.placed.total.currency, item=None, needs_review=False)


def _owed(_envelope: Envelope[Any], view: OrderView) -> MoneyOwed:
    """`MessageBuilder` selects the events that change the payload, and passes a view of all the order's streams."""
    return money_owed_payload(view)


def _payment(envelope: Envelope[Any], view: OrderView) -> PaymentChange | None:
    event, money = envelope.event, envelope.event.amount
    if not money.amount:
        return None
    reference = getattr(event, "reference", None) or getattr(event, "payment", None)
    edits = {decode_id(capture_id(view.order_id, number)): number for number in view.payment.surcharges}
    edit = edit_of(event) or edits.get(getattr(event, "fulfillment_id", ""))
    return PaymentChange(
        order_id=decode_id(view.order_id),
        amount=money.amount,
        currency=money.currency,
        reference=reference,
        parcel=envelope.parcel,
        edit=edit,
    )


OWED = EventType(
    "payment.owed",
    "What the shop must repay outside the gateway has changed, "
    "as after a cancellation, refund, return, edit, withdrawal or recorded repayment.",
    get_args(OrderStreamEvent),
    _owed,
)
EVENT_TYPES = (
    EventType(
        "payment.captured",
        "A worker captured money, or a person did so at the payment provider. "
        "A payment captured at checkout is reported as parcels ship, and the second payment of an edit at once.",
        (payment.Captured, payment.CapturedExternally),
        _payment,
    ),
    EventType(
        "payment.refunded",
        "The provider paid a refund. A refund that covers several captures sends one event for each.",
        (payment.Refunded, payment.RefundedExternally),
        _payment,
    ),
    EventType(
        "payment.refund_failed",
        "A refund failed after `payment.refunded` was sent for it.",
        (payment.RefundBounced, payment.ExternalRefundFailed),
        _payment,
    ),
    OWED,
)
