"""Minimal AMQP and PGMQ clients that submit orders without using any Orderwright code.

They show what a producer in another language must do. A PGMQ message is a kombu envelope with a body, a content type
and `properties`.
"""

import json
from base64 import b64decode, b64encode
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any, Protocol
from urllib.parse import urlsplit

import amqp
import psycopg
from amqp.exceptions import MessageNacked
from psycopg.types.json import Jsonb

from tests.kit.waiting import await_that

INTAKE = "ow_orders"
REPLY_QUEUE = "Shop_Answers"  # clients choose this name
JSON = "application/json"

Reply = tuple[str, list[dict[str, Any]]]


class RawClient(Protocol):
    """A producer. `read_replies` returns the new replies as (correlation ID, one result per order)."""

    def send(self, body: bytes, correlation_id: str | None = None, *, content_type: str | None = JSON) -> None: ...

    def read_replies(self) -> list[Reply]: ...

    def waiting(self) -> int: ...


class AmqpClient:
    """A py-amqp client with an exclusive reply queue. A `content_type` of None omits the property."""

    def __init__(self, connection: Any) -> None:
        self._connection = connection
        self._channel = connection.channel()
        self._channel.confirm_select()
        self._channel.queue_declare(REPLY_QUEUE, exclusive=True)

    def send(self, body: bytes, correlation_id: str | None = None, *, content_type: str | None = JSON) -> None:
        properties = {"reply_to": REPLY_QUEUE, "correlation_id": correlation_id} if correlation_id else {}
        properties |= {"content_type": content_type} if content_type else {}
        message = amqp.Message(body, delivery_mode=2, **properties)
        await_that(lambda: self._try_publish(message))

    def _try_publish(self, message: Any) -> bool:
        """Publish once. A new quorum queue may reject messages until it has a leader."""
        try:
            self._channel.basic_publish_confirm(message, routing_key=INTAKE, mandatory=True)
        except MessageNacked:
            return False
        return True

    def read_replies(self) -> list[Reply]:
        return list(iter(self._next, None))

    def _next(self) -> Reply | None:
        message = self._channel.basic_get(REPLY_QUEUE, no_ack=True)
        return None if message is None else (message.properties["correlation_id"], parse_json_lines(message.body))

    def waiting(self) -> int:
        channel = self._connection.channel()  # a passive declare of a missing queue closes the channel
        count = int(channel.queue_declare(INTAKE, passive=True).message_count)
        channel.close()
        return count


class SqlClient:
    """A client that calls the PGMQ SQL functions."""

    def __init__(self, connection: psycopg.Connection[tuple[Any, ...]]) -> None:
        self._connection = connection
        connection.execute("SELECT pgmq.create(%s)", [REPLY_QUEUE])

    def send(self, body: bytes, correlation_id: str | None = None, *, content_type: str | None = JSON) -> None:
        properties = {"reply_to": REPLY_QUEUE, "correlation_id": correlation_id} if correlation_id else {}
        envelope = {
            "body": b64encode(body).decode(),
            "content-type": content_type,
            "properties": {"body_encoding": "base64", **properties},
        }
        self._connection.execute("SELECT pgmq.send(%s, %s)", [INTAKE, Jsonb(envelope)])

    def read_replies(self) -> list[Reply]:
        rows = self._connection.execute("SELECT message FROM pgmq.pop(%s, 1000)", [REPLY_QUEUE]).fetchall()
        return [
            (envelope["properties"]["correlation_id"], parse_json_lines(b64decode(envelope["body"])))
            for (envelope,) in rows
        ]

    def waiting(self) -> int:
        rows = self._connection.execute("SELECT queue_length FROM pgmq.metrics(%s)", [INTAKE]).fetchall()
        return int(rows[0][0])


def parse_json_lines(body: bytes | str) -> list[dict[str, Any]]:
    return [json.loads(line) for line in body.splitlines()]


def amqp_connection(url: str) -> Any:
    """Return an unopened connection, for use in a `with` statement."""
    parts = urlsplit(url)
    return amqp.Connection(host=f"{parts.hostname}:{parts.port}", userid=parts.username, password=parts.password)


@contextmanager
def amqp_client(url: str) -> Iterator[AmqpClient]:
    with amqp_connection(url) as connection:
        yield AmqpClient(connection)


@contextmanager
def sql_client(dsn: str) -> Iterator[SqlClient]:
    with psycopg.connect(dsn, autocommit=True) as connection:
        yield SqlClient(connection)
