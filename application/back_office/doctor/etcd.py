"""Health checks for the optional etcd cluster.

The checks examine the cluster's members, quorum and alarms. They also detect whether etcd lost data because it was
wiped or restored from a backup.
"""

from collections.abc import Iterator

from orderwright.application.back_office.doctor.findings import Finding
from orderwright.application.pipeline.ports.health_queries import ClusterStatus, EpochStatus, MemberStatus

CHECK = "etcd"
DEPENDENT_CHECKS = frozenset(
    {"etcd fencing tokens", "settings", "outgoing webhooks", "projections", "projectors", "shops", "subscriptions"}
)
"""The checks that read etcd, or that would advise starting a role that is only waiting for its lease."""
DOCS = "docs/operations/cluster.md"
MEGABYTE = 1024 * 1024
_EFFECT = "Until then, accepted orders continue, but read models, shop connectors and outgoing webhooks wait"
_ALARM_REMEDIES = {
    "NOSPACE": "free space with `etcdctl compact --physical REVISION` and `etcdctl defrag --cluster`",
    "CORRUPT": "replace the corrupt member or restore a snapshot",
}


def check_cluster(cluster: ClusterStatus | None) -> Iterator[Finding]:
    """Check the quorum, the members' consistency and the alarms. Yields nothing if the installation has no etcd."""
    if cluster is None:
        return
    unreachable = [member for member in cluster.members if member.error]
    reachable = f"{len(cluster.members) - len(unreachable)} of {len(cluster.members)} members reachable"
    if cluster.quorum_error:
        why = f"{reachable}, no quorum: {cluster.quorum_error}"
        fix = "check the network between the etcd members, and their logs"
        if unreachable:
            fix = f"start or restart the unreachable members, or renew `etcd_cert` after a TLS error; also {fix}"
        yield Finding.fail(CHECK, why, fix=f"{fix}. {_EFFECT}")
        return
    if cluster.refusal and not cluster.alarms:
        fix = cluster.remedy or "check the logs of the etcd members"
        yield Finding.fail(CHECK, cluster.refusal, fix=f"{fix}. {_EFFECT}")
        return
    if unreachable:
        why = f"{reachable}; {'; '.join(f'{member.address}: {member.error}' for member in unreachable)}"
        fix = (
            "start or restart the unreachable etcd member, and check its log; `etcdctl endpoint status` shows its state"
        )
        yield Finding.warn(CHECK, why, fix=fix)
    else:
        yield Finding.ok(CHECK, f"{reachable}, {_describe(cluster)}")
    if cluster.write_denial:
        fix = "unless only `doctor` uses this user, give it READWRITE permission on the prefix in `etcd_prefix`"
        yield Finding.warn("etcd user", f"the etcd user may only read: {cluster.write_denial}", fix=fix)
    yield from _inconsistencies(cluster)
    yield from _alarms(cluster)


def is_outage(finding: Finding) -> bool:
    """Return whether the finding means that no process can hold a lease."""
    return finding.state == "fail" and finding.check in {CHECK, "etcd alarms"}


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
        if cluster.refusal:
            why += f" ({cluster.refusal})"
        remedies = ", ".join(_ALARM_REMEDIES.get(alarm, "check their logs") for alarm in cluster.alarms)
        fix = f"find the affected members with `etcdctl alarm list`, {remedies}, then run `etcdctl alarm disarm`"
        yield Finding.fail("etcd alarms", why, fix=f"{fix}. {_EFFECT}")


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
        yield Finding.ok("etcd fencing tokens", why)
        return
    detail = f"the cluster is at epoch {status.reached}"
    if status.reached is None:
        detail = "the etcd cluster has not issued any lease"
    why = f"{detail}, but PostgreSQL has recorded epoch {status.fenced}: the cluster was wiped or rolled back"
    fix = (
        "leases recover automatically; to recover the settings stored in etcd, run `orderwright settings "
        "restore --reason ...`"
    )
    yield Finding.warn("etcd fencing tokens", why, fix=fix)
