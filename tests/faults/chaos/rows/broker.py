"""Broker faults: deleted queues, relay crashes, partitions, and lost, duplicated or reordered messages."""

from collections.abc import Callable, Sequence

import psycopg
from psycopg import sql

from orderwright.infrastructure.messaging.broker import connect
from orderwright.infrastructure.messaging.settings import BrokerSettings
from orderwright.infrastructure.messaging.wakeups import WakeUps
from tests.faults.chaos.matrix import row
from tests.faults.chaos.run import Run
from tests.kit.faults import rabbitmq
from tests.kit.waiting import await_that

STEPS = (
    *("risk", "authorize", "allocate", "label", "hand_over", "capture", "deliver", "notify", "close", "cancel"),
    *("void", "refund_label", "expire"),
)
MISSING_QUEUE_ERRORS = (r"relation .pgmq\.q_ow_\w+. does not exist",)
QUEUES = [f"ow_{step}" for step in STEPS]


def drop_pgmq_queues(dsn: str) -> int:
    """Drop all queues with their messages and return the number of queues."""
    with psycopg.connect(dsn, autocommit=True) as connection:
        names = [name for (name,) in connection.execute("SELECT queue_name FROM pgmq.meta")]
        for name in names:
            connection.execute(sql.SQL("SELECT pgmq.drop_queue({})").format(name))
    return len(names)


def send_wakeups(run: Run, orders: Sequence[str]) -> None:
    """Publish a wake-up for every step of each order."""
    broker = connect(BrokerSettings(url="pgmq://", dsn=run.shop.dsn, dead_queue="ow_dead"))
    publisher = broker.publisher()
    try:
        WakeUps(publisher).send([(step, order_id) for step in STEPS for order_id in orders])
        run.record_fault(len(STEPS) * len(orders))
    finally:
        publisher.close()


def under_load(run: Run, inject: Callable[[], object], times: int = 3) -> None:
    with run.load(60, seconds=2):
        for _ in range(times):
            run.hold(0.5)
            inject()
            run.record_fault()


@row("F39", "every queue is dropped under load (pgmq)", group="pgmq", errors=MISSING_QUEUE_ERRORS)
def wiped_pgmq(run: Run) -> None:
    under_load(run, lambda: drop_pgmq_queues(run.shop.dsn))


@row("F40", "queues are purged repeatedly (pgmq)", group="pgmq")
def purged_pgmq(run: Run) -> None:
    def inject() -> None:
        with run.shop.cluster.connect() as connection:
            for (queue,) in connection.execute("SELECT queue_name FROM pgmq.meta").fetchall():
                connection.execute(sql.SQL("DELETE FROM {}").format(sql.Identifier("pgmq", f"q_{queue}")))

    under_load(run, inject)


@row("F46", "every message is sent twice", group="pgmq")
def duplicate_messages(run: Run) -> None:
    run.arm("before_publish:dup", "relay", "worker-1", "worker-2")
    run.arm_clients("before_publish:dup")
    run.submit(40)
    run.await_closed(1)


@row("F48", "messages are reordered within a window of 100", group="pgmq", level="N")
def reordered_messages(run: Run) -> None:
    run_with_publish_faults(run, "before_publish:reorder(100)")


@row("F48b", "every confirmed message is lost", group="pgmq", level="N")
def lost_messages(run: Run) -> None:
    run_with_publish_faults(run, "before_publish:lose")


def run_with_publish_faults(run: Run, plan: str) -> None:
    run.arm(plan, "relay", "worker-1", "worker-2")
    run.arm_clients(plan)
    run.submit(60)
    run.await_closed(1)


@row("F44", "messages are published to a deleted queue (pgmq)", group="pgmq", level="N", errors=MISSING_QUEUE_ERRORS)
def unroutable_pgmq(run: Run) -> None:
    def inject() -> None:
        with psycopg.connect(run.shop.dsn, autocommit=True) as connection:
            connection.execute("SELECT pgmq.drop_queue('ow_risk'), pgmq.drop_queue('ow_allocate')")

    with run.load(60, seconds=2):
        for _ in range(3):
            run.hold(0.5)
            try:
                inject()
            except psycopg.Error:
                continue
            run.record_fault()


@row("F50", "wake-ups arrive for unknown orders", group="pgmq", errors=("dead letter",))
def unknown_orders(run: Run) -> None:
    send_wakeups(run, ["NOBODY-1", "NOBODY-2"])
    run.submit(20)
    run.await_closed(1)
    await_that(lambda: len(run.query("SELECT msg_id FROM pgmq.q_ow_dead")) >= len(STEPS), within_s=60)
    run.query("DELETE FROM pgmq.q_ow_dead RETURNING msg_id")  # a later row's `orderwright run` would collect them


@row("F58", "four relays run concurrently", group="pgmq", level="N")
def many_relays(run: Run) -> None:
    extra_roles = [run.shop.add(f"relay-{number}") for number in range(2, 5)]
    for role in extra_roles:
        role.start()
        run.record_fault()
    run.submit(60)
    run.await_closed(1)
    for role in extra_roles:
        assert role.stop() == 0
        run.shop.roles.remove(role)


@row("F59", "the relay crashes before and after publishing", group="pgmq", level="N")
def relay_dies(run: Run) -> None:
    run.shop.configure_simulator(faults={"error_before": 0.2})
    run.arm(
        f"after_wake_before_publish:kill@30%;seed={run.seed},after_publish_before_next:kill@5%,before_orphans:kill@5%",
        "relay",
    )
    run.submit(60)
    run.await_closed(0.9)


@row("F39b", "the step queues are deleted under load (RabbitMQ)", group="rabbitmq", outage_s=40)
def wiped_rabbitmq(run: Run) -> None:
    assert run.node is not None
    with run.load(60, seconds=2):
        run.await_started(5)
        rabbitmq.delete_queues(run.node.url, QUEUES)
        run.record_fault()
        run.hold(0.5)
        rabbitmq.delete_queues(run.node.url, QUEUES)
        run.record_fault()


@row("F45", "network partition between a worker and RabbitMQ", group="rabbitmq", outage_s=40)
def rabbitmq_partition(run: Run) -> None:
    proxy = run.shop.proxies["broker"]
    with run.load(60, seconds=2):
        run.await_started(5)
        proxy.blackhole()
        run.record_fault()
        run.await_closed(1)
        proxy.reset()
        run.record_fault()
        proxy.heal()


@row("F9b", "SIGTERM while RabbitMQ is down", group="rabbitmq", level="N", outage_s=60)
def sigterm_without_broker(run: Run) -> None:
    import signal

    assert run.node is not None
    with run.load(20):
        run.await_started(5)
        run.node.kill()
        for name in ("worker-1", "relay"):
            role = run.shop.role(name)
            role.send_signal(signal.SIGTERM)
            run.record_fault()
            code = role.wait(14)
            assert code == 0, f"{name} exited with {code}"
        run.node.start()


@row("F47", "four workers receive duplicates of every message", group="pgmq", level="N")
def many_duplicates(run: Run) -> None:
    extra_roles = [run.shop.add(f"worker-{number}") for number in (3, 4)]
    for role in extra_roles:
        role.start()
    plan = ",".join(["before_publish:dup"] * 3)
    run.arm(plan, "relay", "worker-1", "worker-2", "worker-3", "worker-4")
    run.arm_clients(plan)
    run.submit(60)
    run.await_closed(1)
    for role in extra_roles:
        assert role.stop() == 0
        run.shop.roles.remove(role)
        run._armed.remove(role)


@row("F60", "the relay stalls for 4 s before publishing", group="pgmq", level="N")
def slow_relay(run: Run) -> None:
    run.shop.configure_simulator(faults={"error_before": 0.3})
    run.arm("after_wake_before_publish:sleep(4);times=2", "relay")
    run.submit(60)
    run.await_closed(1, within_s=60)


@row("F49", "wake-ups arrive for closed orders", group="pgmq")
def late_messages(run: Run) -> None:
    orders = run.submit(20)
    run.await_closed(1)
    send_wakeups(run, [order["order_id"] for order in orders])
    depth = "SELECT coalesce(sum(queue_length), 0) FROM pgmq.metrics_all()"
    await_that(lambda: run.query(depth) == [(0,)], within_s=20)
