"""Tests that a three-node RabbitMQ cluster loses no confirmed message when a node fails or restarts."""

from collections.abc import Iterator
from itertools import count
from pathlib import Path
from random import Random

import pytest

from orderwright.infrastructure.messaging.broker import Broker, connect
from orderwright.infrastructure.messaging.rabbitmq_health import inspect_amqp
from orderwright.infrastructure.messaging.settings import BrokerSettings
from tests.kit.deployment.deployment import NO_MANUAL_REVIEW, DeploymentConfig, start_deployment
from tests.kit.deployment.load import Submission, make_orders
from tests.kit.servers.rabbitmq import required_script
from tests.kit.servers.rabbitmq_cluster import RabbitCluster
from tests.kit.waiting import await_that
from tests.system.cluster.message_stream import TIMEOUT_S, MessageStream

pytestmark = [
    pytest.mark.rabbitmq,
    pytest.mark.night,
    pytest.mark.timeout(400),
    pytest.mark.xdist_group("cluster"),
]

ORDERS = 20
_numbers = count()


@pytest.fixture(scope="module")
def nodes(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RabbitCluster]:
    required_script()
    cluster = RabbitCluster(tmp_path_factory.mktemp("cluster"))
    try:
        cluster.start()
        yield cluster
    finally:
        cluster.stop()


@pytest.fixture
def cluster(nodes: RabbitCluster) -> Iterator[RabbitCluster]:
    """Provide the shared cluster and recover all its nodes after the test."""
    yield nodes
    nodes.recover()


@pytest.fixture
def broker(cluster: RabbitCluster) -> Broker:
    return connect(
        BrokerSettings(url=cluster.url, confirm_timeout_s=3.0, io_timeout_s=3.0, connect_timeout_s=2.0, heartbeat_s=4)
    )


@pytest.fixture
def stream(broker: Broker) -> Iterator[MessageStream]:
    """Use a new queue: one created while some nodes were down, as after a wipe, has no replicas on them."""
    with MessageStream(broker, f"ow_stream_{next(_numbers)}") as stream:
        yield stream


def test_no_message_is_lost_when_the_leader_is_killed(cluster: RabbitCluster, stream: MessageStream) -> None:
    leader = cluster.leader_of(stream.queue)
    leader.kill()
    stream.await_progress()
    assert cluster.leader_of(stream.queue) is not leader
    leader.start()
    cluster.wait_until_formed()
    stream.await_progress()
    assert stream.missing() == set()
    stream.report("kill -9 of the leader")


def test_no_message_is_lost_when_the_leader_is_partitioned(cluster: RabbitCluster, stream: MessageStream) -> None:
    leader = cluster.leader_of(stream.queue)
    leader.cut_off()
    stream.await_progress()
    leader.heal()
    cluster.wait_until_formed()
    stream.await_progress()
    assert stream.missing() == set()
    stream.report("the leader in a minority of one")


def test_no_message_is_lost_when_the_leader_is_frozen(cluster: RabbitCluster, stream: MessageStream) -> None:
    leader = cluster.leader_of(stream.queue)
    leader.freeze()
    try:
        stream.await_progress()
    finally:
        leader.thaw()
    cluster.wait_until_formed()
    stream.await_progress()
    # RabbitMQ can leave a resumed node partitioned, so that it never learns of new queues. The manual says to restart it.
    leader.shut_down()
    leader.start()
    cluster.wait_until_formed()
    stream.await_progress()
    assert stream.missing() == set()
    stream.report("the leader frozen")


def test_no_message_is_lost_in_a_rolling_restart(cluster: RabbitCluster, stream: MessageStream) -> None:
    """Follow the manual: stop a node only if the queue does not need it for a majority."""
    for member in cluster.members:
        await_that(lambda member=member: not cluster.is_quorum_critical(member, stream.queue), within_s=TIMEOUT_S)
        member.shut_down()
        stream.await_progress()
        member.start()
        cluster.wait_until_formed()
    stream.await_progress()
    assert stream.missing() == set()
    stream.report("a rolling restart")


def test_every_node_and_queue_passes_the_check(cluster: RabbitCluster, broker: Broker, stream: MessageStream) -> None:
    results = list(inspect_amqp(broker.settings, [stream.queue]))
    assert [result for result in results if result.state != "ok"] == []
    assert sum(result.check.startswith("node ") for result in results) == len(cluster.members)


def test_all_orders_complete_after_the_broker_is_wiped(cluster: RabbitCluster, tmp_path: Path) -> None:
    """Queued messages are lost, but the job queue in the database still has the work."""
    plan = DeploymentConfig(broker_url=cluster.url, behaviour=NO_MANUAL_REVIEW)
    with start_deployment(tmp_path, Random(7), plan) as shop:
        shop.stock_up(orders=ORDERS, rare=4 * ORDERS)
        orders = make_orders(ORDERS, prefix="W", rng=shop.chance)
        submission = Submission(shop.command_line, shop.history, orders, shop.folder)
        shop.await_progress(placed=1, closed=0, within_s=TIMEOUT_S)
        cluster.wipe()
        submission.finish()
        shop.await_progress(placed=ORDERS, closed=ORDERS, within_s=TIMEOUT_S)
        await_that(shop.is_idle, within_s=TIMEOUT_S)
        assert shop.check()["closed"] == ORDERS
