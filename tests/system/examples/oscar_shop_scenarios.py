"""Tests of the django-oscar example, written as a shop would write them. `test_oscar_shop.py` runs them."""

import json
import os
import subprocess
import sys
from threading import Thread
from unittest import mock
from wsgiref.simple_server import make_server

import pytest
from django.apps import apps
from django.conf import settings
from django.core.management import call_command
from django.core.wsgi import get_wsgi_application
from django.db import connection
from django.test import Client
from standardwebhooks import Webhook

from orderwright import outbox

application = get_wsgi_application()
Order, Product = apps.get_model("order.Order"), apps.get_model("catalogue.Product")
ADDRESS = {"first_name": "Test", "last_name": "Customer", "line1": "1 Test St", "line4": "Leeds", "postcode": "LS1 1AA"}
WEBHOOK_PATH = "/webhooks/orderwright/"


@pytest.fixture(scope="module", autouse=True)
def _catalog():
    # Creating Oscar's tables directly is much faster than applying its migrations.
    settings.MIGRATION_MODULES = {app.label: None for app in apps.get_app_configs() if app.label != "shop"}
    settings.ALLOWED_HOSTS = ["testserver", "127.0.0.1"]
    call_command("migrate", run_syncdb=True, verbosity=0)
    call_command("create_catalog")
    apps.get_model("partner.StockRecord").objects.update(num_in_stock=10)


@pytest.fixture
def orderwright_settings():
    return {
        "outbox_url": os.environ["SHOP_DATABASE_URL"],
        "webhook_allowed_networks": "127.0.0.0/8",
        "warehouses": "MAIN",
    }


@pytest.fixture
def webhook_url():
    with make_server("127.0.0.1", 0, application) as server:
        Thread(target=server.serve_forever, daemon=True).start()
        yield f"http://127.0.0.1:{server.server_port}{WEBHOOK_PATH}"
        server.shutdown()


def orderwright(*arguments):
    return subprocess.check_output([sys.executable, "-m", "orderwright", *arguments], timeout=60)


def buy_two_cups():
    browser = Client()
    assert b"Blue cup" in browser.get("/", follow=True).content
    browser.post(f"/basket/add/{Product.objects.get().pk}/", {"quantity": 2})
    browser.post("/checkout/", {"username": "customer@example.com", "options": "anonymous"})
    browser.post("/checkout/shipping-address/", ADDRESS, follow=True)
    return browser.post("/checkout/preview/", {"action": "place_order"}, follow=True)


def test_a_checkout_that_fails_after_submitting_leaves_no_order(orderwright_pipeline):
    orderwright_pipeline.receive_stock("CUP-BLUE", 2)
    with mock.patch("shop.checkout.CheckoutView.send_order_placed_email", side_effect=OSError) as send_email:
        buy_two_cups()
    number = str(send_email.call_args.args[0].number)
    orderwright_pipeline.run_until_idle()
    assert not Order.objects.filter(number=number).exists()
    assert outbox.status(connection, number) is None
    assert not orderwright_pipeline.client.list_orders().items
    assert orderwright_pipeline.client.get_reservation(number).status == "released"


def test_a_checkout_charges_nothing_for_units_that_have_just_sold_out(orderwright_pipeline):
    orderwright_pipeline.receive_stock("CUP-BLUE", 1)
    with mock.patch("shop.provider.charge") as charge:
        assert b"just sold out" in buy_two_cups().content
    assert not charge.called


def test_webhooks_put_the_status_and_tracking_number_on_the_order(orderwright_pipeline, webhook_url):
    endpoint = orderwright("webhooks", "add", webhook_url, "--event=parcel.shipped", "--event=order.closed", "--json")
    settings.WEBHOOK_SECRET = json.loads(endpoint)["secret"]
    orderwright_pipeline.receive_stock("CUP-BLUE", 10)
    buy_two_cups()
    with mock.patch.object(Webhook, "verify", autospec=True, side_effect=Webhook.verify) as verify:
        for deliver, status in [(False, "Shipped"), (True, "Delivered")]:
            orderwright_pipeline.run_until_idle(deliver=deliver)
            orderwright("webhook-sender", "--until-idle")
            assert Order.objects.get().status == status
    for (_, body, headers), _ in reversed(verify.call_args_list):  # deliver each again, with and without its signature
        assert Client().post(WEBHOOK_PATH, body, "application/json", headers=headers).status_code == 204
        assert Client().post(WEBHOOK_PATH, body, "application/json").status_code == 400

    order = Order.objects.get()
    fulfilled = orderwright_pipeline.client.get_order(order.number)
    assert (order.status, order.shipping_events.count(), fulfilled.balance.paid) == ("Delivered", 1, 3080)
    assert fulfilled.is_reserved
    staff = Client()
    staff.force_login(apps.get_model("auth.User").objects.create_superuser("staff"))
    assert fulfilled.parcels[0].tracking in staff.get(f"/dashboard/orders/{order.number}/").content.decode()
