"""A worker process buys a label from EasyPost and emails its tracking number, and a webhook reports the delivery."""

import json
from contextlib import closing
from urllib.request import Request, urlopen

import pytest

from tests.kit.orders import BERLIN, order_document
from tests.kit.postgres.backups import count_events, run
from tests.kit.program import Program
from tests.kit.servers.easypost import FakeEasyPost
from tests.kit.servers.ports import reserve_port
from tests.kit.servers.smtp import smtp_server
from tests.kit.waiting import await_that


@pytest.mark.slow
def test_a_parcel_ships_with_the_purchased_label_once_labels_are_no_longer_paused(database, simulator, tmp_path):
    with closing(FakeEasyPost()) as account, smtp_server() as smtp:
        settings = account.settings("MAIN") | {
            "gateway_url": simulator.url,
            "warehouse_service": "manual",
            "mail_service": f"smtp://127.0.0.1:{smtp.port}",
            "mail_from": "orders@shop.example",
        }
        environment = {f"ORDERWRIGHT_{name.upper()}": str(value) for name, value in settings.items()}
        program = Program(tmp_path, {"DATABASE_URL": database, **environment})
        cup = {"sku": "cup", "quantity": 1, "amount": 500}
        order = order_document("o1", cup, ship_to=BERLIN | {"postal_code": "10115"}, email="ada@example.org")
        run(program, "stock receive MAIN cup 1 --delivery D-1")
        assert program.call("submit", "-", stdin=json.dumps(order).encode()).code == 0
        run(program, "settings set paused=label --reason maintenance")
        port = str(reserve_port())
        with program.running("worker"), program.running("relay"), program.running("web", "--port", port) as web:
            await_that(lambda: count_events(database, "FulfillmentCreated"))
            web.await_output("listening")
            assert account.bought() == []
            run(program, "settings unset paused --reason finished")
            await_that(lambda: count_events(database, "PickAccepted"))
            run(program, "parcels slips o1")
            run(program, "parcels shipped o1")
            [shipment] = account.bought()
            await_that(lambda: any(shipment["tracking_code"] in str(mail) for mail in smtp.messages))
            body, headers = account.scan(shipment, "delivered")
            urlopen(Request(f"http://127.0.0.1:{port}/webhooks/easypost", body, headers), timeout=30).close()
            await_that(lambda: count_events(database, "OrderClosed"))
    assert BERLIN["street"] in (tmp_path / "slips.html").read_text(encoding="utf-8")
