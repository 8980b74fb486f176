"""Serve the django-oscar example for `oscar_shop_driver.py`, which can pause a refund at each of its steps.

A request pauses if the working directory has a named pipe such as `100001.after_paying`. It opens and deletes the
pipe, and continues when the test closes its end.
"""

import sys
from decimal import Decimal
from pathlib import Path

import django
from django.apps import apps
from django.conf import settings
from django.core.management import call_command
from django.core.servers.basehttp import run
from django.core.wsgi import get_wsgi_application


def create_shop():
    # Creating Oscar's tables directly is much faster than applying its migrations.
    settings.MIGRATION_MODULES = {app.label: None for app in apps.get_app_configs() if app.label != "shop"}
    call_command("migrate", run_syncdb=True, verbosity=0)
    call_command("create_catalog")
    apps.get_model("auth.User").objects.create_superuser("staff", "staff@shop.example", "password")

    # Three mugs cost 19.31, which three does not divide.
    cup = apps.get_model("partner.StockRecord").objects.get()
    mug = apps.get_model("catalogue.Product").objects.create(title="Mug", product_class=cup.product.product_class)
    mug.stockrecords.create(partner=cup.partner, partner_sku="MUG", price=Decimal("7.77"))
    mugs = apps.get_model("offer.Range").objects.create(name="Mugs")
    mugs.add_product(mug)
    apps.get_model("offer.ConditionalOffer").objects.create(
        name="Three mugs",
        condition=apps.get_model("offer.Condition").objects.create(range=mugs, type="Count", value=3),
        benefit=apps.get_model("offer.Benefit").objects.create(range=mugs, type="Absolute", value=4),
    )


def add_pauses(owner, name, step):
    function = getattr(owner, name)

    def with_pauses(subject, *args, **kwargs):
        if not isinstance(subject, str) and type(subject).__name__ != "SettleMoneyOwed":
            return function(subject, *args, **kwargs)
        number = getattr(subject, "order_id", subject)
        pause(Path(f"{number}.before_{step}"))
        result = function(subject, *args, **kwargs)
        pause(Path(f"{number}.after_{step}"))
        return result

    setattr(owner, name, with_pauses)


def pause(pipe):
    if pipe.exists():
        with pipe.open("rb") as reader:
            pipe.unlink()
            reader.read()


if __name__ == "__main__":
    django.setup()
    from shop import fulfillment, provider

    if not Path("created").exists():
        create_shop()
        Path("created").touch()
    add_pauses(provider, "refund", "paying")
    add_pauses(fulfillment.client, "execute", "recording")
    run("127.0.0.1", int(sys.argv[1]), get_wsgi_application(), threading=True)
