"""Check the health of an etcd cluster and of each of its servers.

A server that was paused or disconnected may report outdated information. This module therefore queries every server
separately. It tests the whole cluster with a transaction that changes nothing, but needs what a lease needs: a majority
of the servers, write permission and free space.
"""

from collections.abc import Sequence
from contextlib import closing
from dataclasses import replace

from orderwright.application.pipeline.ports.health_queries import ClusterStatus, MemberStatus
from orderwright.domain.errors import Misconfigured, StoreUnavailable
from orderwright.infrastructure.etcd.client import Etcd
from orderwright.infrastructure.etcd.connection_settings import EtcdConfig
from orderwright.infrastructure.etcd.json_encoding import absent, int_field, present, put
from orderwright.infrastructure.etcd.transport import AccessFailed, PermissionDenied, Refused

MEMBER_TIMEOUT_S = 2.0
QUORUM_TIMEOUT_S = 5.0


def check_cluster(config: EtcdConfig) -> ClusterStatus:
    """Check each member, then whether the cluster accepts writes."""
    members = [_check_member(replace(config, endpoints=(endpoint,))) for endpoint in config.endpoints]
    with closing(Etcd(config, deadline_s=QUORUM_TIMEOUT_S)) as client:
        try:
            write_denial = _try_write(client)
        except AccessFailed as error:
            return ClusterStatus(members=members, refusal=error.cause, remedy=error.remedy)
        except Refused as error:
            alarms = _alarms(client) or ([error.alarm] if error.alarm else [])
            return ClusterStatus(members=members, refusal=error.reason, alarms=alarms)
        except StoreUnavailable as error:
            return ClusterStatus(members=members, quorum_error=str(error))
        return ClusterStatus(members=members, write_denial=write_denial, alarms=_alarms(client))


def min_next_epoch(client: Etcd) -> int | None:
    """Return a lower bound for future fencing tokens, or None if etcd has not stored the tokens' base value yet."""
    result = client.get(client.key("base"))
    return next((int(entry.value) + result.revision for entry in result.entries), None)


def _try_write(client: Etcd) -> str:
    """Return etcd's reason if the user may only read. A read then tests the quorum."""
    key = client.key("health")
    try:
        client.transact([absent(key), present(key)], [put(key, b"")])  # the conditions never both hold
    except PermissionDenied as error:
        client.get(client.key("base"))
        return error.cause
    return ""


def _check_member(config: EtcdConfig) -> MemberStatus:
    address = str(config.endpoints[0])
    with closing(Etcd(config, deadline_s=MEMBER_TIMEOUT_S)) as client:
        try:
            status = client.status()
        except PermissionDenied:  # The member is up; etcd 3.5.28-3.5.31 and 3.6.9-3.6.11 report status only to root.
            return MemberStatus(address=address, status_visible=False)
        except (StoreUnavailable, Misconfigured) as error:
            return MemberStatus(address=address, error=str(error))
    leader = str(status.get("leader") or "")
    return MemberStatus(
        address=address,
        version=str(status.get("version", "?")),
        id=str(status.get("header", {}).get("member_id", "")),
        leader="" if leader == "0" else leader,
        size=int_field(status, "dbSize"),
    )


def _alarms(client: Etcd) -> Sequence[str] | None:
    """Return the alarms, or None if they cannot be read. Newer servers report them only to root."""
    try:
        return client.alarms()
    except (StoreUnavailable, Misconfigured):
        return None
