"""Submit each order to Orderwright in the transaction that saves it."""

from babel.numbers import get_currency_precision
from django.db import connection, transaction
from orderwright import Refusal, outbox
from oscar.apps.checkout.views import PaymentDetailsView
from oscar.apps.order.exceptions import UnableToPlaceOrder


class CheckoutView(PaymentDetailsView):
    payment_token = "tok_test"  # for the simulator; a real shop sets its provider's token in handle_payment

    @transaction.atomic  # Oscar catches this method's exceptions, so ATOMIC_REQUESTS would not roll back
    def handle_order_placement(self, *args, **kwargs):
        return super().handle_order_placement(*args, **kwargs)

    def handle_successful_order(self, order):
        try:
            outbox.submit(connection, to_document(order, self.payment_token))
        except Refusal as refusal:
            raise UnableToPlaceOrder(str(refusal)) from refusal
        return super().handle_successful_order(order)


def to_document(order, payment_token):
    scale, address = 10 ** get_currency_precision(order.currency), order.shipping_address
    return {
        "order_id": str(order.number),
        "customer_id": str(order.user_id) if order.user_id else None,
        "email": order.email,
        "currency": order.currency,
        "shipping": round(order.shipping_incl_tax * scale),
        "total": round(order.total_incl_tax * scale),
        "payment": {"token": payment_token},
        "lines": [
            {
                "line_id": str(line.pk),
                "sku": line.partner_sku,
                "name": line.title,
                "quantity": line.quantity,
                "amount": round(line.line_price_incl_tax * scale),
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
