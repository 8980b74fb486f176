"""Tests that restoring an old etcd snapshot neither reuses fencing tokens nor rolls settings back."""

import os
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from uuid import uuid4

import pytest
from pydantic import SecretStr

from orderwright.application.pipeline.ports.leases import Grant, LeaseLost
from orderwright.application.pipeline.settings.startup_settings import Settings
from orderwright.entrypoints.bootstrap import Runtime
from orderwright.infrastructure.etcd.leases import EtcdLeases
from orderwright.infrastructure.postgres import database as postgres
from orderwright.infrastructure.postgres.fencing_tokens import FencingTokens
from tests.integration.infrastructure.etcd.clients import Connect
from tests.kit.contracts.leases import TTL, acquire
from tests.kit.contracts.settings import put
from tests.kit.logs import capture_logs
from tests.kit.servers.etcd import REQUIRE_ETCD, EtcdCluster, find_etcdctl
from tests.kit.waiting import await_that

TIMEOUT_S = 30.0


@pytest.fixture
def snapshot(tmp_path: Path) -> Path:
    """Provide a path for the snapshot file. Requires etcdctl."""
    if find_etcdctl() is None and os.environ.get(REQUIRE_ETCD) == "1":
        pytest.fail(f"etcdctl is not installed, but {REQUIRE_ETCD}=1", pytrace=False)
    if find_etcdctl() is None:
        pytest.skip("etcdctl is not installed (Debian: apt install etcd-client)")
    return tmp_path / "orderwright.snapshot"


@pytest.fixture
def runtime(etcd: EtcdCluster, database: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Runtime]:
    """Provide a runtime that checks frequently for lost settings versions."""
    monkeypatch.setattr("orderwright.application.pipeline.settings.watcher.WAIT_S", 0.2)
    options = {"coordination_url": etcd.url, "etcd_prefix": uuid4().hex, "data_dir": tmp_path}
    with Runtime(Settings.model_validate({"database_url": SecretStr(database), **options})) as runtime:
        yield runtime


def write(table: EtcdLeases, grant: Grant, dsn: str) -> None:
    with closing(postgres.connect(dsn, application="test")) as connection, connection.transaction():
        table.guard(connection, grant)


@pytest.mark.night
def test_fencing_tokens_stay_unique_when_revisions_repeat(
    etcd: EtcdCluster, connect: Connect, snapshot: Path, module_database: str
) -> None:
    """The former owner was frozen during the restore, so by its own clock it still holds the lease."""
    first, second = (EtcdLeases(connect(), FencingTokens(module_database)) for _ in range(2))
    acquire(first, first.register("first", TTL), "another thing")
    etcd.snapshot(snapshot)
    former = acquire(first, first.register("first again", TTL))
    etcd.restore(snapshot)
    rival = second.register("second", TTL)
    assert second.acquire("thing", rival, TTL) is None, "this would reuse the former owner's fencing token"
    grant = acquire(second, rival)
    assert grant.epoch > former.epoch
    write(second, grant, module_database)
    with pytest.raises(LeaseLost):
        write(first, former, module_database)


@pytest.mark.night
def test_processes_keep_newer_settings_after_a_snapshot_restore(
    etcd: EtcdCluster, snapshot: Path, runtime: Runtime
) -> None:
    store, live = runtime.live_settings.store(), runtime.live_settings.watcher()
    put(store, {"batch": 11})
    etcd.snapshot(snapshot)
    newest = put(store, {"batch": 22})
    await_that(lambda: live.current().version == newest.version, within_s=TIMEOUT_S)
    with capture_logs() as logs:
        etcd.restore(snapshot)
        await_that(lambda: any("lost versions" in entry["event"] for entry in logs), within_s=TIMEOUT_S)
    assert (live.current().version, live.current().settings.batch) == (newest.version, 22)
    restored = runtime.live_settings.restore(who="cli:ada", why="the disk was lost")
    await_that(lambda: live.current().version == restored.version, within_s=TIMEOUT_S)
    assert live.current().settings.batch == 22
