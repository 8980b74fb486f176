"""A long outage of the RabbitMQ node that has the intake's connection.

A quorum queue counts the consumers of a lost node until the node returns, but their registrations in the database
expire. Those consumers must stop neither a restarted intake nor the operator.
"""

import json
import re
import threading
from collections.abc import Sequence

from orderwright.application.pipeline.ports.messaging import INTAKE_QUEUE, Outbound
from orderwright.infrastructure.messaging.broker import connect
from orderwright.infrastructure.messaging.settings import BrokerSettings
from orderwright.infrastructure.postgres.ownership import TTL
from tests.faults.drill.targets import Kind
from tests.kit.deployment.deployment import Deployment
from tests.kit.deployment.load import Order
from tests.kit.servers.patroni import PatroniCluster, PatroniHost
from tests.kit.servers.rabbitmq_cluster import RabbitCluster, RabbitMember
from tests.kit.waiting import await_that

OUTAGE_S = TTL.total_seconds() + 15  # the registration's TTL is the longest related timeout
TIMEOUT_S = 90.0
CONSUMER_NODES = f"""{{ok, Q}} = rabbit_amqqueue:lookup(rabbit_misc:r(<<"/">>, queue, <<"{INTAKE_QUEUE}">>)),
  [node(element(1, Consumer)) || Consumer <- rabbit_amqqueue:consumers(Q)]."""


class BrokerOutage:
    """The intake's RabbitMQ node. With `failover`, that cluster also loses its primary while the intake is stopped."""

    engine = "RabbitMQ"

    def __init__(self, shop: Deployment, rabbit: RabbitCluster, *, failover: PatroniCluster | None = None) -> None:
        self.name = "intake's node, failover" if failover else "intake's node only"
        self._shop = shop
        self._rabbit = rabbit
        self._postgres = failover
        self._lost_primary: PatroniHost | None = None

    def cluster_role(self) -> str:
        return ""

    def inject(self, kind: Kind) -> None:
        """Kill the node, wait until its consumers' registrations have expired, and restart the intake."""
        await_that(lambda: len(self._intake_nodes()) == 1, "the intake consumes on one node", within_s=TIMEOUT_S)
        [node] = self._intake_nodes()
        node.kill()
        threading.Event().wait(OUTAGE_S)
        intake = self._shop.role("intake-1")
        intake.stop()
        if postgres := self._postgres:
            self._lost_primary = postgres.primary()
            self._lost_primary.kill()
            await_that(
                lambda: self._shop.observer.query("SELECT NOT pg_is_in_recovery()") == [(True,)], within_s=TIMEOUT_S
            )
        intake.start()

    def publish(self, orders: Sequence[Order]) -> None:
        """Send orders to the intake's queue. The `submit` command would bypass the intake."""
        messages = [
            Outbound(queue=INTAKE_QUEUE, body=json.dumps(order).encode(), message_id=order["order_id"])
            for order in orders
        ]
        self._shop.history.record(orders, "unknown")
        with connect(BrokerSettings(url=self._rabbit.url)).publisher() as publisher:
            publisher.publish(messages)

    def check_commands(self) -> None:
        """Assert that `doctor` does not blame a second database alone, and that `--take-over` succeeds."""
        command_line = self._shop.command_line
        for finding in command_line.call("doctor", "--all", "--output", "json").json():
            text = f"{finding['why']} {finding['fix']}"
            if re.search(r"(another|second) database", text):
                assert re.search(r"\bnode\b", text), f"`doctor` does not name a lost node as a cause: {text}"
        take_over = command_line.call("broker", "setup", "--take-over")
        assert take_over.code == 0, take_over.err

    def heal(self, kind: Kind) -> None:
        if self._lost_primary:
            self._lost_primary.start()
        self._rabbit.start()

    def is_healthy(self) -> bool:
        return self._rabbit.is_formed and (self._postgres is None or self._postgres.is_healthy())

    def _intake_nodes(self) -> list[RabbitMember]:
        names = self._rabbit.leader_of(INTAKE_QUEUE).evaluate(CONSUMER_NODES)
        return [member for member in self._rabbit.members if member.name in names]
