"""Tests for etcd health checks under member failures and alarms."""

from collections.abc import Callable
from typing import Any
from uuid import uuid4

import pytest

from orderwright.application.back_office.doctor.etcd import check_cluster
from orderwright.infrastructure.etcd import transport
from orderwright.infrastructure.etcd.client import Etcd
from orderwright.infrastructure.etcd.connection_settings import build_config
from orderwright.infrastructure.etcd.health import check_cluster as examine
from orderwright.infrastructure.etcd.health import min_next_epoch
from orderwright.infrastructure.etcd.json_encoding import put
from orderwright.infrastructure.etcd.transport import Transport
from tests.kit.servers.etcd import EtcdCluster
from tests.kit.waiting import await_that

RunChecks = Callable[[], dict[str, tuple[str, str]]]


@pytest.fixture
def run_checks(etcd: EtcdCluster, monkeypatch: pytest.MonkeyPatch) -> RunChecks:
    monkeypatch.setattr("orderwright.infrastructure.etcd.health.MEMBER_TIMEOUT_S", 1.0)
    monkeypatch.setattr("orderwright.infrastructure.etcd.health.QUORUM_TIMEOUT_S", 2.0)
    config = build_config(etcd.url, prefix=uuid4().hex)
    return lambda: {finding.check: (finding.state, finding.why) for finding in check_cluster(examine(config))}


def test_unavailable_members_warn_and_lost_quorum_fails(etcd: EtcdCluster, run_checks: RunChecks) -> None:
    healthy = run_checks()
    assert list(healthy) == ["etcd"]
    state, why = healthy["etcd"]
    assert (state, why.partition(",")[0]) == ("ok", "3 of 3 members reachable")
    assert f"leader {etcd.leader().address}, version 3." in why
    first, second = etcd.followers()
    first.kill()
    state, why = run_checks()["etcd"]
    assert (state, first.address in why) == ("warn", True)
    second.kill()
    state, why = run_checks()["etcd"]
    assert (state, why.startswith("1 of 3 members reachable, no quorum")) == ("fail", True)


def test_members_that_deny_status_requests_count_as_healthy(
    run_checks: RunChecks, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Simulate etcd 3.5.28 and 3.6.9, which report status only to root (etcd issue 21663). Older versions do not."""
    original_send = Transport._send

    def send(self: Transport, endpoint: Any, path: str, body: Any, **options: Any) -> Any:
        if path == "/v3/maintenance/status":
            raise transport._response_error({"code": 7, "message": "etcdserver: permission denied"}, 403)
        return original_send(self, endpoint, path, body, **options)

    monkeypatch.setattr(Transport, "_send", send)
    state, why = run_checks()["etcd"]
    assert (state, "3 of 3 members reachable" in why) == ("ok", True)


def test_partitioned_member_is_reported_as_having_no_leader(etcd: EtcdCluster, run_checks: RunChecks) -> None:
    isolated = etcd.followers()[0]
    isolated.cut_off()
    await_that(lambda: (isolated.status() or {}).get("leader", "0") == "0", within_s=30.0)
    findings = run_checks()
    assert findings["etcd"][0] == "ok", "the partitioned member still responds to clients"
    state, why = findings["etcd leader"]
    assert (state, f"{isolated.address}: none" in why) == ("warn", True)


@pytest.mark.parametrize(("alarm", "reason"), [("NOSPACE", "database space exceeded"), ("CORRUPT", "corrupt cluster")])
def test_an_alarm_is_reported_with_its_reason(etcd: EtcdCluster, run_checks: RunChecks, alarm, reason) -> None:
    with etcd.alarm(alarm):
        findings = run_checks()
    state, why = findings["etcd alarms"]
    assert (findings["etcd"][0], state, alarm in why, reason in why) == ("ok", "fail", True, True)
    assert "etcd alarms" not in run_checks()


def test_the_check_writes_nothing(etcd: EtcdCluster, client: Etcd) -> None:
    assert not examine(build_config(etcd.url, prefix=client.prefix)).refusal
    assert not client.get_prefix(client.prefix).entries


def test_next_fencing_token_is_at_least_base_plus_revision(client: Etcd) -> None:
    assert min_next_epoch(client) is None
    revision = client.transact([], [put(client.key("base"), b"5000")]).revision
    assert (min_next_epoch(client) or 0) >= 5000 + revision
