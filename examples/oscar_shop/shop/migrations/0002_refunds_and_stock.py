from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = (("shop", "0001_outbox"), ("order", "__first__"))
    operations = (
        migrations.CreateModel(
            "Refund",
            [
                ("key", models.CharField(primary_key=True, max_length=64, serialize=False)),
                ("order", models.ForeignKey("order.Order", models.PROTECT, related_name="refunds")),
                ("amount", models.PositiveBigIntegerField()),
                ("item", models.TextField(default="unknown")),
                ("keep_rest", models.BooleanField(default=False)),
                ("state", models.TextField(default="planned")),
            ],
        ),
        migrations.CreateModel(
            "StockUpdate",
            [
                ("sku", models.TextField(primary_key=True, serialize=False)),
                ("sequence", models.BigIntegerField(default=0)),
            ],
        ),
    )
