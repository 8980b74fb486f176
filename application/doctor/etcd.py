"""Health checks for the optional etcd cluster.

The checks examine the cluster's members, quorum and alarms. They also detect whether etcd lost data because it was
wiped or restored from a backup.
"""

from collections.abc import Iterator

from orderwright.application.doctor.findings import Finding
from orderwright.application.ports.health_queries import ClusterStatus, EpochStatus, MemberStatus

CHECK = "etcd"
DOCS = "docs/operations/cluster.md"
MEGABYTE = 1024 * 1024


def check_cluster(cluster: ClusterStatus | None) -> Iterator[Finding]:
    """Check the quorum, the members' consistency and the alarms. Yields nothing if the installation has no etcd."""
    if cluster is None:
        return
    unreachable = [member for member in cluster.members if member.error]
    reachable = f"{len(cluster.members) - len(unreachable)} of {len(cluster.members)} members reachable"
    if cluster.quorum_error:
        why = f"{reachable}, no quorum: {cluster.quorum_error}"
        fix = "start the unreachable etcd members; until then, Orderwright cannot acquire leases or change settings"
        yield Finding.fail(CHECK, why, fix=fix)
    elif unreachable:
        why = f"{reachable}; {'; '.join(f'{member.address}: {member.error}' for member in unreachable)}"
        fix = (
            "start the unreachable etcd member or check its log; `etcdctl endpoint status` shows the state of a member"
        )
        yield Finding.warn(CHECK, why, fix=fix)
    else:
        yield Finding.ok(CHECK, f"{reachable}, {_describe(cluster)}")
    yield from _inconsistencies(cluster)
    yield from _alarms(cluster)


def _describe(cluster: ClusterStatus) -> str:
    reporting = [member for member in cluster.members if member.status_visible]
    if not reporting:
        return "version and leader visible to root only"
    size = max(member.size for member in reporting) / MEGABYTE
    leaders = [member.address for member in reporting if member.id == member.leader]
    leader = f"leader {leaders[0]}, " if leaders else ""
    return f"{leader}version {reporting[0].version}, {size:.1f} MB"


def _inconsistencies(cluster: ClusterStatus) -> Iterator[Finding]:
    """Report differing leaders or versions, which indicate a network partition, mixed clusters or an upgrade."""
    members = [member for member in cluster.members if member.status_visible and not member.error]
    if len({member.leader for member in members}) > 1:
        leaders = "; ".join(f"{member.address}: {_leader(member, members)}" for member in members)
        why = f"the members follow different leaders: {leaders}"
        fix = f"if this persists, check the network and that all members belong to one cluster ({DOCS})"
        yield Finding.warn("etcd leader", why, fix=fix)
    versions = {member.version for member in members}
    if len(versions) > 1:
        why = f"the members run different versions: {', '.join(sorted(versions))}"
        yield Finding.warn("etcd version", why, fix="finish the upgrade so that all etcd members run the same version")


def _leader(member: MemberStatus, members: list[MemberStatus]) -> str:
    if not member.leader:
        return "none"
    return next((peer.address for peer in members if peer.id == member.leader), f"id {int(member.leader):x}")


def _alarms(cluster: ClusterStatus) -> Iterator[Finding]:
    if cluster.alarms is None:
        why = "cannot read the etcd cluster's alarms"
        yield Finding.warn("etcd alarms", why, fix="run `etcdctl alarm list` as the etcd root user")
    elif cluster.alarms:
        why = (
            "the etcd cluster rejects writes and new leases because these alarms are active: "
            f"{', '.join(cluster.alarms)}"
        )
        yield Finding.fail("etcd alarms", why, fix=f"list the alarms with `etcdctl alarm list`, then see {DOCS}")


def check_epochs(status: EpochStatus | None) -> Iterator[Finding]:
    """Check that this cluster issued the fencing tokens (epochs) recorded in PostgreSQL. Requires the schema.

    If not, it was wiped or rolled back. Leases recover automatically, because a process whose token is rejected raises
    the epoch base. Settings changes are lost.
    """
    if status is None:
        return
    if (status.reached or 0) >= status.fenced:
        why = (
            "etcd has not been rolled back to older data: etcd's lease counter (epoch) is not lower than the "
            f"highest epoch recorded in PostgreSQL ({status.fenced})"
        )
        yield Finding.ok("etcd epochs", why)
        return
    detail = f"the cluster is at epoch {status.reached}"
    if status.reached is None:
        detail = "the etcd cluster has not issued any lease"
    why = f"{detail}, but PostgreSQL has recorded epoch {status.fenced}: the cluster was wiped or rolled back"
    fix = (
        "leases recover automatically; to recover the settings stored in etcd, run `orderwright settings "
        "restore --reason ...`"
    )
    yield Finding.warn("etcd epochs", why, fix=fix)
