"""An application submits an order over HTTP or through its outbox, and follows it to its delivery."""

import psycopg
import pytest

from orderwright import Client, commands, outbox
from tests.kit.orders import order_document
from tests.kit.web.api_server import api_server


def test_an_http_client_submits_holds_and_releases_an_order(pipeline):
    with api_server(pipeline.database_url) as api, Client.connect(api.url, token=api.token) as client:
        client.submit(order_document("o1"))
        client.execute(commands.HoldOrder("o1"))
        pipeline.run_until_idle()
        assert client.get_order("o1").outcome is None

        client.execute(commands.ReleaseOrder("o1"))
        pipeline.run_until_idle()
        assert client.get_order("o1").outcome == "delivered"
        assert api.send("GET", "/orders/o1", token="wrong").status == 401


class TestOutbox:
    @pytest.fixture
    def orderwright_settings(self, empty_database):
        with psycopg.connect(empty_database) as connection:
            outbox.create_table(connection)
        return {"outbox_url": empty_database}

    def test_only_a_committed_order_is_fulfilled(self, pipeline, empty_database):
        with psycopg.connect(empty_database) as connection:
            outbox.submit(connection, order_document("o1"))
            connection.rollback()
            outbox.submit(connection, order_document("o2"))
        pipeline.run_until_idle()
        [order] = pipeline.client.list_orders().items
        assert (order.order_id, order.status) == ("o2", "closed")
