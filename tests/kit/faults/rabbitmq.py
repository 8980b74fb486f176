"""Inject RabbitMQ faults: a suspended or reset node, a memory alarm, and full or deleted queues."""

import subprocess
from collections.abc import Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager

from amqp.exceptions import NotFound
from kombu import Connection

from tests.kit.faults import signals
from tests.kit.servers.rabbitmq import RabbitNode
from tests.kit.waiting import await_that

CONTROL_TIMEOUT_S = 60.0
QUEUE_TIMEOUT_S = 60.0


def control(node: RabbitNode, *arguments: str) -> str:
    """Run `rabbitmqctl` on the node and return its output."""
    program = node._script.with_name("rabbitmqctl")
    result = subprocess.run(
        [program, "-n", node._name, *arguments],
        env=node._environment(),
        capture_output=True,
        text=True,
        check=True,
        timeout=CONTROL_TIMEOUT_S,
    )
    return result.stdout


def pid_of(node: RabbitNode) -> int:
    return int((node._folder / "node.pid").read_text(encoding="ascii"))


def frozen(node: RabbitNode) -> AbstractContextManager[None]:
    """Suspend the node. Its connections stay open."""
    return signals.frozen([pid_of(node)])


@contextmanager
def out_of_memory(node: RabbitNode) -> Iterator[None]:
    """Trigger the memory alarm, which blocks publishers but not consumers."""
    control(node, "set_vm_memory_high_watermark", "0.0000001")
    try:
        yield
    finally:
        control(node, "set_vm_memory_high_watermark", "0.6")


@contextmanager
def full_queues(node: RabbitNode) -> Iterator[None]:
    """Limit each queue to one message. The broker nacks further messages."""
    control(node, "set_policy", "full", "^ow_", '{"max-length":1,"overflow":"reject-publish"}', "--apply-to", "queues")
    try:
        yield
    finally:
        control(node, "clear_policy", "full")


def reset(node: RabbitNode) -> None:
    """Delete all queues, messages, exchanges and users. The test user is recreated."""
    for command in ("stop_app", "reset", "start_app"):
        control(node, command)


def delete_queues(url: str, names: Sequence[str]) -> int:
    """Wait until all the queues exist, delete them with their messages, and return their number.

    Deleting a queue during its creation breaks it until the node restarts (rabbitmq-server issue 17457).
    """
    await_that(lambda: set(names) == existing(url, names), lambda: existing(url, names), within_s=QUEUE_TIMEOUT_S)
    with Connection(url) as connection:
        for queue in names:
            connection.default_channel.queue_delete(queue)
    return len(names)


def existing(url: str, names: Sequence[str]) -> set[str]:
    with Connection(url) as connection:
        return {queue for queue in names if _exists(connection, queue)}


def _exists(connection: Connection, queue: str) -> bool:
    channel = connection.channel()
    try:
        channel.queue_declare(queue, passive=True)
    except NotFound:
        return False
    channel.close()
    return True
