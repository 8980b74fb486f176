from django.core.management import BaseCommand
from orderwright.commands import ReceiveStock

from shop.fulfillment import client


class Command(BaseCommand):
    help = "Report a supplier's delivery to Orderwright, whose webhook then updates Oscar's stock."

    def add_arguments(self, parser):
        parser.add_argument("sku")
        parser.add_argument("quantity", type=int)
        parser.add_argument("delivery")

    def handle(self, sku, quantity, delivery, **_options):
        client.execute(ReceiveStock("MAIN", sku, quantity, delivery=delivery))
