"""The read-only health checks of `orderwright doctor` and the alerts. They report problems and how to fix them.

A check is skipped if one that it depends on has failed, so that each cause is reported once.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping
from concurrent.futures import Future
from dataclasses import dataclass
from functools import partial

from orderwright.application.back_office.doctor import database_faults, etcd, installation
from orderwright.application.back_office.doctor.findings import Finding
from orderwright.application.pipeline.damaged_orders import DamagedOrder
from orderwright.application.pipeline.ports.health_queries import DatabaseFault
from orderwright.application.pipeline.ports.settings_store import AccessRefused
from orderwright.application.support.concurrency.threads import OwnThread
from orderwright.application.support.diagnostics.logger import get_logger
from orderwright.application.support.user_calls.failures import format_frames, is_interrupt
from orderwright.domain.errors import DamagedKey, OrderwrightError

log = get_logger()

Check = Callable[[], Iterable[Finding]]
RunCheck = Callable[[str, Check], list[Finding]]

PREREQUISITE_CHECKS = ("database", database_faults.WAITING_CHECK, "migrations", "schema")
"""If one of these fails, the remaining checks are skipped."""
SERVICE_TIMEOUT_S = 60.0
_FIXES = {  # the remedy if a check raises an error
    "etcd": "check ORDERWRIGHT_COORDINATION_URL",
    "database": "check DATABASE_URL and the log of PostgreSQL",
    "migrations": "apply the migrations with `orderwright migrate up`",
    "broker": "start the broker, or check ORDERWRIGHT_BROKER_URL",
    "startup": "correct this before you migrate the database, or start or restart `orderwright run`",
    "outbox": "check outbox_url and your application's database",
}


@dataclass(frozen=True, slots=True, kw_only=True)
class Checks:
    """The checks, bound to their adapters. `full_scans` read every event and run only with `verify_all`."""

    verify_all: bool
    simulated_services: Check
    required_settings: Check
    recommended_settings: Check
    customer_messages: Check
    gateway: Check
    services: Mapping[str, Check]
    """Whether each service responds and accepts the credentials, by service name."""
    permissions: Mapping[str, Check]
    """The same checks, extended by the permissions of the key. They make many requests."""
    etcd: Check
    disks: Check
    find_database_fault: Callable[[BaseException], DatabaseFault | None]
    database: Check
    copy: Check
    migrations: Check
    schema: Check
    broker: Check
    etcd_epochs: Check
    settings: Check
    data: Mapping[str, Check]
    """The checks that need a working database, by name. None of them depends on another."""
    full_scans: Mapping[str, Check]


def run_check(name: str, check: Check) -> list[Finding]:
    """Return the findings of a check. An exception becomes a failed finding.

    The message of an unexpected exception is neither reported nor logged, because it can contain personal data or
    secrets.
    """
    findings: list[Finding] = []
    fix = _FIXES.get(name, "run `orderwright doctor`, and see its log output for the cause")
    try:
        findings.extend(check())
    except (DamagedKey, DamagedOrder) as error:
        findings.append(Finding.fail(name, str(error), fix='follow "Repair a damaged order" in the runbook'))
    except OrderwrightError as error:
        findings.append(Finding.fail(name, str(error), fix=fix))
    except BaseException as error:  # the shop's code can raise anything, even SystemExit
        if is_interrupt(error):
            raise
        log.error("a health check raised an exception", name=name, exception=format_frames(error))  # noqa: TRY400
        findings.append(Finding.fail(name, f"the check raised {type(error).__name__}", fix=fix))
    return findings


def examine(checks: Checks, run: RunCheck = run_check) -> Iterator[Finding]:
    """Report the checks in dependency order, so that the first failure is the root cause."""
    yield installation.python()
    findings = list(_examine_stores(checks, run))
    if not _has_failed("copy", findings):  # a copy must not reach a live provider
        yield from _examine_services(checks, lambda name, check: run(name, _with_timeout(name, check)))
    yield from findings


def _examine_stores(checks: Checks, run: RunCheck) -> Iterator[Finding]:
    cluster = run("etcd", checks.etcd)
    yield from cluster
    yield from run("disk space", checks.disks)
    findings: list[Finding] = []
    has_etcd_failed = any(map(etcd.is_outage, cluster))
    for name, check in _database_checks(checks).items():
        if has_etcd_failed and name in etcd.DEPENDENT_CHECKS:
            continue
        findings += run(name, partial(_report_database_fault, checks, name, check))
        if any(_has_failed(prerequisite, findings) for prerequisite in PREREQUISITE_CHECKS):
            break
    yield from database_faults.without_repeats(findings)


def _database_checks(checks: Checks) -> dict[str, Check]:
    return {
        "database": checks.database,
        "copy": checks.copy,
        "migrations": checks.migrations,
        "schema": checks.schema,
        "broker": checks.broker,
        "etcd fencing tokens": checks.etcd_epochs,
        "settings": checks.settings,
        **checks.data,
        **(checks.full_scans if checks.verify_all else {}),
    }


def _report_database_fault(checks: Checks, name: str, check: Check) -> Iterator[Finding]:
    """Run a check. Any check can be the first to meet a fault, for example by needing one more connection."""
    try:
        yield from check()
    except AccessRefused:  # the check of etcd reports it
        return
    except Exception as error:
        fault = checks.find_database_fault(error)
        if fault is None or name == "outbox":  # the outbox is in the application's database
            raise
        yield database_faults.describe(fault, check=name)


def _examine_services(checks: Checks, run: RunCheck) -> Iterator[Finding]:
    simulation = run("simulated services", checks.simulated_services)
    yield from simulation
    if _has_failed("simulated services", simulation):  # no process may connect to a live provider
        return
    yield from run("required settings", checks.required_settings)
    yield from run("recommended settings", checks.recommended_settings)
    yield from run("customer messages", checks.customer_messages)
    yield from run("gateway", checks.gateway)
    for name, check in checks.services.items():
        findings = run(f"{name} service", check)
        if name in checks.permissions and not _has_failed(f"{name} service", findings):
            findings = run(f"{name} permissions", checks.permissions[name])
        yield from findings


def _has_failed(name: str, findings: Iterable[Finding]) -> bool:
    return any(finding.state == "fail" and finding.check == name for finding in findings)


def _with_timeout(name: str, check: Check) -> Check:
    """Limit the wait for a check that calls a provider, whose adapter may never return."""

    def run() -> list[Finding]:
        result: Future[list[Finding]] = Future()
        OwnThread(target=lambda: result.set_result(run_check(name, check)), name="health-check", daemon=True).start()
        try:
            return result.result(SERVICE_TIMEOUT_S)
        except TimeoutError:
            why = f"the check did not finish within {SERVICE_TIMEOUT_S:g} s"
            return [Finding.fail(name, why, fix="check the provider's status and the timeouts of its adapter")]

    return run
