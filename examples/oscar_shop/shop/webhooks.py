"""Copy the status and tracking numbers from Orderwright's webhooks to the order. A repeated webhook has no effect."""

from django.conf import settings
from django.http import HttpResponse
from django.views.decorators.csrf import csrf_exempt
from oscar.apps.order.models import Order, ShippingEventType
from standardwebhooks import Webhook, WebhookVerificationError


@csrf_exempt
def receive(request):
    if not settings.WEBHOOK_SECRET:
        return HttpResponse("Set SHOP_WEBHOOK_SECRET", status=503)
    try:
        event = Webhook(settings.WEBHOOK_SECRET).verify(request.body, dict(request.headers))
    except (WebhookVerificationError, ValueError):
        return HttpResponse(status=400)
    order = Order.objects.select_for_update().filter(number=event["data"].get("order_id")).first()
    if order and event["type"] == "parcel.shipped":
        record_parcel(order, event["data"])
    elif order and event["type"] == "order.closed":
        order.set_status(event["data"]["outcome"].replace("_", " ").capitalize())
    return HttpResponse(status=204)


def record_parcel(order, parcel):
    shipped, _ = ShippingEventType.objects.get_or_create(name="Shipped")
    notes = f"Parcel {parcel['parcel']}: {parcel['carrier'] or ''} {parcel['tracking_number'] or ''}"
    event, created = order.shipping_events.get_or_create(event_type=shipped, notes=notes)
    for line in parcel["lines"] if created else ():
        event.line_quantities.create(line=order.lines.get(pk=line["line_id"]), quantity=line["quantity"])
    if order.status == "Pending" and all(line.has_shipping_event_occurred(shipped) for line in order.lines.all()):
        order.set_status("Shipped")
