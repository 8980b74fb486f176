"""What `doctor` and publishers report when RabbitMQ accepts a connection and then refuses or blocks work."""

from functools import partial

import pytest

from orderwright.application.back_office.doctor import installation
from orderwright.application.pipeline.ports.messaging import DEAD_QUEUE, Outbound
from orderwright.domain.errors import BrokerUnavailable
from orderwright.infrastructure.messaging.admin import queue_health
from orderwright.infrastructure.messaging.broker import connect
from orderwright.infrastructure.messaging.settings import BrokerSettings
from tests.kit.faults import rabbitmq as faults
from tests.kit.servers.rabbitmq import RabbitNode, required_script
from tests.kit.waiting import await_that

pytestmark = [pytest.mark.process, pytest.mark.rabbitmq, pytest.mark.xdist_group("rabbitmq")]

MESSAGE = Outbound(queue="ow_risk", body=b"{}")


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    node = RabbitNode(tmp_path_factory.mktemp("rabbitmq"), required_script())
    try:
        connect(BrokerSettings(url=node.start(), io_timeout_s=30)).declare([MESSAGE.queue])
        yield node
    finally:
        node.stop()


def publisher_for(url):
    return connect(BrokerSettings(url=url)).publisher()


def diagnose(publisher):
    [finding] = installation.queues(partial(queue_health, publisher, [DEAD_QUEUE]), "amqp")
    return finding


def test_a_blocked_publisher_names_the_alarm_opens_no_further_connection_and_recovers(node):
    with publisher_for(node.url) as publisher:
        publisher.publish([MESSAGE])
        connection = publisher._connection
        with faults.out_of_memory(node):
            finding = diagnose(publisher)
            with pytest.raises(BrokerUnavailable, match="blocks publishers: low on memory"):
                publisher.publish([MESSAGE])
            assert publisher._connection is connection
        assert (finding.state, finding.why) == ("fail", "the broker blocks publishers: low on memory")
        assert "free memory" in finding.fix
        await_that(lambda: diagnose(publisher).state == "ok", within_s=30)
        publisher.publish([MESSAGE])


@pytest.mark.night
def test_the_read_only_user_of_doctor_leaks_no_channel_and_sees_an_alarm(node):
    faults.control(node, "add_user", "orderwright-doctor", node._password)
    faults.control(node, "set_permissions", "orderwright-doctor", "^$", "^$", "^ow_dead$")
    with publisher_for(node.url.replace("orderwright:", "orderwright-doctor:")) as publisher:
        assert diagnose(publisher).state == "ok"
        assert set(publisher._connection._raw.channels) == {0, 1}
        with faults.out_of_disk(node):
            assert "low on disk" in diagnose(publisher).why
        await_that(lambda: diagnose(publisher).state == "ok", within_s=30)


@pytest.mark.night
@pytest.mark.parametrize(
    ("fault", "reason", "advice"),
    [
        (faults.full_queues, "rejected", "list_policies"),
        (faults.dropping_queues, "dropped", "list_policies"),
        (faults.changed_password, "Login was refused", "password"),
        (partial(faults.permissions, write="^$"), "access to exchange", "permissions"),
        (faults.no_connections, "connection limit", "limits"),
        (faults.no_channels, "number of channels", "limits"),
        (faults.frozen, "did not respond", "cluster_status"),
    ],
)
def test_doctor_gives_the_reason_and_a_matching_remedy(node, fault, reason, advice):
    with fault(node), publisher_for(node.url) as publisher:
        finding = diagnose(publisher)
    assert reason in finding.why
    assert advice in finding.fix
    assert node._password not in finding.why
