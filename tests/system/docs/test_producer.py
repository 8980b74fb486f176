"""Check the outcomes and exceptions that the docstrings of `OrderProducer` describe."""

import re
from collections.abc import Callable, Mapping
from pathlib import Path
from uuid import uuid4

import psycopg
import pytest

import orderwright
from orderwright import Accepted, AlreadyKnown, OrderProducer, OrderwrightError, Refusal, Refused, Transient
from tests.kit.corpus import document
from tests.kit.docs.command_runner import command_runner
from tests.kit.servers.ports import reserve_port
from tests.kit.waiting import await_that


@pytest.fixture(autouse=True)
def _environment(tmp_path: Path, database: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("DATABASE_URL", database)


def placed(dsn: str) -> list[str]:
    with psycopg.connect(dsn) as connection:
        rows = connection.execute("SELECT stream FROM events WHERE type = 'OrderPlaced' ORDER BY position").fetchall()
    return [stream.removeprefix("order-") for (stream,) in rows]


def test_each_order_gets_its_documented_outcome(database: str) -> None:
    order = document(order_id="SHOP-1")
    with OrderProducer.connect() as producer:
        assert producer.submit(order) == "SHOP-1"
        with pytest.raises(Refusal) as raised:
            producer.submit(document(order_id="SHOP-1", total=1))
        known, new, refused = producer.submit_many(
            [order, document(order_id="SHOP-2"), document(order_id="SHOP-3", currency="Euro")]
        )
    assert (raised.value.order_id, raised.value.errors[0].field) == ("SHOP-1", "total")
    assert (known, new) == (AlreadyKnown(order_id="SHOP-1"), Accepted(order_id="SHOP-2"))
    assert isinstance(refused, Refused)
    assert (refused.order_id, refused.errors[0].field) == ("SHOP-3", "currency")
    assert placed(database) == ["SHOP-1", "SHOP-2"]


def test_submit_many_stores_every_order_although_the_program_stops_at_the_first_refusal(database):
    orders = [document(order_id=f"P-{number}", currency="Euro" if number == 3 else "EUR") for number in range(250)]
    with OrderProducer.connect() as producer:
        assert any(isinstance(outcome, Refused) for outcome in producer.submit_many(orders))
    assert len(placed(database)) == 249


@pytest.mark.parametrize(("sender", "batch_size"), [(OrderProducer, 100), (orderwright.Client, 500)])
def test_a_failed_batch_says_how_to_continue(tmp_path, database, sender, batch_size):
    orders = [document(order_id=f"P-{number}") for number in range(batch_size + 10)]

    def is_closed():
        try:
            connection.submit(document(order_id=f"PROBE-{uuid4()}"))
        except orderwright.IntakeClosed:
            return True
        return False

    def orders_until_the_intake_closes():
        yield from orders[:-5]
        runner.run("orderwright settings set intake_open=false --reason stocktaking")
        await_that(is_closed)
        yield from orders[-5:]

    with command_runner(tmp_path, database) as runner:
        advice = f"stopped after {batch_size} order.* Submit all the orders again"
        with sender.connect() as connection, pytest.raises(orderwright.IntakeClosed, match=advice):
            connection.submit_many(orders_until_the_intake_closes())
        runner.run("orderwright settings set intake_open=true --reason done")
    with sender.connect() as connection:
        outcomes = connection.submit_many(orders)
    assert [type(outcome) for outcome in outcomes] == [AlreadyKnown] * batch_size + [Accepted] * 10


def submit(url: str | None = None, **changes: object) -> None:
    with OrderProducer.connect(url) as producer:
        producer.submit(document(**changes))


def submit_to_a_closed_intake(directory: Path, database: str) -> None:
    with command_runner(directory, database) as runner:
        runner.run("orderwright settings set intake_open=false --reason stocktaking")
        submit()


TRIGGERS: Mapping[str, Callable[[Path, str], None]] = {
    "Refusal": lambda *_: submit(total=1),
    "IntakeClosed": submit_to_a_closed_intake,
    "StoreUnavailable": lambda *_: submit(f"postgresql://shop@127.0.0.1:{reserve_port()}/shop"),
    "BrokerUnavailable": lambda *_: submit(f"amqp://shop@127.0.0.1:{reserve_port()}//"),
    "OutcomeUnknown": lambda *_: submit("pgmq://"),
    "Misconfigured": lambda *_: submit("nonsense"),
}


def test_the_docstrings_list_every_exported_exception() -> None:
    docstrings = f"{OrderProducer.connect.__doc__}{OrderProducer.submit.__doc__}"
    documented = set(re.findall(r"^ +([A-Z]\w+): ", docstrings, re.MULTILINE))
    exported = {name for name in orderwright.__all__ if isinstance(getattr(orderwright, name), type)}
    errors = {name for name in exported if issubclass(getattr(orderwright, name), OrderwrightError)}
    of_other_clients = {"CommandRefused", "NotFound", "PermissionDenied"}
    assert documented == set(TRIGGERS) == errors - {"OrderwrightError", "Transient", *of_other_clients}


@pytest.mark.parametrize("name", TRIGGERS)
@pytest.mark.process
def test_documented_cause_raises_the_exception(name: str, tmp_path: Path, database: str) -> None:
    error = getattr(orderwright, name)
    with pytest.raises(error) as raised:
        TRIGGERS[name](tmp_path, database)
    assert isinstance(raised.value, Transient) == (name not in {"Refusal", "Misconfigured"})
    assert placed(database) == []
