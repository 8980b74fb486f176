"""The read-only health checks of `orderwright doctor`. They report problems and the commands that fix them.

A check is skipped if one that it depends on has failed, so that each cause is reported once.
"""

from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass

from orderwright.application.doctor import etcd as coordination
from orderwright.application.doctor import installation, read_models
from orderwright.application.doctor.findings import Finding
from orderwright.domain.errors import OrderwrightError

__all__ = ["Checks", "Finding", "examine"]

Check = Callable[[], Iterable[Finding]]


@dataclass(frozen=True, slots=True, kw_only=True)
class Checks:
    """The checks, bound to their adapters. `audit` and `full_scan` read every event and run only with `verify_all`."""

    verify_all: bool
    simulated_services: Callable[[], Finding]
    services: Check
    etcd: Check
    database: Check
    migrations: Check
    schema: Check
    broker: Check
    etcd_epochs: Check
    settings: Check
    restore: Check
    replica: Check
    projections: Check
    order_rows: Check
    job_queue: Check
    bottleneck: Check
    planning: Check
    outbox: Check
    encryption: Check
    guarantees: Check
    webhooks: Check
    outgoing_webhooks: Check
    shops: Check
    orders: Check
    custom_steps: Check
    attention: Check
    audit: Check
    full_scan: Check


def examine(checks: Checks) -> Iterator[Finding]:
    """Run the checks in dependency order, so that the first failure is the root cause."""
    yield installation.python()
    simulation = checks.simulated_services()
    yield simulation
    if simulation.state != "fail":  # otherwise, no process may connect to a live provider
        yield from checks.services()
    cluster = list(_run_check("etcd", checks.etcd, "check ORDERWRIGHT_COORDINATION_URL"))
    yield from cluster
    has_quorum = not any(finding.state == "fail" and finding.check == coordination.CHECK for finding in cluster)
    server = list(_run_check("database", checks.database, "start PostgreSQL, or check DATABASE_URL"))
    yield from server
    if any(finding.state == "fail" and finding.check == "database" for finding in server):
        return
    applied = list(_run_check("migrations", checks.migrations, "apply the migrations with `orderwright migrate up`"))
    yield from applied
    if any(finding.state == "fail" for finding in applied):
        return
    schema = list(_run_check("schema", checks.schema))
    yield from schema
    if any(finding.state == "fail" and finding.check == "schema" for finding in schema):
        return
    yield from _run_check("broker", checks.broker, "start the broker, or check ORDERWRIGHT_BROKER_URL")
    if has_quorum:
        yield from _run_check("etcd epochs", checks.etcd_epochs)
        yield from _run_check("settings", checks.settings)
    yield from _data_checks(checks)


def _data_checks(checks: Checks) -> Iterator[Finding]:
    yield from _run_check("restore", checks.restore)
    yield from _run_check("replica", checks.replica)
    yield from _run_check("projections", checks.projections)
    yield from _run_check(read_models.CHECK, checks.order_rows)
    yield from _run_check("work", checks.job_queue)
    yield from _run_check("bottleneck", checks.bottleneck)
    yield from _run_check("planning", checks.planning)
    yield from _run_check("outbox", checks.outbox, "check outbox_url and your application's database")
    yield from _run_check("master key", checks.encryption)
    yield from _run_check("promises", checks.guarantees)
    yield from _run_check("hints", checks.webhooks)
    yield from _run_check("outgoing webhooks", checks.outgoing_webhooks)
    yield from _run_check("shops", checks.shops)
    yield from _run_check("orders", checks.orders)
    yield from _run_check("custom steps", checks.custom_steps)
    yield from _run_check("attention", checks.attention)
    if checks.verify_all:
        yield from _run_check("audit", checks.audit)
        yield from _run_check("events", checks.full_scan)


def _run_check(
    name: str, check: Check, fix: str = ("see the log output of this command for the cause")
) -> Iterator[Finding]:
    try:
        yield from check()
    except OrderwrightError as error:
        yield Finding(check=name, state="fail", why=str(error), fix=fix)
