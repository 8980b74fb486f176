"""Interfaces and result types for the read-only database, broker and etcd queries that health checks use."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path
from typing import Literal, NamedTuple, Protocol

from orderwright.application.pipeline.ports.messaging import BrokerFault
from orderwright.domain.process.core.jobs import JobKey, Step

PoolerStatus = Literal["none", "passed by", "in the way"]
LimitCause = Literal["setting", "ceiling", "growing", "latency", "rejections", "failures", "worker"]
"""The reason why a concurrency limit is not higher."""
SATURATED_WAIT_S = 1.0  # a service whose calls start sooner is not a bottleneck
FaultCause = Literal[
    "unreachable",
    "silent",
    "password",
    "login",
    "connections",
    "pooler",
    "read_only",
    "restarting",
    "restored",
    "disk_full",
    "resources",
    "privileges",
    "statement",
    "refused",
]
HTTP_API_ROLES = ("anon", "authenticated")
"""The roles under which Supabase runs requests from the internet."""


class SaturatedService(NamedTuple):
    """A service whose calls wait in one worker because they have reached the concurrency limit."""

    service: str
    limit: int
    wait_s: float
    cause: LimitCause


class DatabaseFault(NamedTuple):
    """Why a connection or statement failed. `reason` contains neither secrets nor row data."""

    cause: FaultCause
    reason: str


class LockHolder(NamedTuple):
    """A transaction that blocks Orderwright. A prepared one has no `pid`. `table` is None for a lock on rows."""

    pid: int | None
    application: str | None
    table: str | None
    stops_checks: bool
    """Whether other health checks would wait for the lock, or report its effects on orders."""


class ServerInfo(NamedTuple):
    """The server, the settings that decide whether a commit survives a crash, and whatever blocks writes."""

    version: str
    version_number: int
    fsync: str
    synchronous_commit: str
    full_page_writes: str
    is_standby: bool
    is_read_only: bool = False
    missing_privileges: Sequence[str] = ()
    awaits_standby: bool = False
    lock_holder: LockHolder | None = None

    def durability(self, *, durable_storage: bool = False) -> dict[str, str]:
        """Return the settings that must not be `off` for committed transactions to survive a server crash."""
        names = ("synchronous_commit",) if durable_storage else ("fsync", "synchronous_commit", "full_page_writes")
        return {name: getattr(self, name) for name in names}


class JobCounts(NamedTuple):
    """Job queue counts. `orphans` are running jobs whose worker is gone. `unfunded` jobs wait for funds."""

    due: int
    later: int
    running: int
    dead: int
    orphans: int
    oldest_due_s: float
    unfunded: int = 0
    untracked: int = 0  # jobs that would poll a former carrier


class AllocationBacklog(NamedTuple):
    """Orders that are ready for stock allocation.

    `planned_s` is the age of the newest allocation, or None if none is recent. `held` counts the orders claimed by
    workers, and `holder` names one of those workers. `long` lists the orders that have waited at least a minute, oldest
    first.
    """

    orders: int
    waited_s: float
    planned_s: float | None
    held: int
    holder: str
    long: list[str]


class ReplicationSlot(NamedTuple):
    """A replication slot. `xid_age` is the number of transactions by which it holds back vacuum."""

    name: str
    is_active: bool
    xid_age: int
    wal_bytes: int
    exceeds_max_wal_size: bool


class ServerLoad(NamedTuple):
    """Server load: open transactions, connections, replication slots and the fill level of the notification queue."""

    prepared: int
    oldest_transaction_s: float
    oldest_pid: int
    oldest_application: str
    connections: int
    max_connections: int
    notify_queue: float
    slots: Sequence[ReplicationSlot] = ()
    limited_by: Literal["server", "database", "role"] = "server"  # the scope of both connection counts


class OpenAuthorization(NamedTuple):
    """An unreleased payment authorization that expires at `until`. `refused` means the gateway rejected the void."""

    order_id: str
    until: datetime
    refused: bool


class ServiceHealth(NamedTuple):
    """The health of a separately configured service. `error` is empty if the service works."""

    name: str
    choice: str
    error: str = ""
    remark: str = ""
    warning: str = ""
    has_unread_payments: bool = False  # the adapter can read payments, but `sync_payments` is off


class SimulatedServices(NamedTuple):
    """The services, such as `carrier`, that are simulated, in test mode, or unconfigured or not answering.

    `invented` lists the simulated and test services that move money or goods and are not in `allow_simulated`, and
    `forbidden` those of them that conflict with `live_connections`. `live_services` omits the shops and the mail server.
    """

    simulated: tuple[str, ...]
    in_test_mode: tuple[str, ...]
    unknown: tuple[str, ...]
    invented: tuple[str, ...]
    forbidden: tuple[str, ...]
    live_connections: tuple[str, ...]
    live_services: tuple[str, ...]


@dataclass(frozen=True, slots=True, kw_only=True)
class MemberStatus:
    """The status of one cluster member.

    `error` is set if the member did not respond. `leader` is the leader's ID, or empty if unknown.
    `status_visible` is False if the member responds but does not let the configured user read its status.
    """

    address: str
    version: str = ""
    id: str = ""
    leader: str = ""
    size: int = 0
    error: str = ""
    status_visible: bool = True


@dataclass(frozen=True, slots=True, kw_only=True)
class ClusterStatus:
    """The status of all members listed in the URL.

    `quorum_error` is set if no quorum responded. `alarms` is None if the user may not read alarms. `refusal` is the
    reason why the cluster rejects writes, and `remedy` is set if the cause is the credentials or certificates.
    `write_denial` is set instead if the user may only read.
    """

    members: Sequence[MemberStatus]
    quorum_error: str = ""
    refusal: str = ""
    remedy: str = ""
    write_denial: str = ""
    alarms: Sequence[str] | None = ()


@dataclass(frozen=True, slots=True, kw_only=True)
class EpochStatus:
    """The latest fencing tokens in etcd (`reached`, None before the first lease) and in PostgreSQL (`fenced`)."""

    reached: int | None
    fenced: int


@dataclass(frozen=True, slots=True, kw_only=True)
class BackupStatus:
    """The backup of a single server. `lag_bytes` is None if the stream of commits has stopped."""

    cluster: str
    directory: Path
    is_stream_enabled: bool
    is_timer_enabled: bool
    lag_bytes: int | None
    backed_up_at: datetime | None
    is_off_site_enabled: bool = False
    disabled_timers: Sequence[str] = ()
    """The timers of the trial restore and the reconciliation, if they are installed but not enabled."""
    backed_up_clusters: Sequence[str] = ()
    """Every cluster on this host that has a recorded base backup, even if the cluster no longer exists."""


@dataclass(frozen=True, slots=True, kw_only=True)
class QueueHealth:
    """The number of messages per queue (None if it is missing), and a fault that may not affect the pipeline."""

    depths: Mapping[str, int | None]
    warning: BrokerFault | None = None


class BrokerStatus(Protocol):
    """Queue depths and connection security of the message broker."""

    def queue_health(self) -> QueueHealth:
        """Inspect all queues. Raises `BrokerFault` if the broker is down, or refuses or blocks work."""

    def unencrypted_hosts(self) -> Sequence[str]: ...
    def guest_hosts(self) -> Sequence[str]: ...


class ServerDiagnosis(Protocol):
    """The configuration and load of the database server."""

    def server(self) -> ServerInfo: ...
    def server_load(self) -> ServerLoad: ...
    def pgmq(self) -> str: ...
    def older_processes(self) -> list[str]: ...
    def is_append_only(self) -> bool: ...
    def unexpected_grantees(self) -> list[str]: ...
    def overprivileged_roles(self) -> list[str]: ...


@dataclass(frozen=True, slots=True, kw_only=True)
class Stall:
    """An allocation stall with its cause and remedy. `orders` lists up to 1,000 of the longest-waiting orders."""

    orders: tuple[str, ...]
    why: str
    fix: str
    is_command: bool


class JobDiagnosis(Protocol):
    """The job queue and its workers."""

    def job_counts(self, unblocked: Sequence[Step] = tuple(Step)) -> JobCounts: ...
    def unplanned(self) -> AllocationBacklog: ...
    def blocker(self) -> tuple[int, str] | None: ...
    def job_locker(self) -> tuple[int, str] | None: ...
    def holder(self, holder: int) -> str: ...
    def processes(self) -> list[str]: ...
    def has_worker(self) -> bool: ...
    def is_stopped(self) -> bool: ...
    def shop_code(self) -> list[tuple[str, dict[str, str]]]: ...
    def saturated_services(self) -> list[SaturatedService]: ...


class OrderDiagnosis(Protocol):
    """Searches for orders, parcels and streams that need attention."""

    def missing(self, keys: Iterable[JobKey]) -> list[JobKey]: ...
    def orders_without_jobs(self, limit: int) -> list[str]: ...
    def open_orders(self, after: str, limit: int) -> list[str]: ...
    def orders_with_custom_steps(self, after: str, limit: int) -> list[str]: ...
    def open_authorizations(self, limit: int, *, newest: int | None = None) -> list[OpenAuthorization]: ...
    def broken_streams(self) -> list[str]: ...
    def shared_tracking(self) -> dict[str, list[str]]: ...
