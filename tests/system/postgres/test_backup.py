"""Test backup and restore: a backup taken under load is consistent, and newer broker messages are harmless."""

import re
import shutil
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from random import Random

import psycopg
import pytest

from orderwright.domain.process.core.jobs import Step
from orderwright.infrastructure.embedded.os_account import choose_account
from orderwright.infrastructure.messaging.broker import connect as connect_broker
from orderwright.infrastructure.messaging.settings import BrokerSettings
from orderwright.infrastructure.messaging.wakeups import WakeUps
from tests.kit.checker.api import check_invariants, collect_evidence
from tests.kit.checker.decryption import MASTER_KEY
from tests.kit.checker.expect import Expect
from tests.kit.checker.verdict import Verdict
from tests.kit.deployment.deployment import NO_MANUAL_REVIEW, Deployment, DeploymentConfig, format_violations
from tests.kit.deployment.load import Submission, make_orders
from tests.kit.docs.page import Page
from tests.kit.faults.postgres import Cluster
from tests.kit.postgres.backups import GUIDE, run_script
from tests.kit.waiting import await_that

ORDERS = 30
PLAN = DeploymentConfig(behaviour={**NO_MANUAL_REVIEW, "faults": {}})

pytestmark = [pytest.mark.night, pytest.mark.xdist_group("cluster"), pytest.mark.timeout(300)]


@pytest.fixture
def cluster(tmp_path: Path) -> Iterator[Cluster]:
    cluster = Cluster(tmp_path / "postgres")
    yield cluster
    cluster.close()


def backup_while_running(shop: Deployment, cluster: Cluster, directory: Path) -> Path:
    """Take a backup under load. Only orders accepted before it are recorded as acknowledged."""
    early, late = (
        make_orders(ORDERS, prefix="EARLY", rng=Random(1)),
        make_orders(ORDERS, prefix="LATE", rng=Random(2)),
    )
    submission = Submission(shop.command_line, shop.history, early, directory, rate=500)
    submission.finish()
    late_submission = Submission(shop.command_line, shop.history, late, directory, rate=60)
    backup = directory / "copy" / "data"
    backup.parent.mkdir(mode=0o700)
    account = choose_account(backup)
    assert account.owner is None, "needs user namespaces, or an ordinary user"
    run_script(
        GUIDE.shell_blocks_under("Base backup")[0],
        directory,
        PRIMARY=_without_database(cluster.dsn),
        BACKUP=str(backup),
    )
    assert late_submission.code() == 0
    shop.history.record(late, "unknown")
    shop.await_progress(placed=2 * ORDERS, closed=ORDERS // 2)
    return backup


def _without_database(dsn: str) -> str:
    return re.sub(r"dbname=\S+", "", dsn)


def test_backup_under_load_is_consistent_and_resumes_after_restore(tmp_path: Path, cluster: Cluster) -> None:
    shop = Deployment(tmp_path, cluster, Random(5), PLAN)
    try:
        shop.start()
        shop.stock_up(orders=2 * ORDERS, rare=500)
        backup = backup_while_running(shop, cluster, tmp_path)
        for role in shop.roles:
            role.kill()
        cluster.close()
        run_script(GUIDE.shell_blocks_under("Base backup")[1], tmp_path, BACKUP=str(backup))
        shutil.copy2(cluster.folder / "password", backup.parent / "password")
        restored = Cluster(backup.parent, port=cluster.port)
        try:
            check_restored(shop, restored, tmp_path)
        finally:
            restored.close()
    finally:
        shop.close()


def check_restored(shop: Deployment, restored: Cluster, directory: Path) -> None:
    assert restored.dsn == shop.dsn
    snapshot = replace(collect_evidence(restored.dsn, history=shop.history.path), whole=False)
    verdict = check_invariants(snapshot, expect=Expect(required=frozenset({"history"}), letters=True))
    assert not unexpected_violations(verdict), (
        "the backup must be consistent and contain all orders accepted before it: " + format_violations(verdict)
    )

    environment = {
        "DATABASE_URL": restored.dsn,
        "ORDERWRIGHT_GATEWAY_URL": shop.gateway_url,
        "ORDERWRIGHT_MASTER_KEY": MASTER_KEY,
    }
    for commands in Page("docs/operations/backup.md").shell_blocks_under("After a restore"):
        run_script(commands, directory, **environment)
    send_wakeups_for_unknown_orders(restored.dsn)
    for role in shop.roles:
        role.start()
    await_that(lambda: has_recovered(restored.dsn), within_s=60)
    shop.run_until_idle(within_s=90)
    assert all(role.is_running() for role in shop.roles), "messages newer than the backup must not crash a process"

    late = make_orders(ORDERS, prefix="LATE", rng=Random(2))
    Submission(shop.command_line, shop.history, late, directory).finish()
    shop.run_until_idle(within_s=90)
    evidence, verdict = shop.run_checker()
    assert verdict.valid, format_violations(verdict)
    assert verdict.counts["closed"] == 2 * ORDERS
    assert len({row["key"] for row in evidence.ledger_rows("captures")}) == len(evidence.ledger_rows("captures"))


def unexpected_violations(verdict: Verdict) -> list[tuple[str, str, str]]:
    """Return all violations except emails that were being sent when the backup ended.

    An order closes without waiting for its last email, so that job may still be leased. The final check at the end of
    the test allows no such exception.
    """
    violations = [
        (item.name, *finding) for item in verdict.results if item.state == "broken" for finding in item.findings
    ]
    return [item for item in violations if not is_email_in_flight(*item)]


def is_email_in_flight(name: str, subject: str, problem: str) -> bool:
    return name == "K18" and f"/{Step.NOTIFY}/" in subject and problem == "is running although its order is closed"


def has_recovered(dsn: str) -> bool:
    """Return whether the restore was detected and each wake-up for unknown orders is in the dead-letter queue."""
    with psycopg.connect(dsn) as connection:
        detected = connection.execute("SELECT count(*) = 2 FROM histories").fetchone()
        dead_letters = connection.execute("SELECT queue_length FROM pgmq.metrics('ow_dead')").fetchone()
    return (detected, dead_letters) == ((True,), (len(Step),))


def send_wakeups_for_unknown_orders(dsn: str) -> None:
    """Send the wake-ups that a broker would still hold if only the database was restored."""
    broker = connect_broker(BrokerSettings(url="pgmq://", dsn=dsn))
    with broker.publisher() as publisher:
        WakeUps(publisher).send([(step, f"NEWER-{number}") for number in range(5) for step in Step])
