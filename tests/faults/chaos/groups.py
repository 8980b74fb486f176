"""Configure the deployment that each group of chaos scenarios runs against."""

import tempfile
from collections.abc import Callable, Iterator, Mapping
from contextlib import AbstractContextManager, closing, contextmanager
from dataclasses import dataclass
from pathlib import Path
from random import Random

from orderwright.application.pipeline.settings.startup_settings import Settings
from tests.faults.chaos.matrix import UnsupportedEnvironment
from tests.faults.chaos.run import SCALE
from tests.kit.deployment.deployment import NO_MANUAL_REVIEW, ROLES, Deployment, DeploymentConfig, start_deployment
from tests.kit.deployment.fake_providers import fake_providers
from tests.kit.faults import power
from tests.kit.faults.clocks import ServerClock, server_clock_skip_reason
from tests.kit.faults.disk import skip_reason, small_disk
from tests.kit.faults.postgres_refusals import create_login
from tests.kit.servers.easypost import FakeEasyPost
from tests.kit.servers.etcd import EtcdCluster, find_etcd
from tests.kit.servers.rabbitmq import RabbitNode, find_server_script
from tests.kit.servers.rabbitmq_cluster import RabbitCluster

LEASE_S = 3.0
STOCKED_ORDERS = 3000 * SCALE  # the number of orders to stock for
DISK_MB = 200
SMALL_DISK_SETTINGS = {"max_wal_size": "48MB", "min_wal_size": "32MB", "shared_buffers": "16MB"}
NO_FAULTS = {**NO_MANUAL_REVIEW, "faults": {}, "latency": {"fixed_ms": 5, "jitter_ms": 10}}
SHORT_TIMEOUTS = {
    "ORDERWRIGHT_LEASE_S": str(LEASE_S),
    "ORDERWRIGHT_SWEEP_S": "1",
    "ORDERWRIGHT_BACKOFF_CAP_S": "1",
    "ORDERWRIGHT_GRACE_S": "10",
    "ORDERWRIGHT_VISIBILITY_TIMEOUT_S": "3",
    "ORDERWRIGHT_BREAKER_OPEN_S": "1.0",
    "ORDERWRIGHT_BREAKER_OPEN_CAP_S": "2",
    "ORDERWRIGHT_BREAKER_RELEASE_FLOOR": "50",
    "ORDERWRIGHT_WAREHOUSES": "EAST:US,CA;WEST",
}
DEFAULT_RETRIES = {
    f"ORDERWRIGHT_{name.upper()}": str(Settings.model_fields[name].default)
    for name in ("backoff_s", "backoff_cap_s", "call_deadline_s")  # the ones that a test deployment shortens
}
CUSTOM_STEPS = "tests.kit.custom_steps.logged_steps:erp,tests.kit.custom_steps.logged_steps:engraving"
ETCD_PASSWORD = "first-etcd-password"
NO_RABBITMQ = "RabbitMQ is not installed"


@dataclass(kw_only=True)
class Installation:
    """A running deployment and the optional resources that its rows inject faults into."""

    shop: Deployment
    node: RabbitNode | None = None
    clock: ServerClock | None = None
    etcd: EtcdCluster | None = None
    disk: power.Disk | None = None


InstallationFactory = Callable[[Path, Random], AbstractContextManager[Installation]]


def _on_pgmq(plan: DeploymentConfig, settings: Mapping[str, str] | None = None) -> InstallationFactory:
    @contextmanager
    def start(directory: Path, rng: Random) -> Iterator[Installation]:
        with start_deployment(directory, rng, plan, settings) as shop:
            shop.stock_up(orders=STOCKED_ORDERS, rare=2 * STOCKED_ORDERS)
            yield Installation(shop=shop)

    return start


@contextmanager
def _on_rabbitmq(directory: Path, rng: Random) -> Iterator[Installation]:
    script = find_server_script()
    if script is None:
        raise UnsupportedEnvironment(NO_RABBITMQ)
    with tempfile.TemporaryDirectory(prefix="orderwright-rabbitmq-") as node_directory:
        node = RabbitNode(Path(node_directory), script)
        try:
            plan = DeploymentConfig(
                broker_url=node.start(), settings=SHORT_TIMEOUTS, behaviour=NO_FAULTS, behind_proxy=["worker-1"]
            )
            with start_deployment(directory, rng, plan) as shop:
                shop.stock_up(orders=STOCKED_ORDERS, rare=2 * STOCKED_ORDERS)
                yield Installation(shop=shop, node=node)
        finally:
            node.stop()


@contextmanager
def _on_two_rabbitmq_nodes(directory: Path, rng: Random) -> Iterator[Installation]:
    """Connect the processes to the first node. Without the second, it keeps running, but its queues have no majority."""
    if find_server_script() is None:
        raise UnsupportedEnvironment(NO_RABBITMQ)
    with tempfile.TemporaryDirectory(prefix="orderwright-rabbitmq-") as node_directory:
        cluster = RabbitCluster(Path(node_directory), nodes=2, partitions="ignore")
        first, second = cluster.members
        try:
            cluster.start()
            plan = DeploymentConfig(broker_url=first.url, settings=SHORT_TIMEOUTS, behaviour=NO_FAULTS)
            with start_deployment(directory, rng, plan) as shop:
                shop.stock_up(orders=STOCKED_ORDERS, rare=2 * STOCKED_ORDERS)
                yield Installation(shop=shop, node=second)
        finally:
            cluster.stop()


@contextmanager
def _with_stripe_and_smtp(directory: Path, rng: Random) -> Iterator[Installation]:
    with fake_providers() as services:
        settings = {**SHORT_TIMEOUTS, "ORDERWRIGHT_RETRIES": "payment:attempts=8,backoff_cap_s=1"}
        plan = DeploymentConfig(settings=settings, behaviour=NO_FAULTS, roles=[*ROLES, "web"], services=services)
        with start_deployment(directory, rng, plan) as shop:
            shop.stock_up(orders=STOCKED_ORDERS, rare=2 * STOCKED_ORDERS)
            yield Installation(shop=shop)


@contextmanager
def _with_easypost(directory: Path, rng: Random) -> Iterator[Installation]:
    with closing(FakeEasyPost()) as account:
        values = {
            **account.settings("EAST", "WEST"),
            "easypost_poll_s": "0.5",
            "easypost_timeout_s": "2",
            "attempts": "40",
        }
        settings = SHORT_TIMEOUTS | {f"ORDERWRIGHT_{name.upper()}": value for name, value in values.items()}
        plan = DeploymentConfig(settings=settings, behaviour=NO_FAULTS, warehouse=True, easypost=account)
        with start_deployment(directory, rng, plan) as shop:
            shop.stock_up(orders=STOCKED_ORDERS, rare=2 * STOCKED_ORDERS)
            yield Installation(shop=shop)


@contextmanager
def _with_an_ordinary_login(directory: Path, rng: Random) -> Iterator[Installation]:
    plan = DeploymentConfig(settings=SHORT_TIMEOUTS, behaviour=NO_FAULTS, roles=[])
    with start_deployment(directory, rng, plan) as shop:
        shop.use_login(create_login(shop.cluster))
        for name in ROLES:
            shop.add(name).start()
        shop.stock_up(orders=STOCKED_ORDERS, rare=2 * STOCKED_ORDERS)
        yield Installation(shop=shop)


@contextmanager
def _on_a_small_disk(directory: Path, rng: Random) -> Iterator[Installation]:
    if reason := skip_reason():
        raise UnsupportedEnvironment(reason)
    plan = DeploymentConfig(settings=SHORT_TIMEOUTS, behaviour=NO_FAULTS)
    with (
        small_disk(directory / "postgres", DISK_MB),
        start_deployment(directory, rng, plan, SMALL_DISK_SETTINGS) as shop,
    ):
        shop.stock_up(orders=STOCKED_ORDERS, rare=2 * STOCKED_ORDERS)
        yield Installation(shop=shop)


@contextmanager
def _with_power_loss(directory: Path, rng: Random) -> Iterator[Installation]:
    if reason := power.skip_reason():
        raise UnsupportedEnvironment(reason)
    plan = DeploymentConfig(settings=SHORT_TIMEOUTS, behaviour=NO_FAULTS)
    with (
        power.disk(directory / "disk.image", directory / "postgres", 3 * DISK_MB) as disk,
        start_deployment(directory, rng, plan, SMALL_DISK_SETTINGS) as shop,
    ):
        shop.stock_up(orders=STOCKED_ORDERS, rare=2 * STOCKED_ORDERS)
        disk.synchronize()
        yield Installation(shop=shop, disk=disk)


@contextmanager
def _with_adjustable_clock(directory: Path, rng: Random) -> Iterator[Installation]:
    if reason := server_clock_skip_reason():
        raise UnsupportedEnvironment(reason)
    clock, plan = ServerClock(directory / "clock"), DeploymentConfig(settings=SHORT_TIMEOUTS, behaviour=NO_FAULTS)
    with start_deployment(directory, rng, plan, binaries=clock.binaries) as shop:
        shop.stock_up(orders=STOCKED_ORDERS, rare=2 * STOCKED_ORDERS)
        yield Installation(shop=shop, clock=clock)


@contextmanager
def _with_etcd(directory: Path, rng: Random, *, password: str = "") -> Iterator[Installation]:
    if find_etcd() is None:
        raise UnsupportedEnvironment("etcd is not installed")
    cluster = EtcdCluster(directory / "etcd")
    try:
        settings = {**SHORT_TIMEOUTS, "ORDERWRIGHT_COORDINATION_URL": cluster.start()}
        if password:
            cluster.enable_authentication("orderwright", password, "orderwright/")
            settings |= {"ORDERWRIGHT_ETCD_USER": "orderwright", "ORDERWRIGHT_ETCD_PASSWORD": password}
        with start_deployment(directory, rng, DeploymentConfig(settings=settings, behaviour=NO_FAULTS)) as shop:
            shop.stock_up(orders=STOCKED_ORDERS, rare=2 * STOCKED_ORDERS)
            yield Installation(shop=shop, etcd=cluster)
    finally:
        cluster.stop()


GROUPS: dict[str, InstallationFactory] = {
    "workers": _on_pgmq(DeploymentConfig(settings=SHORT_TIMEOUTS, behaviour=NO_MANUAL_REVIEW)),
    "poison": _on_pgmq(
        DeploymentConfig(
            settings={**SHORT_TIMEOUTS, "ORDERWRIGHT_ATTEMPTS": "4", "ORDERWRIGHT_STUCK_S": "5"}, behaviour=NO_FAULTS
        )
    ),
    "database": _on_pgmq(DeploymentConfig(settings=SHORT_TIMEOUTS, behaviour=NO_FAULTS), {"max_connections": "40"}),
    "database_refusals": _with_an_ordinary_login,
    "one_run": _on_pgmq(
        DeploymentConfig(settings=SHORT_TIMEOUTS, behaviour=NO_FAULTS, roles=["run-1"]), {"max_connections": "70"}
    ),
    "two_runs": _on_pgmq(
        DeploymentConfig(settings=SHORT_TIMEOUTS, behaviour=NO_FAULTS, roles=["run-1", "run-2"]),
        {"max_connections": "70"},
    ),
    "network": _on_pgmq(
        DeploymentConfig(settings=SHORT_TIMEOUTS, behaviour=NO_FAULTS, behind_proxy=["worker-1", "relay"])
    ),
    "pgmq": _on_pgmq(DeploymentConfig(settings=SHORT_TIMEOUTS, behaviour=NO_FAULTS)),
    "rabbitmq": _on_rabbitmq,
    "rabbitmq_pair": _on_two_rabbitmq_nodes,
    "gateway": _on_pgmq(DeploymentConfig(settings=SHORT_TIMEOUTS, behaviour=NO_FAULTS)),
    "low_traffic": _on_pgmq(
        DeploymentConfig(
            settings=DEFAULT_RETRIES,
            behaviour={**NO_FAULTS, "reject_share": 0.0, "hard_decline_share": 0.0},
            warehouse=True,
        )
    ),
    "easypost": _with_easypost,
    "services": _with_stripe_and_smtp,
    "picks_and_refunds": _on_pgmq(
        DeploymentConfig(settings=SHORT_TIMEOUTS, behaviour=NO_MANUAL_REVIEW, warehouse=True)
    ),
    "custom_steps": _on_pgmq(
        DeploymentConfig(
            settings={**SHORT_TIMEOUTS, "ORDERWRIGHT_CUSTOM_STEPS": CUSTOM_STEPS},
            behaviour={**NO_FAULTS, "reject_share": 0.0, "hard_decline_share": 0.0},
        )
    ),
    "projections": _on_pgmq(DeploymentConfig(settings=SHORT_TIMEOUTS, behaviour=NO_FAULTS)),
    "intake": _on_pgmq(
        DeploymentConfig(settings=SHORT_TIMEOUTS, behaviour=NO_FAULTS, roles=[*ROLES, "intake", "keeper"])
    ),
    "outgoing_webhooks": _on_pgmq(
        DeploymentConfig(
            settings={**SHORT_TIMEOUTS, "ORDERWRIGHT_WEBHOOK_ALLOWED_NETWORKS": "127.0.0.1"},
            behaviour=NO_FAULTS,
            roles=[*ROLES, "webhook-sender"],
        )
    ),
    "capacity": _on_pgmq(DeploymentConfig(settings=SHORT_TIMEOUTS, behaviour=NO_FAULTS)),
    "disk": _on_a_small_disk,
    "power": _with_power_loss,
    "clock": _with_adjustable_clock,
    "coordination": _with_etcd,
    "etcd_authentication": lambda directory, rng: _with_etcd(directory, rng, password=ETCD_PASSWORD),
}
