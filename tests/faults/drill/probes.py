"""Availability probes that connect directly to PostgreSQL, RabbitMQ and etcd, with short timeouts.

A probe fails over to the next node like any client, so it measures the downtime of the cluster as a whole.
"""

from base64 import b64encode
from collections.abc import Sequence
from contextlib import suppress
from typing import Any
from urllib.parse import urlsplit

import amqp
import psycopg
from amqp.exceptions import MessageNacked

from orderwright.infrastructure.sockets.socket_deadline import watchdog
from tests.kit.deployment.observer import Observer
from tests.kit.servers.etcd import EtcdCluster, EtcdMember
from tests.kit.servers.rabbitmq_cluster import RabbitCluster, RabbitMember

DEADLINE_S = 1.0
SLOW_QUERY_DEADLINE_S = 5.0
CONNECTION_ERRORS = (
    OSError,
    amqp.AMQPError,
    MessageNacked,
    TypeError,
    AttributeError,
)  # py-amqp raises the last two on a connection that has just closed
QUEUE = "drill_probe"
QUORUM = {"x-queue-type": "quorum", "x-max-length": 10}
PROGRESS = "SELECT max(position), EXISTS (SELECT FROM step_runs WHERE state <> 'dead') FROM events"
READ_MODEL_PROGRESS = """
    SELECT coalesce(min(position), 0), coalesce(min(position), 0) < (SELECT max(position) FROM events) FROM checkpoints
"""
COMMIT = "SELECT pg_logical_emit_message(true, 'drill', 'probe')"


class TimeLimitedObserver(Observer):
    """An observer that gives up on a frozen or disconnected server, so that it can reconnect to the new primary."""

    def __init__(self, dsn: str, deadline_s: float) -> None:
        super().__init__(dsn)
        self._deadline_s = deadline_s

    def query(self, query: str) -> list[tuple[Any, ...]] | None:
        if self._connection is None and super().query("SELECT") is None:
            return None
        assert self._connection is not None
        with watchdog.limit(self._connection.fileno(), self._deadline_s):
            return super().query(query)


class PositionProbe:
    """Succeed if the queried position advanced or no work is pending."""

    def __init__(self, dsn: str, query: str = PROGRESS) -> None:
        self._observer = TimeLimitedObserver(dsn, DEADLINE_S)
        self._query = query
        self._last: object = None

    def __call__(self) -> bool:
        rows = self._observer.query(self._query)
        if not rows:
            return False
        before, (self._last, is_behind) = self._last, rows[0]
        return not is_behind or before != self._last

    def close(self) -> None:
        self._observer.close()


class CommitProbe:
    """Succeed if a transaction commits."""

    def __init__(self, dsn: str) -> None:
        self._observer = TimeLimitedObserver(dsn, DEADLINE_S)

    def __call__(self) -> bool:
        try:
            return self._observer.query(COMMIT) is not None
        except psycopg.Error:
            return False

    def close(self) -> None:
        self._observer.close()


class PublishProbe:
    """Succeed if a quorum queue confirms a message."""

    def __init__(self, cluster: RabbitCluster) -> None:
        self._members = cluster.members
        self._node_index = 0
        self._channel: amqp.Channel | None = None

    def __call__(self) -> bool:
        try:
            if self._channel is None:
                self._channel = _open_channel(self._members[self._node_index % len(self._members)])
            self._channel.basic_publish_confirm(amqp.Message("probe"), routing_key=QUEUE, confirm_timeout=DEADLINE_S)
        except CONNECTION_ERRORS:
            self._node_index += 1
            self.close()
            return False
        return True

    def close(self) -> None:
        channel, self._channel = self._channel, None
        if channel is not None and channel.connection is not None:
            with suppress(*CONNECTION_ERRORS):
                channel.connection.collect()


def _open_channel(member: RabbitMember) -> amqp.Channel:
    url = urlsplit(member.url)
    connection = amqp.Connection(
        host=f"127.0.0.1:{member.port}",
        userid=url.username,
        password=url.password,
        confirm_publish=True,
        connect_timeout=DEADLINE_S,
        read_timeout=2 * DEADLINE_S,
        write_timeout=DEADLINE_S,
    )
    connection.connect()
    channel = connection.channel(1)
    channel.queue_declare(QUEUE, durable=True, auto_delete=False, arguments=QUORUM)
    return channel


class EtcdProbe:
    """Succeed if an etcd quorum writes a key."""

    def __init__(self, cluster: EtcdCluster) -> None:
        self._cluster = cluster
        self._node_index = 0

    def __call__(self) -> bool:
        body = {"key": b64encode(b"drill/probe").decode(), "value": b64encode(b"x").decode()}
        try:
            self._cluster.request(self._member(self._cluster.members), "/v3/kv/put", body)
        except (OSError, ValueError):
            self._node_index += 1
            return False
        return True

    def close(self) -> None:
        """Do nothing, because each request uses its own connection."""

    def _member(self, members: Sequence[EtcdMember]) -> EtcdMember:
        return members[self._node_index % len(members)]
