"""Apply Orderwright's webhooks to Oscar's orders and stock. A repeated or late webhook has no effect."""

from django.conf import settings
from django.db import transaction
from django.http import HttpResponse
from django.views.decorators.csrf import csrf_exempt
from oscar.apps.order.models import Order, ShippingEventType
from oscar.apps.partner.models import StockRecord
from standardwebhooks import Webhook, WebhookVerificationError

from shop import refunds
from shop.fulfillment import client
from shop.models import StockUpdate


@csrf_exempt
@transaction.non_atomic_requests  # a refund needs several transactions
def receive(request):
    if not settings.WEBHOOK_SECRET:
        return HttpResponse("Set SHOP_WEBHOOK_SECRET", status=503)
    try:
        event = Webhook(settings.WEBHOOK_SECRET).verify(request.body, dict(request.headers))
    except (WebhookVerificationError, ValueError):
        return HttpResponse(status=400)
    data = event["data"]
    is_own_order = Order.objects.filter(number=data.get("order_id")).exists()
    if event["type"] == "stock.changed":
        update_stock(data, event["sequence"])
    elif is_own_order and event["type"] == "payment.owed":
        refunds.process(data["order_id"], data)
    elif is_own_order:
        update_order(event["type"], data, request.headers["webhook-id"])
    return HttpResponse(status=204)


@transaction.atomic
def update_stock(level, sequence):
    """This shop has one warehouse. `available` already excludes the reserved and the allocated units."""
    latest, _ = StockUpdate.objects.select_for_update().get_or_create(sku=level["sku"])
    if sequence > latest.sequence:
        StockRecord.objects.filter(partner_sku=level["sku"]).update(num_in_stock=level["available"], num_allocated=0)
        latest.sequence = sequence
        latest.save()


@transaction.atomic
def update_order(kind, data, webhook_id):
    order = Order.objects.select_for_update().get(number=data["order_id"])
    if kind == "parcel.shipped":
        tracking = f"{data['carrier'] or ''} {data['tracking_number'] or ''}"
        add_event(order, "Shipped", data["lines"], f"Parcel {data['parcel']}: {tracking} ({webhook_id})")
    elif kind == "order.cancelled":
        add_event(order, "Cancelled", data["lines"], f"By {data['actor']} ({webhook_id})")
    elif kind == "return.received":
        add_event(order, "Returned", data["restocked"] + data["written_off"], f"Return {data['number']} ({webhook_id})")
    fulfilled = client.get_order(order.number)
    if fulfilled.outcome:
        order.set_status(fulfilled.outcome.replace("_", " ").capitalize())
    elif fulfilled.fulfillment_status == "fulfilled":
        order.set_status("Shipped")


def add_event(order, name, lines, notes):
    event, is_new = order.shipping_events.get_or_create(
        event_type=ShippingEventType.objects.get(name=name), notes=notes
    )
    if not is_new:
        return
    for line in order.lines.all():
        if quantity := sum(units["quantity"] for units in lines if units["line_id"] == str(line.pk)):
            event.line_quantities.create(line=line, quantity=quantity)
