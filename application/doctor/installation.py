"""What this installation is made of: the interpreter, the gateway, the server, the schema, the broker, the read models."""

import platform
import sys
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Protocol

from orderwright.application.doctor.findings import Finding, State
from orderwright.application.ports.diagnosis import BrokerStatus, Checked, PoolerStatus, ServerDiagnosis
from orderwright.application.ports.messaging import DEAD_QUEUE
from orderwright.application.projections.read_models import ProjectionStatus
from orderwright.application.support.migration_names import summarize_migrations
from orderwright.domain.errors import StoreUnavailable

OLDEST_PYTHON = (3, 11)
OLDEST_POSTGRES = 140_000
LONG_LAG_S = 30.0
FULL_QUEUE = 10_000


class ServiceHealth(Protocol):
    """Health checks of external services. `stands_for` lists those behind `gateway_url`; `trouble` is its error."""

    @property
    def stands_for(self) -> Sequence[str]: ...
    def trouble(self) -> str | None: ...
    def checked(self) -> Iterable[Checked]: ...


def python() -> Finding:
    """The interpreter."""
    good = sys.version_info[:2] >= OLDEST_PYTHON
    return Finding(check="python", state="ok" if good else "fail", why=platform.python_version())


def services(health: ServiceHealth, gateway_url: str | None) -> Iterator[Finding]:
    """The outside world answers, and takes us."""
    if health.stands_for:
        yield _gateway(health, gateway_url)
    for service in health.checked():
        why = service.trouble or " ".join(filter(None, (_without_user(service.choice), service.remark)))
        mend = f"start it, or correct {service.name}_service (orderwright config show); orders wait and go on by themselves"
        fix = mend if service.trouble else ""
        yield Finding(check=f"{service.name} service", state="fail" if service.trouble else "ok", why=why, fix=fix)


def _without_user(choice: str) -> str:
    scheme, found, rest = choice.partition("://")
    return f"{scheme}://{rest.rpartition('@')[2]}" if found else choice


def _gateway(health: ServiceHealth, url: str | None) -> Finding:
    if not url:
        return Finding(
            check="gateway",
            state="warn",
            why="gateway_url is not set, so no worker can start here",
            fix="set ORDERWRIGHT_GATEWAY_URL; `orderwright simulator` plays one",
        )
    trouble = health.trouble()
    if trouble:
        return Finding(check="gateway", state="fail", why=trouble, fix=f"start what listens at {url}")
    return Finding(check="gateway", state="ok", why=url)


def database(diagnosis: ServerDiagnosis, pooler: Callable[[], PoolerStatus], *, embedded: bool) -> Iterator[Finding]:
    """The server, and whether a commit survives a crash."""
    server = diagnosis.server()
    kind = "embedded" if embedded else "yours"
    supported = server.version_number >= OLDEST_POSTGRES
    yield Finding(
        check="database",
        state="ok" if supported else "fail",
        why=f"PostgreSQL {server.version} ({kind})",
        fix="" if supported else "upgrade to PostgreSQL 14 or newer",
    )
    if server.is_standby:
        yield Finding(check="database", state="fail", why="it is a standby and takes no writes", fix="name the primary")
    yield from _pooler(pooler())
    for name, value in server.durability.items():
        state: State = "fail" if value == "off" else "ok"
        fix = f"ALTER SYSTEM SET {name} = on; SELECT pg_reload_conf();" if value == "off" else ""
        yield Finding(check=name, state=state, why=value, fix=fix, promise="P5")


def replica(lag: Callable[[], tuple[bool, float | None] | None], max_lag_s: float) -> Iterator[Finding]:
    """How far behind the replica is, if there is one."""
    fix = "look at pg_stat_replication on the primary; until then read models are read there"
    try:
        found = lag()
    except StoreUnavailable as error:
        yield Finding(check="replica", state="warn", why=str(error), fix=fix)
        return
    if found is None:
        return
    is_standby, lag_s = found
    if not is_standby:
        why = "replica_url leads to a server that is no standby"
        yield Finding(check="replica", state="warn", why=why, fix="name a standby, or unset ORDERWRIGHT_REPLICA_URL")
    elif lag_s is None or lag_s > max_lag_s:
        why = "never replayed anything" if lag_s is None else f"{lag_s:.1f} s behind"
        yield Finding(check="replica", state="warn", why=why, fix=fix)
    else:
        yield Finding(check="replica", state="ok", why=f"{lag_s:.1f} s behind")


def _pooler(status: PoolerStatus) -> Iterator[Finding]:
    match status:
        case "in the way":
            why = "a connection pooler is in the way: leases end by expiry only, wake-ups are polled for, no migrations or replays"
            yield Finding(check="pooler", state="warn", why=why, fix="set ORDERWRIGHT_DIRECT_URL to the way past it")
        case "passed by":
            yield Finding(check="pooler", state="ok", why="direct_url leads past it")
        case "none":
            pass


def migrations(pending: Sequence[str], diagnosis: ServerDiagnosis) -> Iterator[Finding]:
    """The schema is up to date, and so are those who work with it."""
    if pending:
        yield Finding(
            check="migrations",
            state="fail",
            why=f"the database lacks {summarize_migrations(pending)}",
            fix="orderwright migrate up",
        )
        return
    yield Finding(check="migrations", state="ok", why="up to date")
    yield Finding(check="pgmq", state="ok", why=diagnosis.pgmq())
    if older := diagnosis.older_processes():
        why = f"of an older release: {', '.join(older)}"
        yield Finding(check="processes", state="warn", why=why, fix="start them again (docs/operations/upgrade.md)")


def broker(status: BrokerStatus, kind: str) -> Iterator[Finding]:
    """The queues are there and are not growing."""
    yield from _connection_security(status)
    depths = status.depths()
    missing = [queue for queue, depth in depths.items() if depth is None]
    full = [f"{queue} holds {depth}" for queue, depth in depths.items() if (depth or 0) > FULL_QUEUE]
    waiting = sum(depth or 0 for depth in depths.values())
    if full:
        yield Finding(check="broker", state="warn", why=f"{kind}: {', '.join(full)}", fix="start more workers")
    elif missing:
        why = f"{kind}: {len(missing)} queues are not there yet; whoever starts first makes them"
        yield Finding(check="broker", state="warn", why=why, fix="orderwright relay")
    else:
        yield Finding(check="broker", state="ok", why=f"{kind}: {len(depths)} queues, {waiting} messages")
    if depths[DEAD_QUEUE]:
        why = f"{depths[DEAD_QUEUE]} messages that could not be read wait to be stored"
        yield Finding(check="dead messages", state="warn", why=why, fix="orderwright keeper")


def _connection_security(status: BrokerStatus) -> Iterator[Finding]:
    if exposed := status.unencrypted_hosts():
        why = f"orders and the password travel in the clear to {', '.join(exposed)}"
        yield Finding(check="broker transport", state="warn", why=why, fix="use amqps:// (docs/operations/rabbitmq.md)")
    if guests := status.guest_hosts():
        why = f"logs in as guest, whose password everybody knows, at {', '.join(guests)}"
        yield Finding(
            check="broker user", state="warn", why=why, fix="a user a role: orderwright broker definitions --passwords"
        )


def projections(statuses: Iterable[ProjectionStatus]) -> Iterator[Finding]:
    """The read models keep up."""
    for one in statuses:
        name = f"projection {one.name}"
        if one.state == "stopped":
            yield Finding(check=name, state="fail", why=one.reason, fix=f"orderwright replay {one.name}")
        elif one.lag_s > LONG_LAG_S and one.wanted is not None:
            why = f"{one.lag_s:.0f} s behind while its {one.partitions} partitions are to become {one.wanted}, at {one.barrier}"
            fix = (
                f"orderwright projector, or orderwright projections partition {one.partitions} {one.name} to give it up"
            )
            yield Finding(check=name, state="warn", why=why, fix=fix)
        elif one.lag_s > LONG_LAG_S:
            why = f"{one.lag_events} events and {one.lag_s:.0f} s behind"
            yield Finding(check=name, state="warn", why=why, fix="orderwright projector")
        else:
            yield Finding(check=name, state="ok", why=f"at {one.position} of {one.head}{_parts(one.partitions)}")


def _parts(partitions: int) -> str:
    return f", in {partitions} partitions" if partitions > 1 else ""
