"""Reserve the stock, take the payment, and submit the order to Orderwright in the transaction that saves it."""

from contextlib import suppress
from datetime import UTC, datetime, timedelta
from decimal import Decimal

from django.db import connection, transaction
from orderwright import CommandRefused, Refusal, Transient, outbox
from orderwright.commands import ReleaseReservation, ReserveStock
from oscar.apps.checkout.views import PaymentDetailsView
from oscar.apps.order.exceptions import UnableToPlaceOrder
from oscar.apps.payment.exceptions import UnableToTakePayment
from oscar.apps.payment.models import Source, SourceType
from oscar.apps.shipping.methods import FixedPrice
from oscar.apps.shipping.repository import Repository

from shop import provider
from shop.fulfillment import client, to_minor

Repository.methods = (FixedPrice(Decimal("4.90"), Decimal("4.90")),)  # a real shop forks Oscar's shipping app instead


class CheckoutView(PaymentDetailsView):
    def handle_payment(self, order_number, total, **_kwargs):
        reserve(str(order_number), self.request.basket)
        amount = to_minor(total.incl_tax, total.currency)
        provider.charge(str(order_number), amount, key=f"{order_number}-{amount}")
        card, _ = SourceType.objects.get_or_create(name="Card")
        self.add_payment_source(Source(source_type=card, currency=total.currency, amount_debited=total.incl_tax))

    def restore_frozen_basket(self):
        """Oscar calls this after any failure. The customer could not try again while the last units were reserved."""
        with suppress(Transient):  # the reservation then expires
            client.execute(ReleaseReservation(str(self.checkout_session.get_order_number())))
        super().restore_frozen_basket()

    @transaction.atomic  # Oscar catches this method's exceptions, so ATOMIC_REQUESTS would not roll back
    def handle_order_placement(self, *args, **kwargs):
        return super().handle_order_placement(*args, **kwargs)

    def handle_successful_order(self, order):
        try:
            outbox.submit(connection, to_document(order))
        except Refusal as refusal:
            raise UnableToPlaceOrder(str(refusal)) from refusal
        return super().handle_successful_order(order)


def reserve(reference, basket):
    lines = [(line.stockrecord.partner_sku, line.quantity) for line in basket.all_lines()]
    try:
        with suppress(Transient):  # this shop keeps selling while Orderwright is down, and risks a backorder
            client.execute(ReserveStock(reference, lines, datetime.now(UTC) + timedelta(minutes=15)))
    except CommandRefused as refusal:
        if refusal.code != "insufficient_stock":
            raise
        raise UnableToTakePayment("Some items in your basket have just sold out. You were not charged.") from refusal


def to_document(order):
    address = order.shipping_address
    total = to_minor(order.total_incl_tax, order.currency)
    return {
        "order_id": str(order.number),
        "reservation": str(order.number),
        "customer_id": str(order.user_id) if order.user_id else None,
        "email": order.email,
        "ordered_at": order.date_placed.isoformat(),
        "currency": order.currency,
        "shipping": to_minor(order.shipping_incl_tax, order.currency),
        "total": total,
        "settled": [{"by": "Card", "amount": total}],
        "lines": [
            {
                "line_id": str(line.pk),
                "sku": line.partner_sku,
                "name": line.title,
                "quantity": line.quantity,
                "amount": to_minor(line.line_price_incl_tax, order.currency),
            }
            for line in order.lines.all()
        ],
        "ship_to": {
            "name": address.name,
            "street": address.line1,
            "street2": f"{address.line2} {address.line3}".strip() or None,
            "city": address.city,
            "region": address.state or None,
            "postal_code": address.postcode or None,
            "country": address.country_id,
        },
    }
