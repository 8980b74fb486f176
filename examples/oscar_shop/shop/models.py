from django.db import models


class Refund(models.Model):
    """One refund at the payment provider, in minor units. `key` is the idempotency key there and in Orderwright."""

    key = models.CharField(primary_key=True, max_length=64)
    order = models.ForeignKey("order.Order", models.PROTECT, related_name="refunds")
    amount = models.PositiveBigIntegerField()
    item = models.TextField(default="unknown")
    keep_rest = models.BooleanField(default=False)
    state = models.TextField(default="planned")  # then "paid", then "recorded"


class StockUpdate(models.Model):
    """The `sequence` of the latest `stock.changed` webhook that was applied to a SKU."""

    sku = models.TextField(primary_key=True)
    sequence = models.BigIntegerField(default=0)
