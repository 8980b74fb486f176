"""What `doctor` reports about backups that are not enabled. A temporary directory holds the host's files."""

from datetime import UTC, datetime

import pytest

from orderwright.application.back_office.doctor.backups import examine
from orderwright.infrastructure.embedded import EmbeddedPostgres
from orderwright.infrastructure.postgres import backup_status
from tests.kit.postgres.backups import execute

STREAM = "postgresql@17-main.service.wants/pg_receivewal@17-main.service"
TIMER = "postgresql@17-main.service.wants/pg_basebackup@17-main.timer"
OFF_SITE_TIMER = "timers.target.wants/orderwright-offsite.timer"
DISABLED = {"systemd units": "warn", "off-site copy": "warn"}


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    directory = tmp_path_factory.mktemp("cluster") / "postgres"
    with EmbeddedPostgres(directory) as server:
        execute(server.dsn, "ALTER SYSTEM SET cluster_name = '17/main'")
    with EmbeddedPostgres(directory) as server:
        yield server.dsn


@pytest.fixture
def install(tmp_path, monkeypatch):
    monkeypatch.setattr(backup_status, "_UNITS", tmp_path)
    monkeypatch.setattr(backup_status, "_BACKUPS", tmp_path / "backups")
    monkeypatch.setattr(backup_status, "_STAMPS", tmp_path / "stamps")
    monkeypatch.setattr(backup_status, "_OFF_SITE_SETTINGS", tmp_path / "destination")
    (tmp_path / "target").touch()

    def create_links(*names):
        for name in ("pg_receivewal@.service.d/orderwright.conf", *names):
            (tmp_path / name).parent.mkdir(exist_ok=True)
            (tmp_path / name).symlink_to(tmp_path / "target")

    return create_links


@pytest.mark.parametrize(
    ("files", "expected"),
    [
        ([], DISABLED),
        (["stamps/17-main"], DISABLED),
        (["stamps/17-main", TIMER], DISABLED | {"base backup": "ok"}),
        (["stamps/17-main", TIMER, STREAM], {"backup stream": "fail", "base backup": "ok", "off-site copy": "warn"}),
        (["stamps/15-main"], DISABLED | {"base backup": "fail"}),
        (["stamps/15-main", TIMER], DISABLED | {"base backup": "fail"}),
        (["stamps/15-main", "stamps/17-main", TIMER], DISABLED | {"base backup": "ok"}),
        ([OFF_SITE_TIMER], DISABLED),
        (["destination"], DISABLED),
        ([OFF_SITE_TIMER, "destination"], {"systemd units": "warn"}),
    ],
)
def test_missing_parts_of_the_backup_are_reported(cluster, install, files, expected):
    install(*files)
    findings = examine(backup_status.read_backup_status(cluster), datetime.now(UTC))
    assert {finding.check: finding.state for finding in findings} == expected


@pytest.mark.parametrize("enabled", [0, 1, 2])
def test_a_disabled_trial_restore_and_reconciliation_are_named(cluster, install, enabled):
    timers = ["orderwright-trial-restore@17-main.timer", "orderwright-reconcile.timer"]
    links = [f"timers.target.wants/{timer}" for timer in timers[:enabled]]
    install(STREAM, TIMER, "orderwright-trial-restore@.timer", "orderwright-reconcile.timer", *links)
    findings = examine(backup_status.read_backup_status(cluster), datetime.now(UTC))
    advice = "".join(finding.fix for finding in findings if finding.check == "systemd units")
    assert [timer for timer in timers if timer in advice] == timers[enabled:]


def test_a_database_that_debian_does_not_manage_has_no_backup_status(database, install):
    install("stamps/15-main")
    assert backup_status.read_backup_status(database) is None
