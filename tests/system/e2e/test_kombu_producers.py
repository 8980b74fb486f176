"""A message from a plain kombu producer ends as an order, a delivered rejection or a dead letter."""

import json
from datetime import UTC, date, datetime
from urllib.parse import urlencode
from uuid import uuid4

import amqp
import kombu
import psycopg
import pytest
from psycopg.conninfo import conninfo_to_dict

from orderwright import AlreadyKnown, Client, OrderProducer
from tests.kit.corpus import document
from tests.kit.docs.page import run
from tests.kit.program import Program
from tests.kit.waiting import await_that

pytestmark = pytest.mark.process

DIRECT_REPLY = "amq.rabbitmq.reply-to"
only_rabbitmq = pytest.mark.parametrize("url", ["rabbitmq"], indirect=True)


@pytest.fixture(params=["pgmq", "rabbitmq"])
def url(request, database):
    """The URL of a broker without an order queue. RabbitMQ's has the scheme that Celery projects use."""
    if request.param == "pgmq":
        return "pgmq://?" + urlencode(conninfo_to_dict(database))
    rabbitmq = request.getfixturevalue("rabbitmq")
    with kombu.Connection(rabbitmq) as connection:
        for queue in ("ow_orders", "ow_dead"):
            connection.channel().queue_delete(queue)
    return f"py{rabbitmq}"


@pytest.fixture
def producer(url, database):
    options = {"confirm_publish": True}
    if url.startswith("pgmq"):
        options = {"conn_string": database, "init_extension": False}
    with kombu.Connection(url.partition("?")[0], transport_options=options) as connection:
        yield connection.Producer(routing_key="ow_orders")


@pytest.fixture
def program(tmp_path, database, url):
    program = Program(tmp_path, {"DATABASE_URL": database, "ORDERWRIGHT_BROKER_URL": url})
    run(program, "broker setup")
    return program


def dead_letter_reasons(database, last):
    """Wait for the dead letter of the order `last`, and return the reasons of all dead letters."""
    with psycopg.connect(database, autocommit=True) as connection:

        def reasons():
            return [reason for (reason,) in connection.execute("SELECT reason FROM dead_letters ORDER BY id")]

        await_that(lambda: f'"{last}"' in str(reasons()), within_s=30)
        return reasons()


def test_a_mandatory_message_fails_without_the_queue(producer):
    with pytest.raises((amqp.ChannelError, psycopg.errors.UndefinedTable), match=r"NO_ROUTE|ow_orders"):
        producer.publish(document(), mandatory=True)


def test_a_rejection_whose_reply_queue_is_gone_becomes_a_dead_letter(program, producer, database):
    celery_task = [[document(order_id="TASK")], {}, {"callbacks": None}]
    producer.publish(celery_task, reply_to=str(uuid4()))
    producer.publish([document(order_id="GOOD"), document(order_id="WRONG", total=1)], reply_to="gone")
    with program.running("intake"), program.running("keeper"):
        assert len(dead_letter_reasons(database, "WRONG")) == len(celery_task) + 1
    assert "OrderPlaced" in program.call("orders", "timeline", "GOOD").out


@only_rabbitmq
def test_a_direct_reply_counts_only_while_its_producer_is_connected(program, producer, url, database):
    replies = []
    producer.channel.basic_consume(DIRECT_REPLY, no_ack=True, callback=replies.append)
    producer.publish(document(order_id="MALFORMED", total=1), reply_to=f"{DIRECT_REPLY}.a.b")
    producer.publish(document(order_id="WAITING", total=1), reply_to=DIRECT_REPLY)
    with kombu.Connection(url, transport_options={"confirm_publish": True}) as connection:
        leaving = connection.Producer(routing_key="ow_orders")
        leaving.channel.basic_consume(DIRECT_REPLY, no_ack=True, callback=replies.append)
        leaving.publish(document(order_id="LEFT", total=1), reply_to=DIRECT_REPLY)
    with program.running("intake"), program.running("keeper"):
        reasons = dead_letter_reasons(database, "LEFT")
        producer.connection.drain_events(timeout=30)
    assert [reason.split('"')[-2] for reason in reasons] == ["MALFORMED", "LEFT"]
    assert [json.loads(reply.body)["order_id"] for reply in replies] == ["WAITING"]


@only_rabbitmq
def test_a_producer_with_a_timestamp_header_in_milliseconds_gets_its_reply(program, producer, url, monkeypatch):
    replies = []
    producer.channel.basic_consume(DIRECT_REPLY, no_ack=True, callback=replies.append)
    with monkeypatch.context() as patch:
        patch.setattr("calendar.timegm", lambda _time: 1_800_000_000_000)  # py-amqp encodes a datetime with it
        headers = {"sent": datetime.now(UTC)}
        producer.publish(document(order_id="NODE"), headers=headers, reply_to=DIRECT_REPLY, correlation_id="7")
    with program.running("intake"):
        producer.connection.drain_events(timeout=30)
    assert [(reply.correlation_id, json.loads(reply.body)["order_id"]) for reply in replies] == [("7", "NODE")]


def test_the_queue_and_the_client_accept_the_same_python_values(program, producer, url, database):
    order = document(order_id=uuid4(), customer_id=uuid4(), ordered_at=datetime.now(UTC), not_before=date(2020, 1, 2))
    producer.publish(order)
    with program.running("intake"), OrderProducer.connect(url) as queue, Client.connect(database) as client:
        queue.submit(document(order_id="NEXT"))
        assert client.submit(order) == AlreadyKnown(order_id=str(order["order_id"]))
