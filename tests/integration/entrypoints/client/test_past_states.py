"""A past state of an order follows the shop's time zone and its rules for personal data."""

from zoneinfo import ZoneInfo

import pytest

from orderwright import Client, PermissionDenied, commands
from orderwright.application.back_office.api.scopes import Scope
from tests.kit.orders import BERLIN, order_document
from tests.kit.postgres.backups import run
from tests.kit.program import Program
from tests.kit.shop.pipeline import drive

ZONE = "America/New_York"


@pytest.fixture(autouse=True)
def _shop_settings(monkeypatch):
    monkeypatch.setenv("ORDERWRIGHT_TIME_ZONE", ZONE)
    monkeypatch.setenv("ORDERWRIGHT_CUSTOMER_URL", "https://shop.example/orders")
    monkeypatch.setenv("ORDERWRIGHT_CUSTOMER_LINK_KEYS", "s" * 32)


def test_a_text_without_an_offset_is_in_the_shops_time_zone(client):
    client.submit(order_document())
    [placed] = client.events()
    client.execute(commands.HoldOrder("o1"))
    local = placed.recorded_at.astimezone(ZoneInfo(ZONE)).replace(tzinfo=None)
    assert client.get_order("o1", as_of=local.isoformat()).status == "placed"


def test_earlier_personal_data_is_readable_until_its_erasure(client, shop, database, tmp_path):
    client.submit(order_document())
    client.execute(commands.HoldOrder("o1", note="moves house"))
    then = client.get_order("o1").position
    client.execute(commands.ChangeAddress("o1", address=commands.Address(**BERLIN)))
    assert client.get_order("o1", as_of=then).customer is None
    past = client.get_order("o1", as_of=then, personal_data=True)
    assert (past.customer.ship_to.city, past.hold_details[0].note, past.status_url) == ("Oslo", "moves house", None)
    assert shop.store.sql("SELECT who FROM web_openings WHERE what = 'order o1'") == [("api:shop",)]

    client.execute(commands.CancelOrder("o1"))
    shop.worker()
    drive(shop, lambda: shop.closed("o1"), wake_ready_jobs=True)
    run(Program(tmp_path, {"DATABASE_URL": database}), "customers erase c1 --reason asked --yes")

    past = client.get_order("o1", as_of=then, personal_data=True)
    assert (past.status, past.customer, past.hold_details[0].note) == ("held", None, "erased")


def test_earlier_personal_data_needs_its_scope(api):
    token = api.tokens.create("reader", [Scope.READ], actor="test")
    with Client.connect(api.url, token=token) as client, pytest.raises(PermissionDenied):
        client.get_order("o1", as_of=1, personal_data=True)
