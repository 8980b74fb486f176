"""The drill's deployment: PostgreSQL, RabbitMQ and etcd clusters and redundant Orderwright processes, all local."""

import re
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path
from random import Random
from typing import TYPE_CHECKING, Any, cast

from tests.faults.chaos.groups import NO_FAULTS, SHORT_TIMEOUTS
from tests.faults.drill import probes
from tests.faults.drill.postgres import create_database
from tests.faults.drill.progress_monitor import Probe, ProgressMonitor
from tests.faults.drill.targets import Kind, Node, Process, Target
from tests.kit.deployment.deployment import Deployment, DeploymentConfig
from tests.kit.deployment.processes import Role
from tests.kit.faults.proxy import Proxy
from tests.kit.fork_server import fork_server
from tests.kit.servers.etcd import EtcdCluster, EtcdMember
from tests.kit.servers.patroni import PatroniCluster
from tests.kit.servers.rabbitmq_cluster import RabbitCluster

if TYPE_CHECKING:
    from tests.kit.faults.postgres import Cluster

ROLES = (
    *("worker-1", "worker-2", "worker-3", "worker-4", "relay-1", "relay-2", "projector-1", "projector-2"),
    *("intake-1", "keeper-1"),
)
PARTITIONED_ROLES = ("relay", "projector")
PARTITIONS = 4
PROXIED_WORKER = "worker-3"
QUEUE = "ow_authorize"
UNRELIABLE: dict[str, Any] = {**NO_FAULTS, "faults": {"drop_before": 0.005, "drop_after": 0.01}}
ADDRESSES = (
    "DATABASE_URL",
    "ORDERWRIGHT_BROKER_URL",
    "ORDERWRIGHT_COORDINATION_URL",
    "ORDERWRIGHT_GATEWAY_URL",
)


class ClusterDeployment(Deployment):
    """A deployment in which one role makes all its connections through proxies."""

    ports: tuple[int, ...] = ()

    def add(self, name: str, **extra_env: str) -> Role:
        role = super().add(name, **extra_env)
        if name.startswith(PARTITIONED_ROLES):
            role.arguments += ["--partitions", str(PARTITIONS)]
        return role

    def _through_proxies(self) -> dict[str, str]:
        ports = (*self.ports, self._port())
        self.proxies = {str(port): Proxy("127.0.0.1", port) for port in ports}
        port_pattern = re.compile(rf"\b({'|'.join(self.proxies)})\b")

        def redirect(text: str) -> str:
            return port_pattern.sub(lambda port: str(self.proxies[port[1]].port), text)

        return {name: redirect(self._base[name]) for name in ADDRESSES if name in self._base}


@dataclass(kw_only=True)
class ClusterEnvironment:
    """The drill's servers and roles. If `rabbit` is None, the broker is pgmq."""

    shop: Deployment
    rabbit: RabbitCluster | None
    etcd: EtcdCluster
    postgres: PatroniCluster

    def nodes(self) -> list[Target]:
        return [_RabbitNode(self.rabbit, number) for number in range(3)] if self.rabbit else []

    def members(self) -> list[Target]:
        return [self._etcd_member(member) for member in self.etcd.members]

    def role(self, name: str) -> Target:
        return Process(self.shop.role(name), list(self.shop.proxies.values()) if name == PROXIED_WORKER else ())

    def watch(self) -> dict[str, ProgressMonitor]:
        """Start the progress monitors and return them by name."""
        by_name: dict[str, Probe] = {
            "orders": probes.PositionProbe(self.postgres.dsn),
            "read models": probes.PositionProbe(self.postgres.dsn, probes.READ_MODEL_PROGRESS),
            "commits": probes.CommitProbe(self.postgres.dsn),
            **({"publishes": probes.PublishProbe(self.rabbit)} if self.rabbit else {}),
            "puts": probes.EtcdProbe(self.etcd),
        }
        return {name: ProgressMonitor(name, probe) for name, probe in by_name.items()}

    def _etcd_member(self, member: EtcdMember) -> Target:
        return Node(
            f"member {member.number + 1}",
            "etcd",
            member,
            restart=member.start,
            cluster_role=lambda: "leader" if self.etcd.leader() is member else "",
            is_healthy=lambda: _agrees_on_leader(self.etcd),
        )


class _RabbitNode(Node):
    """A RabbitMQ node, which is restarted after a freeze, as the manual says.

    Otherwise, it keeps its own copy of the queues' metadata. When a queue's leader is lost later, only one copy records
    the new leader, and the nodes with the other copy reject that queue's messages.
    """

    def __init__(self, cluster: RabbitCluster, number: int) -> None:
        self._cluster = cluster
        self._node = cluster.members[number]
        super().__init__(
            f"node {number + 1}",
            "RabbitMQ",
            self._node,
            restart=cluster.start,
            cluster_role=lambda: f"leader of {QUEUE}" if cluster.leader_of(QUEUE) is self._node else "",
            is_healthy=lambda: cluster.is_formed,
        )

    def heal(self, kind: Kind) -> None:
        super().heal(kind)
        if kind == "freeze":
            self._cluster.wait_until_formed()
            self._node.shut_down()
            self._cluster.start()


def _agrees_on_leader(cluster: EtcdCluster) -> bool:
    """Return whether all members respond and report the same leader."""
    leaders = {(member.status() or {}).get("leader", "0") for member in cluster.members}
    return len(leaders) == 1 and leaders != {"0"}


def _etcd_settings(etcd: EtcdCluster) -> dict[str, str]:
    certificate, key = etcd.client()
    values = {"COORDINATION_URL": etcd.url, "ETCD_CA": etcd.ca, "ETCD_CERT": certificate, "ETCD_KEY": key}
    return {f"ORDERWRIGHT_{name}": str(value) for name, value in values.items()}


@contextmanager
def start_environment(
    directory: Path, rng: Random, *, coordination: str = "etcd", broker: str = "rabbitmq"
) -> Iterator[ClusterEnvironment]:
    """Start a new clustered deployment, and stop all its processes on exit."""
    fork_server()
    with ExitStack() as stack:
        etcd = EtcdCluster(directory / "etcd", tls=True)
        stack.callback(etcd.stop)
        etcd.start()
        postgres = PatroniCluster(directory / "postgres", etcd)
        stack.callback(postgres.stop)
        postgres.start()
        create_database(postgres)
        rabbit = RabbitCluster(directory / "rabbitmq") if broker == "rabbitmq" else None
        if rabbit is not None:
            stack.callback(rabbit.stop)
            rabbit.start()
        plan = DeploymentConfig(
            dsn=postgres.dsn,
            broker_url=rabbit.url if rabbit else "pgmq://",
            roles=ROLES,
            settings={**SHORT_TIMEOUTS, **(_etcd_settings(etcd) if coordination == "etcd" else {})},
            behaviour=UNRELIABLE,
            behind_proxy=[PROXIED_WORKER],
        )
        (directory / "shop").mkdir()
        shop = ClusterDeployment(directory / "shop", cast("Cluster", None), rng, plan)  # `plan.dsn` replaces it
        shop.observer = probes.TimeLimitedObserver(postgres.dsn, probes.SLOW_QUERY_DEADLINE_S)
        members = [*(rabbit.members if rabbit else ()), *etcd.members]
        shop.ports = (*(host.clients.port for host in postgres.hosts), *(member.port for member in members))
        stack.callback(shop.close)
        shop.start()
        yield ClusterEnvironment(shop=shop, rabbit=rabbit, etcd=etcd, postgres=postgres)
