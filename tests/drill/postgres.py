"""Inject faults into the PostgreSQL primary and its replica during the cluster failure drill."""

from collections.abc import Callable

import psycopg

from tests.drill.targets import Kind
from tests.faults import signals
from tests.faults.postgres import Cluster
from tests.servers.postgres_pair import PrimaryAndReplica
from tests.waiting import await_that

STREAMING_REPLICAS = (
    "SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming' AND (sync_state = 'sync' OR NOT {sync})"
)
TIMEOUT_S = 30.0
REJOIN_ATTEMPTS = 4


class Server:
    """The server that currently has a given role, primary or replica."""

    def __init__(self, pair: PrimaryAndReplica, get_server: Callable[[], Cluster]) -> None:
        self._pair = pair
        self._get_server = get_server

    def start(self) -> None:
        self._get_server().start()

    def kill(self) -> None:
        self._get_server().kill()

    def freeze(self) -> None:
        signals.freeze(self._get_server().processes())

    def thaw(self) -> None:
        signals.thaw(self._get_server().processes())

    def cut_off(self) -> None:
        """Interrupt replication. Clients can still reach both servers."""
        self._pair.cut_replica()

    def heal(self) -> None:
        self._pair.heal_replica()


class FailOver:
    """Kill the primary and promote the replica. Replication is made synchronous first, so no commit may be lost."""

    name = "primary"
    engine = "PostgreSQL"

    def __init__(self, pair: PrimaryAndReplica) -> None:
        self._pair = pair

    def cluster_role(self) -> str:
        return "replica promoted"

    def inject(self, kind: Kind) -> None:
        self._pair.primary.alter(synchronous_standby_names="*")
        await_that(lambda: is_streaming(self._pair, synchronously=True), within_s=TIMEOUT_S)
        self._pair.kill_primary()
        self._pair.promote()

    def heal(self, kind: Kind) -> None:
        """Rejoin the old primary as a replica, retrying an interrupted base backup."""
        for remaining in reversed(range(REJOIN_ATTEMPTS)):
            try:
                self._pair.rejoin()
            except AssertionError:
                if not remaining:
                    raise
            else:
                return

    def is_healthy(self) -> bool:
        return is_streaming(self._pair)


def is_streaming(pair: PrimaryAndReplica, *, synchronously: bool = False) -> bool:
    """Return whether the primary is reachable and its replica is streaming."""
    try:
        with pair.primary.connect() as connection:
            query = STREAMING_REPLICAS.format(sync="true" if synchronously else "false")
            return connection.execute(query.encode()).fetchone() == (1,)
    except psycopg.OperationalError:
        return False
