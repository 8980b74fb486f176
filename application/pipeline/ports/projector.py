"""Interface through which the projector applies new events to the read models."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Protocol

from orderwright.application.pipeline.ports.leases import Grant
from orderwright.domain.errors import CommandRefused


class RebuildInProgress(CommandRefused):
    """Another process is rebuilding the projection."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Stopped:
    """A projection or partition that is stopped at an event it cannot apply."""

    name: str
    position: int
    reason: str


@dataclass(slots=True)
class AdvanceResult:
    """The result of one `advance` call.

    - `more`: another page is available.
    - `held_back`: some events must wait for another transaction to commit.
    - `changed`: the set of partitions changed.
    - `lost`: checkpoints whose leases were lost.
    - `at_barrier`: read models with a partition that is waiting for repartitioning.
    """

    events: int = 0
    more: bool = False
    held_back: bool = False
    changed: bool = False
    stopped: list[Stopped] = field(default_factory=list)
    lost: list[str] = field(default_factory=list)
    at_barrier: list[str] = field(default_factory=list)


class Projections(Protocol):
    """A set of read models that advance one page of events at a time."""

    def advance(self, held: Mapping[str, Grant] | None = None) -> AdvanceResult:
        """Apply the next page to all projections, or only to the `held` ones, fenced by their leases.

        Raises `Transient` if the store is unavailable. The call can then be retried.
        """

    def close(self) -> None: ...
