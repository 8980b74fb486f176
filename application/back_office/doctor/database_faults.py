"""Report why PostgreSQL refuses or blocks work, once per cause and with advice that fits the cause."""

from collections.abc import Iterator, Mapping, Sequence

from orderwright.application.back_office.doctor.findings import Finding
from orderwright.application.back_office.recovery import gate
from orderwright.application.pipeline.ports.health_queries import DatabaseFault, FaultCause, LockHolder, ServerInfo

CHECK = "database"
WAITING_CHECK = "restored database"
"""A restore often follows an outage. With the same name, it would count as that outage, whose alert has been sent."""
ADVICE: Mapping[FaultCause, str] = {
    "unreachable": "start PostgreSQL, or check the host and port in DATABASE_URL; if it has crashed, read its log",
    "silent": "check whether the server is frozen or overloaded, whether the network drops packets, and whether a "
    "connection pooler has a free server connection (`SHOW POOLS` in PgBouncer)",
    "password": "put the role's current password into the database URL, and restart the processes unless they read "
    "the URL from a secret file",
    "login": "let this role connect: check pg_hba.conf, the role's LOGIN attribute and CONNECT privilege, and the "
    "database's ALLOW_CONNECTIONS",
    "connections": "set database_connections so that all processes together stay within the limit, end sessions that "
    "are not needed (see pg_stat_activity), or raise max_connections or the CONNECTION LIMIT of the role or database",
    "pooler": "end the clients that occupy the connection pooler, or raise its max_client_conn or default_pool_size",
    "read_only": "point DATABASE_URL at the primary, or find out why default_transaction_read_only is on before you "
    "turn it off: a full disk at a hosting provider and a move of the database both set it",
    "restarting": "wait until PostgreSQL has started or stopped; if this lasts, its log shows what it waits for",
    "restored": gate.REMEDY,
    "disk_full": "free up space on the database's disk or enlarge it, but never delete files in pg_wal",
    "resources": "read PostgreSQL's log, and check the memory, disks and limits of its server",
    "privileges": "as the schema owner, restore the privileges with `GRANT`, or run `orderwright migrate grants` with "
    "the option for this role, such as `--writer ROLE`",
    "statement": "look in pg_stat_activity for a session that holds a lock or overloads the server",
    "refused": "check the database URL, and read the log of PostgreSQL or its connection pooler",
}
_CAUSES_OF_ONE_STATEMENT = ("privileges", "statement")
_BROKER_CHECKS = ("broker", "step queues")  # PGMQ can have its own login and database


def describe(fault: DatabaseFault, *, check: str) -> Finding:
    """Report the fault that a check met. It is a failure of the database unless the other checks may still work."""
    if fault.cause == "restored":
        return Finding.fail(WAITING_CHECK, fault.reason.removesuffix(f": {gate.REMEDY}"), fix=ADVICE[fault.cause])
    is_limited = fault.cause in _CAUSES_OF_ONE_STATEMENT or check in _BROKER_CHECKS
    return Finding.fail(check if is_limited else CHECK, fault.reason, fix=ADVICE[fault.cause])


def without_repeats(findings: Sequence[Finding]) -> Iterator[Finding]:
    """Keep one finding per cause. A failure of the database replaces its earlier result."""
    failures = [finding for finding in findings if finding.check == CHECK and finding.state == "fail"]
    given_advice = {failure.fix for failure in failures}
    for finding in findings:
        if finding.check == CHECK:
            if finding in failures or not failures:
                yield finding
        elif finding.fix not in given_advice or finding.fix not in ADVICE.values():
            given_advice.add(finding.fix)
            yield finding


def blocked_writes(server: ServerInfo) -> Finding | None:
    """Report why a server that answers queries cannot store orders."""
    if server.is_standby:
        return Finding.fail(CHECK, "the server is a read-only standby", fix="point DATABASE_URL at the primary")
    if server.is_read_only:
        return Finding.fail(CHECK, "the server has default_transaction_read_only = on", fix=ADVICE["read_only"])
    if server.awaits_standby:  # before the locks, because a waiting commit keeps its own
        fix = "start a standby that synchronous_standby_names lists, and check it in pg_stat_replication"
        return Finding.fail(CHECK, "commits wait for a synchronous standby that does not confirm them", fix=fix)
    if server.lock_holder:
        return _lock(server.lock_holder)
    if server.missing_privileges:
        why = f"this login lacks privileges that orders need: {', '.join(server.missing_privileges)}"
        return Finding.fail(CHECK, why, fix=ADVICE["privileges"])
    return None


def _lock(holder: LockHolder) -> Finding:
    lock = f"holds a lock on {holder.table or 'rows or tables that Orderwright needs'}"
    check = CHECK if holder.stops_checks else "locks"
    if holder.pid is None:
        fix = "find it in pg_prepared_xacts, and end it with `COMMIT PREPARED` or `ROLLBACK PREPARED`"
        return Finding.fail(check, f"a prepared transaction {lock}", fix=fix)
    fix = f"let that transaction finish, or roll it back with `SELECT pg_terminate_backend({holder.pid});`"
    return Finding.fail(check, f"{holder.application or 'a session'} (process {holder.pid}) {lock}", fix=fix)
