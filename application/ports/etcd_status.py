"""Data types that describe the status of an etcd cluster.

The types are defined outside the etcd adapter, so that code can import them without loading the etcd client.
"""

from collections.abc import Sequence
from dataclasses import dataclass


@dataclass(frozen=True, slots=True, kw_only=True)
class MemberStatus:
    """The status of one cluster member.

    `error` is set if the member did not respond. `leader` is the leader's ID, or empty if unknown.
    `status_visible` is False if the member responds but does not let the configured user read its status.
    """

    address: str
    version: str = ""
    id: str = ""
    leader: str = ""
    size: int = 0
    error: str = ""
    status_visible: bool = True


@dataclass(frozen=True, slots=True, kw_only=True)
class ClusterStatus:
    """The status of all members listed in the URL.

    `quorum_error` is set if no quorum responded. `alarms` is None if the user may not read alarms.
    """

    members: Sequence[MemberStatus]
    quorum_error: str = ""
    alarms: Sequence[str] | None = ()


@dataclass(frozen=True, slots=True, kw_only=True)
class EpochStatus:
    """The latest fencing tokens in etcd (`reached`, None before the first lease) and in PostgreSQL (`fenced`)."""

    reached: int | None
    fenced: int
