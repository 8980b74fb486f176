"""Send the actions on Oscar's order page to Orderwright. Its webhooks then update the order and cause the refunds."""

from contextlib import contextmanager
from hashlib import sha256

from orderwright import CommandRefused, Transient
from orderwright.commands import CancelOrder, CreateReturn, ReceiveReturn, RefundOrder, Resolution, ShipParcel
from oscar.apps.dashboard.orders.views import OrderDetailView
from oscar.apps.order.processing import EventHandler
from oscar.apps.payment.exceptions import PaymentError

from shop import refunds
from shop.fulfillment import client, to_minor


class OrderView(OrderDetailView):
    def get_handler(self, **kwargs):
        # Each rendered form has another CSRF token, so only a repeated submission has the same key.
        return CommandSender(sha256(self.request.POST.urlencode().encode()).hexdigest()[:32], **kwargs)


@contextmanager
def show_errors():
    """Oscar shows staff the text of a `PaymentError`."""
    try:
        yield
    except CommandRefused as refusal:
        raise PaymentError(str(refusal)) from refusal
    except Transient as error:
        raise PaymentError("Orderwright did not answer; check the order there before you try again") from error


class CommandSender(EventHandler):
    def __init__(self, key, user=None):
        super().__init__(user)
        self.key = key

    @show_errors()
    def handle_order_status_change(self, order, new_status, note_msg=None):
        if new_status != "Cancelled":
            raise PaymentError("Orderwright sets this status")
        self.send(CancelOrder(order.number))

    @show_errors()
    def handle_shipping_event(self, order, event_type, lines, line_quantities, reference=None):
        numbers = {line.line_id: line.number for line in client.get_order(order.number).lines}
        units = {numbers[str(line.pk)]: quantity for line, quantity in zip(lines, line_quantities, strict=True)}
        if event_type.name == "Shipped":
            self.send(ShipParcel(order.number, lines=units, tracking=reference))
        elif event_type.name == "Cancelled":
            self.send(CancelOrder(order.number, lines=units))
        elif event_type.name == "Returned":
            number = self.send(CreateReturn(order.number, lines=units)).effect.return_number
            self.send(ReceiveReturn(order.number, number=number, restock=True, resolution=Resolution.REFUND))

    @show_errors()
    def handle_payment_event(self, order, event_type, amount, lines=None, line_quantities=None):
        minor = to_minor(amount, order.currency)
        if event_type.name == "Refund":
            self.send(RefundOrder(order.number, amount=minor))
        elif event_type.name == "Already refunded":  # staff have refunded in the provider's own dashboard
            refunds.add_paid(order.number, minor, key=self.key)

    def send(self, command):
        result = client.execute(command, key=f"{self.key}-{type(command).__name__}")
        if result.status == "too_late":
            raise PaymentError("the goods have shipped")
        return result
