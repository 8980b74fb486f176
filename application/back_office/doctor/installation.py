"""Health checks for the installation: Python, external services, database, migrations, broker and projections."""

import platform
import sys
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import Protocol, assert_never

from orderwright.application.back_office.doctor.database_faults import blocked_writes
from orderwright.application.back_office.doctor.findings import Finding
from orderwright.application.pipeline.ports import health_queries
from orderwright.application.pipeline.ports.leases import LeaseRow
from orderwright.application.pipeline.ports.messaging import DEAD_QUEUE, INTAKE_QUEUE, BrokerFault
from orderwright.application.pipeline.projections.catalog import NO_PROJECTOR, advise_on_unassigned, unassigned
from orderwright.application.pipeline.projections.query_interface import ProjectionStatus
from orderwright.application.support.diagnostics.schema_defects import (
    NEWER_SCHEMA_ADVICE,
    MisownedObject,
    SchemaDefect,
    advise,
    summarize,
    summarize_migrations,
)
from orderwright.domain.errors import StoreUnavailable

MIN_PYTHON = (3, 11)
MIN_POSTGRES = 140_000
MAX_LAG_S = 30.0
MAX_QUEUE_DEPTH = 10_000


class GatewayProbe(Protocol):
    """The health check of `gateway_url`. `gateway_services` lists the services that use this URL."""

    @property
    def gateway_services(self) -> Sequence[str]: ...
    def gateway_error(self) -> str | None: ...


def python() -> Finding:
    """Check the Python version."""
    supported = sys.version_info[:2] >= MIN_PYTHON
    return Finding(check="python", state="ok" if supported else "fail", why=platform.python_version())


def required_settings(missing: Sequence[str]) -> Iterator[Finding]:
    """List all missing settings in one finding. The startup check fails for those that `run` needs."""
    if missing:
        fix = "add them to the settings file (docs/reference/settings.md), or create one with `orderwright init`"
        yield Finding.warn("required settings", f"missing: {'; '.join(missing)}", fix=fix)


def recommended_setting(name: str, *, risk: str, choices: str) -> Finding:
    return Finding.warn("recommended settings", risk, fix=f"set `{name}` to {choices}")


def gateway(health: GatewayProbe, url: str | None) -> Iterator[Finding]:
    """Check `gateway_url`, if a service uses it."""
    if health.gateway_services:
        yield _gateway(health, url)


def services(results: Iterable[health_queries.ServiceHealth]) -> Iterator[Finding]:
    """Report whether the external services are reachable and accept the configured credentials."""
    for service in results:
        why = service.error or " ".join(filter(None, (_strip_credentials(service.choice), service.remark)))
        warehouse = service.name.partition(":")[2]
        setting = f"the entry of {warehouse} in the warehouses" if warehouse else f"the {service.name}_service"
        remedy = f"start the service or correct {setting} setting; orders resume automatically"
        fix = remedy if service.error else ""
        yield Finding(check=f"{service.name} service", state="fail" if service.error else "ok", why=why, fix=fix)
        if service.warning:
            advice = "give the API key access to these resources in the provider's dashboard"
            yield Finding.warn(f"{service.name} permissions", service.warning, fix=advice)
        if service.has_unread_payments:
            why = "`sync_payments` is off, so an order that is cancelled before its authorization keeps its checkout payment"
            fix = "set `sync_payments = true` for all processes, or declare `checkout_prefixes=()` if there are none"
            yield Finding.warn("checkout payments", why, fix=fix)


def simulated_services(services: health_queries.SimulatedServices) -> Finding:
    """Name the simulated services, and fail if they or test services could act on a live provider or a real shop."""
    check = "simulated services"
    why = ", ".join(services.simulated) or "none"
    if services.forbidden:
        forbidden = ", ".join(services.forbidden)
        live = " and ".join(services.live_connections)
        why = ", ".join([*services.simulated, *(f"{name} (test mode)" for name in services.in_test_mode)])
        why += f"; invented payments or parcels must not be combined with {live}"
        fix = f"use a live service or key for {forbidden}, or accept the risk and add {forbidden} to `allow_simulated`"
        return Finding.fail(check, why, fix=fix)
    if services.unknown:
        why += f"; not configured or not answering: {', '.join(services.unknown)}"
    return Finding.ok(check, why)


def _strip_credentials(choice: str) -> str:
    scheme, separator, rest = choice.partition("://")
    return f"{scheme}://{rest.rpartition('@')[2]}" if separator else choice


def _gateway(health: GatewayProbe, url: str | None) -> Finding:
    if not url:
        why = "the setting gateway_url is not set, so no worker can start with this configuration"
        fix = "set the required settings above, or ORDERWRIGHT_GATEWAY_URL; for testing, run `orderwright simulator`"
        return Finding.warn("gateway", why, fix=fix)
    error = health.gateway_error()
    if error:
        return Finding.fail("gateway", error, fix=f"start the service at {url}")
    return Finding.ok("gateway", url)


def database(
    diagnosis: health_queries.ServerDiagnosis,
    pooler: Callable[[], health_queries.PoolerStatus],
    *,
    embedded: bool,
    durable_storage: bool = False,
) -> Iterator[Finding]:
    """Check the PostgreSQL version, role, connection pooler and durability settings."""
    server = diagnosis.server()
    kind = "embedded" if embedded else "external"
    why = f"PostgreSQL {server.version} ({kind})"
    if server.version_number >= MIN_POSTGRES:
        yield Finding.ok("database", why)
    else:
        yield Finding.fail("database", why, fix="upgrade to PostgreSQL 14 or newer")
    if blocked := blocked_writes(server):
        yield blocked
    yield from _pooler(pooler())
    for name, value in server.durability(durable_storage=durable_storage).items():
        if value == "off":
            fix = f"turn the setting on in PostgreSQL with `ALTER SYSTEM SET {name} = on; SELECT pg_reload_conf();`"
            yield Finding.fail(name, value, fix=fix, promise="P5")
        else:
            yield Finding.ok(name, value, promise="P5")


def replica(lag: Callable[[], tuple[bool, float | None] | None], max_lag_s: float) -> Iterator[Finding]:
    """Check the replication lag, if a replica is configured."""
    fix = "check pg_stat_replication on the primary; queries use the primary in the meantime"
    try:
        status = lag()
    except StoreUnavailable as error:
        yield Finding.warn("replica", str(error), fix=fix)
        return
    if status is None:
        return
    is_standby, lag_s = status
    if not is_standby:
        why = "the server at replica_url is not a standby"
        fix = "set ORDERWRIGHT_REPLICA_URL to the URL of a PostgreSQL standby, or unset the variable"
        yield Finding.warn("replica", why, fix=fix)
    elif lag_s is None or lag_s > max_lag_s:
        why = "the replica has not replayed any transaction" if lag_s is None else f"{lag_s:.1f} s behind"
        yield Finding.warn("replica", why, fix=fix)
    else:
        yield Finding.ok("replica", f"{lag_s:.1f} s behind")


def _pooler(status: health_queries.PoolerStatus) -> Iterator[Finding]:
    match status:
        case "in the way":
            why = (
                "all connections go through a pooler. As a result, migrations and event replays cannot run, and "
                "processes must poll for new work. If a worker crashes, other workers cannot take over its jobs "
                "until its lease expires"
            )
            fix = "set ORDERWRIGHT_DIRECT_URL to a PostgreSQL URL that bypasses the pooler"
            yield Finding.warn("connection pooler", why, fix=fix)
        case "passed by":
            yield Finding.ok("connection pooler", "the direct_url setting bypasses the connection pooler")
        case "none":
            pass
        case _:
            assert_never(status)


def search_path(mismatch: str | None) -> Iterator[Finding]:
    """Warn if the tables are not in the schema that the database URL names."""
    if mismatch:
        why = f"{mismatch}, so `migrate up` refuses to run and a dump of the named schema lacks the orders"
        yield Finding.warn("search path", why, fix="correct the URL as in docs/operations/managed-postgres.md#supabase")


def migrations(
    pending: Sequence[str],
    diagnosis: health_queries.ServerDiagnosis,
    *,
    advice: str | None = None,
    later: Sequence[str] = (),
) -> Iterator[Finding]:
    """Check for pending and later migrations, and for older processes. `advice` is for a first installation."""
    if pending:
        why = f"the database lacks {summarize_migrations(pending)}"
        fix = advice.replace("\n", " ") if advice else "apply the migrations with `orderwright migrate up`"
        yield Finding.fail("migrations", why, fix=fix)
        return
    if later:
        why = f"the schema is newer than this release, but compatible with it: it has {summarize_migrations(later)}"
        yield Finding.warn("migrations", why, fix="upgrade this program when you can (docs/operations/upgrade.md)")
    else:
        yield Finding.ok("migrations", "up to date")
    yield Finding.ok("pgmq", diagnosis.pgmq())
    if older := diagnosis.older_processes():
        why = f"these processes are running an older release: {', '.join(older)}"
        yield Finding.warn("processes", why, fix="restart them (docs/operations/upgrade.md)")


def schema(defects: Sequence[SchemaDefect]) -> Iterator[Finding]:
    """Check that the database has everything that the migrations created.

    Defects that the operator can repair in place have their own check name, because the later checks can still run.
    """
    if not defects:
        yield Finding.ok("schema", "complete")
        return
    certain = [defect for defect in defects if not defect.may_be_intended]
    if not certain:
        yield Finding.warn("schema", summarize(defects), fix=NEWER_SCHEMA_ADVICE)
        return
    check = "schema repairs" if all(defect.repair for defect in certain) else "schema"
    yield Finding.fail(check, summarize(certain), fix=" ".join(advise(certain)))


def object_owners(objects: Sequence[MisownedObject]) -> Iterator[Finding]:
    """Fail if an administrator owns objects that should belong to the schema owner."""
    if objects:
        first = objects[0]
        why = (
            f"{len(objects)} database object(s) do not belong to the schema owner {first.schema_owner}; "
            f"for example, {first.owner} owns the {first.name}"
        )
        fix = (
            f"run `orderwright migrate up` as the database role {first.owner}, which transfers them; unless that role "
            f"is a superuser, it needs `GRANT {first.schema_owner} TO {first.owner}`, and {first.schema_owner} "
            "needs the CREATE privilege on the schema"
        )
        yield Finding.fail("schema owner", why, fix=fix)


def broker(status: health_queries.BrokerStatus, kind: str) -> Iterator[Finding]:
    """Check that the broker connection is secure and that all queues exist and have no large backlog."""
    yield from _connection_security(status)
    yield from queues(status.queue_health, kind)


def queues(inspect: Callable[[], health_queries.QueueHealth], kind: str) -> Iterator[Finding]:
    """Check that the broker accepts work, and the number of messages in each queue."""
    try:
        health = inspect()
    except BrokerFault as fault:
        yield Finding.fail("broker", fault.reason, fix=fault.fix)
        return
    depths = health.depths
    missing = [queue for queue, depth in depths.items() if depth is None]
    full = [f"{queue} holds {depth} messages" for queue, depth in depths.items() if (depth or 0) > MAX_QUEUE_DEPTH]
    waiting = sum(depth or 0 for depth in depths.values())
    if health.warning:
        yield Finding.warn("broker", health.warning.reason, fix=health.warning.fix)
    elif full:
        has_order_backlog = (depths.get(INTAKE_QUEUE) or 0) > MAX_QUEUE_DEPTH
        fix = "start `orderwright intake`, and check `intake_open`" if has_order_backlog else "start more workers"
        yield Finding.warn("broker", f"{kind}: {', '.join(full)}", fix=fix)
    elif missing:
        why = f"{kind}: {len(missing)} queues do not exist yet"
        fix = "start `orderwright run` or a worker, which creates the missing queues"
        yield Finding.warn("broker", why, fix=fix)
    else:
        yield Finding.ok("broker", f"{kind}: {len(depths)} queues, {waiting} messages")
    if depths.get(DEAD_QUEUE):
        why = f"{depths[DEAD_QUEUE]} unreadable messages are waiting to be stored as dead letters"
        fix = "start `orderwright keeper` to store these messages as dead letters"
        yield Finding.warn("unreadable messages", why, fix=fix)


def _connection_security(status: health_queries.BrokerStatus) -> Iterator[Finding]:
    if exposed := status.unencrypted_hosts():
        why = f"orders and the broker password are sent unencrypted to {', '.join(exposed)}"
        yield Finding.warn("broker transport", why, fix="use amqps:// (docs/operations/rabbitmq.md)")
    if guests := status.guest_hosts():
        why = f"Orderwright uses the default guest account at {', '.join(guests)}"
        fix = "create one broker user per process type with `orderwright broker definitions --passwords FILE`"
        yield Finding.warn("broker user", why, fix=fix)


def projectors(statuses: Sequence[ProjectionStatus], leases: Callable[[], Iterable[LeaseRow]]) -> Iterator[Finding]:
    """Report only the custom projections that lack a projector."""
    for name in unassigned([status for status in statuses if status.state != "stopped"], leases):
        yield Finding.warn(f"projection {name}", NO_PROJECTOR, fix=advise_on_unassigned(name))


def projections(
    statuses: Sequence[ProjectionStatus],
    leases: Callable[[], Iterable[LeaseRow]] | None = None,
    *,
    changed: Mapping[str, str] | None = None,
) -> Iterator[Finding]:
    """Check that no projection has stopped or is lagging and, if `leases` is given, that none lacks a projector.

    `changed` describes each projection whose tables do not match this process's code.
    """
    without_projector = {finding.check: finding for finding in projectors(statuses, leases)} if leases else {}
    for status in statuses:
        name = f"projection {status.name}"
        if status.state == "stopped":
            yield Finding.fail(name, status.reason, fix=_fix_for_stopped(status))
        elif changed and status.name in changed:
            yield Finding.warn(
                name, changed[status.name], fix="to deploy this code, run `orderwright replay --changed`"
            )
        elif name in without_projector:
            yield without_projector[name]
        elif status.lag_s > MAX_LAG_S and status.wanted is not None:
            why = (
                f"{status.lag_s:.0f} s behind while changing from {status.partitions} to {status.wanted} partitions "
                f"at position {status.barrier}"
            )
            fix = (
                "make sure that `orderwright projector` is running; to cancel the change, run "
                f"`orderwright projections partition {status.partitions} {status.name}`"
            )
            yield Finding.warn(name, why, fix=fix)
        elif status.lag_s > MAX_LAG_S:
            why = f"the read model is {status.lag_events} events and {status.lag_s:.0f} s behind the event log"
            fix = "make sure that `orderwright projector` is running"
            yield Finding.warn(name, why, fix=fix)
        else:
            partitions = f", in {status.partitions} partitions" if status.partitions > 1 else ""
            yield Finding.ok(name, f"at {status.position} of {status.head}{partitions}")


def _fix_for_stopped(status: ProjectionStatus) -> str:
    if status.built_in:
        return f"rebuild the read model with `orderwright replay {status.name}`"
    if status.version is None:
        return f"create its tables with `orderwright replay {status.name}` as the database owner"
    if status.traceback:
        return f"fix the handler and restart the projector; see `orderwright projections status {status.name}`"
    return (
        "run `orderwright replay --changed` with the code that you are deploying; if the tables already match that "
        f"code, restart the projector with version {status.version} of {status.name}"
    )
