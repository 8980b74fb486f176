"""The read-only health checks of `orderwright doctor`. They report problems and the commands that fix them.

A check is skipped if one that it depends on has failed, so that each cause is reported once.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass

from orderwright.application.doctor import etcd, installation
from orderwright.application.doctor.findings import Finding
from orderwright.domain.errors import OrderwrightError

Check = Callable[[], Iterable[Finding]]
_FIXES = {  # the remedy if a check raises an error
    "etcd": "check ORDERWRIGHT_COORDINATION_URL",
    "database": "start PostgreSQL, or check DATABASE_URL",
    "migrations": "apply the migrations with `orderwright migrate up`",
    "broker": "start the broker, or check ORDERWRIGHT_BROKER_URL",
    "outbox": "check outbox_url and your application's database",
}


@dataclass(frozen=True, slots=True, kw_only=True)
class Checks:
    """The checks, bound to their adapters. `full_scans` read every event and run only with `verify_all`."""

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
    data: Mapping[str, Check]
    """The checks that need a working database, by name. None of them depends on another."""
    full_scans: Mapping[str, Check]


def examine(checks: Checks) -> Iterator[Finding]:
    """Run the checks in dependency order, so that the first failure is the root cause."""
    yield installation.python()
    simulation = checks.simulated_services()
    yield simulation
    if simulation.state != "fail":  # otherwise, no process may connect to a live provider
        yield from checks.services()
    cluster = list(_run_check("etcd", checks.etcd))
    yield from cluster
    has_quorum = not any(finding.state == "fail" and finding.check == etcd.CHECK for finding in cluster)
    server = list(_run_check("database", checks.database))
    yield from server
    if any(finding.state == "fail" and finding.check == "database" for finding in server):
        return
    applied = list(_run_check("migrations", checks.migrations))
    yield from applied
    if any(finding.state == "fail" for finding in applied):
        return
    schema = list(_run_check("schema", checks.schema))
    yield from schema
    if any(finding.state == "fail" and finding.check == "schema" for finding in schema):
        return
    yield from _run_check("broker", checks.broker)
    if has_quorum:
        yield from _run_check("etcd epochs", checks.etcd_epochs)
        yield from _run_check("settings", checks.settings)
    for name, check in checks.data.items():
        yield from _run_check(name, check)
    if checks.verify_all:
        for name, check in checks.full_scans.items():
            yield from _run_check(name, check)


def _run_check(name: str, check: Check) -> Iterator[Finding]:
    try:
        yield from check()
    except OrderwrightError as error:
        yield Finding.fail(name, str(error), fix=_FIXES.get(name, "see the log output of this command for the cause"))
