"""Inject faults into the PostgreSQL hosts during the cluster failure drill. Only Patroni promotes a replica."""

from collections.abc import Callable, Mapping

from tests.faults.drill.schedule import Fault
from tests.faults.drill.targets import Kind
from tests.kit.docs.page import Page
from tests.kit.servers.patroni import PatroniCluster, PatroniHost

MANUAL = "docs/operations/cluster.md"

Action = Callable[[PatroniHost], object]
Actions = Mapping[Kind, tuple[Action, Action | None]]
"""For each kind of fault, how to inject it and how to remove it."""


def create_database(cluster: PatroniCluster) -> None:
    """Create the role and the database with the manual's commands."""
    cluster.primary().run(_commands("Create the database"), OWNER_PASSWORD=cluster.password)


def postgres_faults(cluster: PatroniCluster) -> list[Fault]:
    """Return the faults of the primary and of its synchronous replica."""
    whole_host: Actions = {
        "kill": (PatroniHost.kill, PatroniHost.start),
        "freeze": (PatroniHost.freeze, PatroniHost.thaw),
        "cut": (PatroniHost.cut_off, PatroniHost.heal),
    }
    targets = [
        Host("primary host", cluster, whole_host),
        Host("primary postmaster", cluster, {"kill": (PatroniHost.kill_postgres, None)}),
        Host("primary from peers", cluster, {"cut": (PatroniHost.cut_off_from_peers, PatroniHost.heal)}),
        Host("primary, planned", cluster, {"switchover": (_switch_over, None)}),
        Host("synchronous replica", cluster, whole_host, is_primary=False),
    ]
    return [Fault(kind=kind, candidates=(target,)) for target in targets for kind in target.actions]


class Host:
    """The host that is the primary, or the synchronous replica, when a fault begins."""

    engine = "PostgreSQL"

    def __init__(self, name: str, cluster: PatroniCluster, actions: Actions, *, is_primary: bool = True) -> None:
        self.name = name
        self.actions = actions
        self._cluster = cluster
        self._find = cluster.primary if is_primary else cluster.synchronous_replica
        self._host = cluster.hosts[0]

    def cluster_role(self) -> str:
        return ""

    def inject(self, kind: Kind) -> None:
        self._host = self._find()
        self.actions[kind][0](self._host)

    def heal(self, kind: Kind) -> None:
        if remove := self.actions[kind][1]:
            remove(self._host)

    def is_healthy(self) -> bool:
        """Return whether the host has rejoined as a replica of another host."""
        return self._cluster.is_healthy() and self._cluster.primary() is not self._host


def _switch_over(host: PatroniHost) -> None:
    output = host.run(_commands("Switchover"))
    assert "Successfully switched over" in output, output  # patronictl exits with 0 even if it fails


def _commands(heading: str) -> str:
    return Page(MANUAL).shell_blocks_under(heading)[0]
