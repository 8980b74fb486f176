"""Killing any process under load delays orders but violates no invariant."""

import os
import threading
from collections.abc import Callable, Sequence
from pathlib import Path
from random import Random

import pytest

from tests.kit.deployment.deployment import Deployment, DeploymentConfig, start_deployment
from tests.kit.deployment.load import Order, Submission, make_orders
from tests.kit.servers.rabbitmq import RabbitNode

ORDERS = int(os.environ.get("ORDERWRIGHT_TEST_CHAOS_ORDERS", "200"))
SEED = int(os.environ.get("ORDERWRIGHT_TEST_CHAOS_SEED", "1"))
VICTIMS = ("worker-1", "worker-2", "relay", "projector", "simulator", "client", "postgres")
SETTLE_S = 60 + ORDERS / 20

pytestmark = [
    pytest.mark.night,
    pytest.mark.timeout(300 + ORDERS),
    pytest.mark.xdist_group("chaos"),  # run serially, because each test uses all CPUs
]


def test_every_order_closes_correctly_when_each_process_is_killed(
    tmp_path: Path,
) -> None:
    with start_deployment(tmp_path, Random(SEED)) as shop:
        controls: dict[str, KillAndStart] = {"postgres": (shop.cluster.kill, shop.cluster.start)}
        run_with_kills(shop, VICTIMS, controls, orders=ORDERS)


def test_a_killed_rabbitmq_loses_no_order(tmp_path: Path, make_rabbitmq: Callable[[], RabbitNode]) -> None:
    node = make_rabbitmq()
    with start_deployment(tmp_path, Random(SEED), DeploymentConfig(broker_url=node.start())) as shop:
        run_with_kills(shop, ["broker", "worker-1"], {"broker": (node.kill, node.start)}, orders=ORDERS // 3)


KillAndStart = tuple[Callable[[], object], Callable[[], object]]


def run_with_kills(shop: Deployment, victims: Sequence[str], controls: dict[str, KillAndStart], *, orders: int) -> None:
    """Kill each victim during its own batch of orders, then check that all orders close correctly."""
    load = make_orders(orders, prefix="K", rng=shop.chance)
    shop.stock_up(orders=orders)
    for number, victim in enumerate(victims):
        run_with_kill(shop, load[number :: len(victims)], victim, controls.get(victim))
        shop.history.sample(shop.observer.sample())
    shop.run_until_idle(within_s=SETTLE_S)
    verdict = shop.check()
    assert verdict["orders"] == verdict["closed"] == orders


def run_with_kill(shop: Deployment, batch: list[Order], victim: str, control: KillAndStart | None) -> None:
    """Kill and restart one process while orders are submitted and one is cancelled."""
    placed, closed, _ = shop.observer.progress()
    submission = Submission(shop.command_line, shop.history, batch, shop.folder)
    shop.await_progress(placed=placed + len(batch) // 3, closed=closed + 1)
    cancellation = shop.command_line.start("orders", "cancel", batch[len(batch) // 3]["order_id"])
    if victim == "client":
        submission.kill()
    else:
        kill, start = control or _role_control(shop, victim)
        kill()
        threading.Event().wait(shop.chance.uniform(0.5, 2.0))
        start()
    submission.finish()
    cancellation.wait(60)


def _role_control(shop: Deployment, name: str) -> KillAndStart:
    role = shop.simulator if name == "simulator" else shop.role(name)
    return role.kill, role.start
