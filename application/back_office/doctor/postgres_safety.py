"""Health checks for PostgreSQL.

The checks verify that stored events cannot be modified. They also report transactions that block other work, resources
that are close to their limits, and a restore after which the operator may need to run `orderwright recover`.
"""

import shlex
from collections.abc import Iterator, Sequence

from orderwright.application.back_office.doctor.database_faults import ADVICE
from orderwright.application.back_office.doctor.findings import Finding
from orderwright.application.pipeline.ports.health_queries import (
    HTTP_API_ROLES,
    ReplicationSlot,
    ServerDiagnosis,
    ServerLoad,
)

LONG_TRANSACTION_S = 60.0
MAX_CONNECTION_USAGE = 0.9
MAX_NOTIFY_QUEUE_USAGE = 0.1
MAX_INACTIVE_SLOT_AGE = 100_000  # in transactions; the restart of a standby should cause no alert
MAX_ACTIVE_SLOT_AGE = 200_000_000  # the default of autovacuum_freeze_max_age
CRITICAL_SLOT_AGE = 1_500_000_000  # PostgreSQL refuses writes at about 2.1 billion


def examine(diagnosis: ServerDiagnosis, *, embedded: bool) -> Iterator[Finding]:
    """Check that events are append-only, that no transaction blocks readers, and that resources are within limits."""
    yield _append_only(guarded=diagnosis.is_append_only())
    if not embedded:  # the embedded database has a single login and is not shared
        yield _privileges(diagnosis.overprivileged_roles())
        yield from _table_access(diagnosis.unexpected_grantees())
    load = diagnosis.server_load()
    yield _prepared_transactions(load)
    yield _long_transactions(load)
    for slot in load.slots:
        yield from _replication_slot(slot)
    yield _connections(load)
    if load.notify_queue > MAX_NOTIFY_QUEUE_USAGE:
        why = f"the server's notification queue is {load.notify_queue:.0%} full; commits fail at 100%"
        fix = "terminate the LISTEN session that is not consuming notifications (see pg_stat_activity)"
        yield Finding.warn("notifications", why, fix=fix)


def _append_only(*, guarded: bool) -> Finding:
    if guarded:
        return Finding.ok("append-only events", "the events table rejects UPDATE, DELETE and TRUNCATE", promise="P41")
    why = "the trigger that makes events append-only is missing or disabled"
    fix = "enable the trigger in PostgreSQL with `ALTER TABLE events ENABLE TRIGGER events_are_for_ever;`"
    return Finding.fail("append-only events", why, fix=fix, promise="P41")


def _privileges(unrestricted: Sequence[str]) -> Finding:
    """Report logins that can modify events. The trigger is not enough: owners and superusers can disable it."""
    if unrestricted:
        why = f"these logins have privileges to modify events: {', '.join(unrestricted)}"
        fix = (
            "give each process type its own database login with `orderwright migrate grants` "
            "(docs/operations/database-roles.md)"
        )
        return Finding.warn("event privileges", why, fix=fix, promise="P41")
    return Finding.ok("event privileges", "connected logins can append events but not modify them", promise="P41")


def _table_access(roles: Sequence[str]) -> Iterator[Finding]:
    if roles:
        yield Finding(
            check="table access",
            state="fail" if set(roles) & set(HTTP_API_ROLES) else "warn",
            why="these database roles can access Orderwright's tables, but Orderwright did not grant that access: "
            f"{', '.join(roles)}",
            fix=f"if Orderwright does not use these roles, run: orderwright migrate revoke {shlex.join(roles)}",
        )


def _prepared_transactions(load: ServerLoad) -> Finding:
    """Report prepared transactions. An abandoned one blocks all readers of the global event log."""
    if load.prepared:
        why = f"{load.prepared} prepared transactions are open and may block all projections"
        fix = (
            "list them with `SELECT gid FROM pg_prepared_xacts;`, then end each with `COMMIT PREPARED` or "
            "`ROLLBACK PREPARED`"
        )
        return Finding.warn("prepared transactions", why, fix=fix, promise="P16")
    return Finding.ok("prepared transactions", "none", promise="P16")


def _long_transactions(load: ServerLoad) -> Finding:
    if load.oldest_transaction_s > LONG_TRANSACTION_S:
        why = (
            f"a transaction has been open for {load.oldest_transaction_s:.0f} s ({load.oldest_application}); "
            "vacuum cannot remove dead rows"
        )
        fix = f"end that database session with `SELECT pg_terminate_backend({load.oldest_pid});`"
        return Finding.warn("long transactions", why, fix=fix)
    return Finding.ok("long transactions", f"the oldest open transaction is {load.oldest_transaction_s:.0f} s old")


def _replication_slot(slot: ReplicationSlot) -> Iterator[Finding]:
    """Report a slot that is inactive or far behind. It can fill the disk, and it keeps vacuum from freezing rows."""
    if slot.is_active and slot.xid_age <= MAX_ACTIVE_SLOT_AGE:
        return
    check = f"replication slot {slot.name}"
    why = f"the {'active' if slot.is_active else 'inactive'} slot retains {slot.wal_bytes / 2**20:,.0f} MiB of WAL"
    if slot.xid_age:
        why += f" and holds back vacuum by {slot.xid_age:,} transactions"
    fix = (
        "let the slot's standby or subscriber catch up; if you have retired it, run "
        f"`SELECT pg_drop_replication_slot('{slot.name}');`"
    )
    if slot.xid_age > CRITICAL_SLOT_AGE:
        why += "; at about 2.1 billion, PostgreSQL refuses writes to prevent a transaction ID wraparound"
        yield Finding.fail(check, why, fix=f"{fix}, and then `VACUUM` in every database")
    elif slot.xid_age > MAX_INACTIVE_SLOT_AGE or slot.exceeds_max_wal_size:
        yield Finding.warn(check, why, fix=fix)
    else:
        yield Finding.ok(check, why)


def _connections(load: ServerLoad) -> Finding:
    why = f"{load.connections} of the {load.limited_by}'s {load.max_connections} connections are in use"
    if load.connections > MAX_CONNECTION_USAGE * load.max_connections:
        return Finding.warn("connections", why, fix=ADVICE["connections"])
    return Finding.ok("connections", why)
