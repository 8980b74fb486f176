"""Every order closes without intervention when the broker loses its queues or goes down permanently."""

import os
from collections.abc import Callable
from pathlib import Path
from random import Random

import psycopg
import pytest
from psycopg import sql

from tests.kit.deployment.deployment import NO_MANUAL_REVIEW, Deployment, DeploymentConfig, start_deployment
from tests.kit.deployment.load import Submission, make_orders
from tests.kit.faults import rabbitmq
from tests.kit.servers.selection import Node
from tests.kit.waiting import await_that

ORDERS = int(os.environ.get("ORDERWRIGHT_TEST_CHAOS_ORDERS", "200")) // 2
SEED = int(os.environ.get("ORDERWRIGHT_TEST_CHAOS_SEED", "1"))
STEPS = (
    *("risk", "authorize", "allocate", "label", "hand_over", "capture", "deliver", "notify", "close", "cancel"),
    *("void", "refund_label", "expire"),
)
STEP_QUEUES = [f"ow_{step}" for step in STEPS]
pytestmark = [
    pytest.mark.night,
    pytest.mark.timeout(300 + ORDERS),
    pytest.mark.xdist_group("chaos"),
]


def test_orders_close_after_pgmq_queues_are_dropped(tmp_path: Path) -> None:
    with start_deployment(tmp_path, Random(SEED), DeploymentConfig(behaviour=NO_MANUAL_REVIEW)) as shop:
        run_with_queue_loss(shop, lambda: drop_pgmq_queues(shop.dsn))


def test_orders_close_after_rabbitmq_queues_are_deleted(tmp_path: Path, make_rabbitmq: Callable[[], Node]) -> None:
    url = make_rabbitmq().start()
    with start_deployment(tmp_path, Random(SEED), DeploymentConfig(broker_url=url, behaviour=NO_MANUAL_REVIEW)) as shop:
        run_with_queue_loss(shop, lambda: rabbitmq.delete_queues(url, STEP_QUEUES))


def test_orders_close_while_rabbitmq_stays_down(tmp_path: Path, make_rabbitmq: Callable[[], Node]) -> None:
    node = make_rabbitmq()
    with start_deployment(
        tmp_path, Random(SEED), DeploymentConfig(broker_url=node.start(), behaviour=NO_MANUAL_REVIEW)
    ) as shop:
        submission = submit(shop)
        shop.await_progress(placed=ORDERS // 5, closed=1)
        node.kill()
        submission.finish()
        assert_all_orders_close(shop)


def run_with_queue_loss(shop: Deployment, wipe: Callable[[], int]) -> None:
    submission = submit(shop)
    for share in (0.2, 0.6):
        shop.await_progress(placed=int(share * ORDERS), closed=1)
        await_that(lambda: wipe() > 0, within_s=60)
    submission.finish()
    assert_all_orders_close(shop)


def submit(shop: Deployment) -> Submission:
    """Submit orders with enough stock that none needs an operator."""
    shop.stock_up(orders=ORDERS, rare=4 * ORDERS)
    orders = make_orders(ORDERS, prefix="W", rng=shop.chance)
    return Submission(shop.command_line, shop.history, orders, shop.folder)


def assert_all_orders_close(shop: Deployment) -> None:
    shop.await_progress(placed=ORDERS, closed=ORDERS)
    await_that(shop.observer.is_idle, within_s=30)
    assert shop.check()["closed"] == ORDERS


def drop_pgmq_queues(dsn: str) -> int:
    """Drop all queues with their messages and return the number of queues."""
    with psycopg.connect(dsn, autocommit=True) as connection:
        names = [name for (name,) in connection.execute("SELECT queue_name FROM pgmq.meta")]
        for name in names:
            connection.execute(sql.SQL("SELECT pgmq.drop_queue({})").format(name))
    return len(names)
