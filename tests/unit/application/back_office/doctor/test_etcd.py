"""Test what `orderwright doctor` reports about an etcd cluster."""

from dataclasses import replace

from orderwright.application.back_office.doctor.etcd import check_cluster, check_epochs
from orderwright.application.pipeline.ports.health_queries import ClusterStatus, EpochStatus, MemberStatus

MEMBERS = tuple(
    MemberStatus(address=f"etcd{number}:2379", version="3.5.9", id=str(number), leader="1", size=2 * 1024 * 1024)
    for number in (1, 2, 3)
)
HEALTHY = ClusterStatus(members=MEMBERS)


def findings(cluster: ClusterStatus) -> dict[str, tuple[str, str, str]]:
    return {finding.check: (finding.state, finding.why, finding.fix) for finding in check_cluster(cluster)}


def test_healthy_cluster_yields_one_finding() -> None:
    assert findings(HEALTHY) == {
        "etcd": ("ok", "3 of 3 members reachable, leader etcd1:2379, version 3.5.9, 2.0 MB", "")
    }


def test_members_with_restricted_status_count_as_reachable() -> None:
    restricted = [MemberStatus(address=member.address, status_visible=False) for member in MEMBERS]
    assert findings(replace(HEALTHY, members=restricted)) == {
        "etcd": ("ok", "3 of 3 members reachable, version and leader visible to root only", "")
    }
    assert findings(replace(HEALTHY, members=(*restricted[:2], MEMBERS[0])))["etcd"][0] == "ok"


def test_differing_leaders_and_versions_are_reported() -> None:
    other = replace(MEMBERS[2], leader="31", version="3.4.23")
    result = findings(replace(HEALTHY, members=(*MEMBERS[:2], other)))
    assert result["etcd leader"][:2] == (
        "warn",
        "the members follow different leaders: etcd1:2379: etcd1:2379; etcd2:2379: etcd1:2379; etcd3:2379: id 1f",
    )
    assert result["etcd version"][:2] == ("warn", "the members run different versions: 3.4.23, 3.5.9")


def test_an_alarm_is_a_failure_with_the_command_that_shows_it() -> None:
    state, why, fix = findings(replace(HEALTHY, alarms=("CORRUPT", "NOSPACE")))["etcd alarms"]
    assert (state, "CORRUPT, NOSPACE" in why, "etcdctl alarm list" in fix) == ("fail", True, True)


def test_unreadable_alarms_are_a_warning() -> None:
    assert findings(replace(HEALTHY, alarms=None))["etcd alarms"][0] == "warn"


def test_epoch_behind_postgres_is_reported_as_a_rollback() -> None:
    for reached in (None, 99):
        [result] = check_epochs(EpochStatus(reached=reached, fenced=100))
        assert (result.state, "wiped or rolled back" in result.why) == ("warn", True)
        assert "orderwright settings restore" in result.fix


def test_unused_or_current_cluster_passes_the_epoch_check() -> None:
    assert [finding.state for finding in check_epochs(EpochStatus(reached=None, fenced=0))] == ["ok"]
    assert [finding.state for finding in check_epochs(EpochStatus(reached=100, fenced=100))] == ["ok"]
