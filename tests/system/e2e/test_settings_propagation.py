"""A setting change reaches every worker promptly, with PostgreSQL or etcd as the store.

The target is one second. This test allows more because the machine may be busy.
"""

import os
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest

from tests.kit.program import Program
from tests.kit.servers.closed_port import CLOSED_ADDRESS
from tests.kit.servers.etcd import REQUIRE_ETCD, EtcdCluster, find_etcd
from tests.kit.waiting import await_that

BOUND_S = 5.0
UNUSED_GATEWAY = f"http://{CLOSED_ADDRESS}"  # never called, because no orders are submitted
SETTINGS_APPLIED = '"settings in force"'  # logged after all worker components are updated


@pytest.fixture(params=["postgres", "etcd"])
def installation(request: pytest.FixtureRequest, program: Program, tmp_path: Path) -> Iterator[Program]:
    """A CLI whose settings are stored in PostgreSQL or in a single etcd member."""
    if request.param == "postgres":
        yield program
        return
    if find_etcd() is None and os.environ.get(REQUIRE_ETCD) != "1":
        pytest.skip("etcd is not installed (Debian: apt install etcd-server)")
    cluster = EtcdCluster(tmp_path / "etcd", size=1)
    try:
        program.environment["ORDERWRIGHT_COORDINATION_URL"] = cluster.start()
        yield program
    finally:
        cluster.stop()


def test_setting_change_reaches_every_running_worker(installation: Program) -> None:
    with ExitStack() as stack:
        workers = [
            stack.enter_context(installation.running("worker", "--gateway-url", UNUSED_GATEWAY)) for _ in range(2)
        ]
        for worker in workers:
            worker.await_output("registered")
        result = installation.call("settings", "set", "batch=7", "--reason", "a test", "--json")
        assert result.json()["version"] == 1, result.err
        await_that(lambda: all(worker.has_output(SETTINGS_APPLIED) for worker in workers), within_s=BOUND_S)
