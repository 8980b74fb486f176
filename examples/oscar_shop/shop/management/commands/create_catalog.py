from decimal import Decimal

from django.core.management import BaseCommand
from oscar.apps.address.models import Country
from oscar.apps.catalogue.models import Product, ProductClass
from oscar.apps.order.models import PaymentEventType, ShippingEventType
from oscar.apps.partner.models import Partner


class Command(BaseCommand):
    help = "Create one product, one shipping country, and the actions of the order page."

    def handle(self, **_options):
        Country.objects.get_or_create(iso_3166_1_a2="GB", printable_name="United Kingdom", is_shipping_country=True)
        cups, _ = ProductClass.objects.get_or_create(name="Cups")
        product, _ = Product.objects.get_or_create(title="Blue cup", product_class=cups)
        partner, _ = Partner.objects.get_or_create(name="Main warehouse")
        product.stockrecords.get_or_create(partner=partner, partner_sku="CUP-BLUE", price=Decimal("12.95"))
        for name in ("Shipped", "Cancelled", "Returned"):
            ShippingEventType.objects.get_or_create(name=name)
        for name in ("Refund", "Already refunded"):
            PaymentEventType.objects.get_or_create(name=name)
