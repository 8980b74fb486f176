"""The Python clients never create a database, because no worker would see its orders."""

from functools import partial

import pytest

from orderwright import Client, OrderProducer, Subscription
from orderwright.domain.errors import Misconfigured
from orderwright.entrypoints.client.connection import open_runtime


@pytest.fixture(autouse=True)
def _empty_directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


@pytest.mark.parametrize(
    "connect",
    [
        Client.connect,
        OrderProducer.connect,
        partial(OrderProducer.connect, "pgmq://"),
        partial(Subscription.connect, "a"),
    ],
)
def test_a_client_without_a_database_is_refused(connect, tmp_path):
    with pytest.raises(Misconfigured, match="DATABASE_URL"):
        connect()
    assert not list(tmp_path.iterdir())


def test_a_url_or_an_existing_embedded_database_is_enough(tmp_path):
    open_runtime(database_url="postgresql:///unused").close()  # a runtime connects on first use
    open_runtime(broker_url="amqp://127.0.0.1//").close()
    (tmp_path / ".orderwright" / "postgres").mkdir(parents=True)
    open_runtime().close()
