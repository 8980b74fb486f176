"""Check that RabbitMQ's nodes are healthy and that its queues are configured correctly.

The checks use only the AMQP protocol, because operators are advised to block RabbitMQ's management API. AMQP has two
limitations:

- It cannot read a queue's configuration. This module therefore redeclares the queue with the expected arguments. If the
  existing queue has a different value for an argument, RabbitMQ returns an error that names the argument.
- It does not reveal which node is the leader of a replicated (quorum) queue, so the checks do not report leaders.
"""

import re
import secrets
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from time import monotonic, sleep
from typing import Literal

import amqp

from orderwright.application.back_office.doctor.findings import Finding
from orderwright.application.pipeline.ports.messaging import BrokerFault, Outbound
from orderwright.infrastructure.messaging import topology
from orderwright.infrastructure.messaging.amqp_connection import AmqpConnection, Confirms, host_and_port
from orderwright.infrastructure.messaging.connection import Untyped
from orderwright.infrastructure.messaging.settings import BrokerSettings

PROBE_S = 10.0
PROBE_EXPIRES_MS = 60_000
PAUSE_S = 0.05
READ_ONLY_USERS = {topology.USER.format(role=role) for role in ("doctor", "keeper")}
POLICY_FIX = "find the policy with `rabbitmqctl list_policies` or `list_operator_policies`, and exclude the ow_ queues"
NONCRITICAL_ARGUMENTS = {"x-max-length", "x-delivery-limit"}
ARGUMENT_MISMATCH = re.compile(
    r"inequivalent arg '([\w-]+)' for queue .*?received (.*?) but current is (.*)", re.DOTALL
)


def inspect_amqp(settings: BrokerSettings, queues: Sequence[str]) -> Iterator[Finding]:
    """Check each node, each queue and dead-letter routing. Raises `BrokerUnavailable` if no node is reachable."""
    yield from _check_nodes(settings)
    connection = AmqpConnection(settings, consuming=False)
    try:
        connection.open()
        yield from _check_queues(connection, queues)
    except (OSError, amqp.exceptions.AMQPError) as error:
        raise connection.explain(error) from error
    finally:
        connection.close()


def probe(connection: AmqpConnection, depths: Mapping[str, int | None]) -> BrokerFault | None:
    """Check that RabbitMQ accepts work, without adding a message to the pipeline's queues.

    A refusal or a timeout raises an error. The result is a fault that may affect only this user or the test queue.
    """
    dead_queue = connection.settings.dead_queue
    if depths.get(dead_queue) == 0:  # unlike counting, reading needs a majority of the queue's replicas
        with suppress(amqp.exceptions.ChannelError), connection.temporary_channel() as channel:
            channel.basic_get(dead_queue, no_ack=False)  # closing the channel requeues a message that has just arrived
    queue = f"ow_check_{secrets.token_hex(4)}"
    try:
        with connection.temporary_channel() as channel:
            channel.queue_declare(queue, exclusive=True, arguments={"x-queue-type": "classic"})
    except amqp.exceptions.ChannelError:
        return _probe_without_queue(connection, queue)
    is_accepted = _publish_test_message(connection, queue)
    with connection.temporary_channel() as channel:
        delivery = channel.basic_get(queue, no_ack=True)
        channel.queue_delete(queue)
    if delivery is not None:
        return None
    outcome = "confirmed and then dropped" if is_accepted else "rejected"
    return BrokerFault(f"RabbitMQ {outcome} a test message for an empty queue", fix=POLICY_FIX)


def _probe_without_queue(connection: AmqpConnection, missing_queue: str) -> BrokerFault | None:
    """RabbitMQ reports an alarm only to a client that publishes, and does so before it checks the permission."""
    try:
        _publish_test_message(connection, missing_queue)
    except amqp.exceptions.AccessRefused as error:
        if connection.user not in READ_ONLY_USERS:
            return connection.explain(error)
    return None


def _publish_test_message(connection: AmqpConnection, queue: str) -> bool:
    """Return whether RabbitMQ confirmed the message."""
    message = Outbound(queue=queue, body=b"{}")
    with connection.temporary_channel() as channel:
        confirms = Confirms(channel)
        confirms.expect(message)
        channel.basic_publish(amqp.Message(message.body), routing_key=queue)
        connection.wait_for_confirms(confirms)
    return not confirms.pop_failed([message])


def _check_nodes(settings: BrokerSettings) -> Iterator[Finding]:
    for node in settings.nodes:
        connection = AmqpConnection(replace(settings, url=node), consuming=False)
        try:
            connection.open()
            yield Finding.ok(f"node {host_and_port(node)}", connection.describe_node())
        except (OSError, amqp.exceptions.AMQPError) as error:
            fault = connection.explain(error)
            yield Finding.fail(f"node {host_and_port(node)}", fault.reason, fix=fault.fix)
        finally:
            connection.close()


def _check_queues(connection: AmqpConnection, queues: Sequence[str]) -> Iterator[Finding]:
    """Report a timeout as a result. Declarations can hang while a node is down, and the caller needs to see which."""
    try:
        for queue in queues:
            yield _check_queue(connection, queue)
        yield _check_dead_lettering(connection)
    except TimeoutError as error:
        fault = connection.explain(error)
        yield Finding.fail("remaining checks", fault.reason, fix=fault.fix)


def _check_queue(connection: AmqpConnection, queue: str) -> Finding:
    try:
        depth = connection.passive_declare(queue)
    except amqp.exceptions.AccessRefused:
        fix = "grant the user a permission on the ow_ queues, as `orderwright broker definitions` does"
        return Finding.warn(queue, "the RabbitMQ user may not inspect the queue", fix=fix)
    if depth is None:
        return Finding.fail(queue, "there is no such queue", fix="orderwright broker setup")
    errors: list[str] = []
    full = topology.queue_arguments(connection.settings, queue)
    minimal = topology.queue_type_arguments(connection.settings)  # the generated definitions leave the rest to policies
    for arguments in (full, minimal):
        try:
            _declare_ignoring_group_size(connection, queue, arguments)
        except amqp.exceptions.PreconditionFailed as error:
            errors.append(str(error))
        except amqp.exceptions.AccessRefused:
            return Finding.ok(queue, f"{depth} messages; the RabbitMQ user may not check the queue arguments")
        else:
            note = "" if "x-overflow" in arguments else "; limits are left to policies"
            return Finding.ok(queue, f"quorum, {depth} messages{note}")
    return _describe_mismatch(queue, *errors)


def _describe_mismatch(queue: str, full_error: str, minimal_error: str) -> Finding:
    """Report the argument that differs. If the queue has no limits, compare it with the minimal declaration."""
    match = ARGUMENT_MISMATCH.search(minimal_error if "current is none" in full_error else full_error)
    name, received, current = match.groups() if match else ("kind", "", full_error)
    state: Literal["warn", "fail"] = "warn" if name in NONCRITICAL_ARGUMENTS else "fail"
    fix = f"when the queue is empty, run rabbitmqctl delete_queue {queue}, then orderwright broker setup"
    why = f"declared with a different {name}: {current.strip()}, expected {received.strip()}"
    return Finding(check=queue, state=state, why=why, fix=fix)


def _declare_ignoring_group_size(connection: AmqpConnection, queue: str, arguments: dict[str, object]) -> None:
    try:
        connection.declare_with(queue, arguments)
    except amqp.exceptions.PreconditionFailed as error:
        match = ARGUMENT_MISMATCH.search(str(error))
        if match is None or match[1] != topology.GROUP_SIZE:
            raise
        size = re.search(r"\d+", match[3])
        connection.declare_with(queue, topology.with_group_size(arguments, int(size[0]) if size else None))


def _check_dead_lettering(connection: AmqpConnection) -> Finding:
    """Check that a rejected message is dead-lettered. Uses two temporary queues, so no other consumer receives it."""
    probe = f"ow_check_{secrets.token_hex(4)}"
    settings = replace(connection.settings, dead_queue=f"{probe}_dead")
    queues = (probe, settings.dead_queue)
    try:
        for queue in queues:
            connection.declare_with(queue, topology.queue_arguments(settings, queue) | {"x-expires": PROBE_EXPIRES_MS})
        arrived_s = _time_dead_lettering(connection.new_channel(), *queues)
    except amqp.exceptions.AccessRefused:
        why = "skipped: the RabbitMQ user may not create queues"
        fix = "repeat the check as the RabbitMQ user that runs `orderwright broker setup`"
        return Finding(check="dead letters", state="ok", why=why, fix=fix)
    finally:
        with suppress(amqp.exceptions.AMQPError):
            for queue in queues:
                connection.drop_one(queue)
    if arrived_s is None:
        why = f"a rejected test message did not reach the dead-letter queue in {PROBE_S:g} s"
        fix = "rabbitmqctl enable_feature_flag all"
        return Finding.fail("dead letters", why, fix=fix)
    why = f"a rejected test message arrived in the dead-letter queue after {arrived_s:.2f} s"
    return Finding.ok("dead letters", why)


def _time_dead_lettering(channel: Untyped, probe: str, dead: str) -> float | None:
    message = amqp.Message(b"{}", delivery_mode=2)
    started_at = monotonic()
    channel.basic_publish_confirm(message, routing_key=probe, mandatory=True, confirm_timeout=PROBE_S)
    rejected = False
    while monotonic() < started_at + PROBE_S:
        delivery = channel.basic_get(dead if rejected else probe, no_ack=False)
        if delivery is None:
            sleep(PAUSE_S)
        elif rejected:
            return monotonic() - started_at
        else:
            channel.basic_reject(delivery.delivery_tag, requeue=False)
            rejected = True
    return None
