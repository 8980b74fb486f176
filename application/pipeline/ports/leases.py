"""Interface for storing leases. `application.pipeline.leases` describes the guarantees that a store must provide."""

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any, Protocol

from orderwright.application.pipeline.ports.store import LeaseOwner
from orderwright.domain.errors import Transient


class LeaseLost(Transient):
    """The lease expired or was taken over, so it no longer permits writes."""

    def __init__(self, name: str, epoch: int) -> None:
        self.name = name
        self.epoch = epoch
        super().__init__(f"the lease {name} is no longer held by this process (epoch {epoch})")


class LeaseTaken(Transient):
    """Another process holds the lease."""

    def __init__(self, name: str) -> None:
        self.name = name
        super().__init__(f"another process holds the lease {name}")


@dataclass(frozen=True, slots=True, kw_only=True)
class Grant:
    """An acquired lease: its name, owner and fencing token."""

    name: str
    holder: int
    epoch: int


@dataclass(frozen=True, slots=True, kw_only=True)
class LeaseRow:
    """A lease as shown to operators.

    `beacon` says whether the owner holds its liveness lock, and is None if the owner cannot use one. `jobs`
    counts the jobs that a process owns through its own lease, and is None for other leases.
    """

    name: str
    holder: str
    epoch: int
    since: datetime
    expires_at: datetime
    outside: bool
    beacon: bool | None
    held: bool
    jobs: int | None = None


class LeaseStore(Protocol):
    """Lease storage. Expiry uses only the store's clock. Any method may raise `StoreUnavailable`."""

    def register(self, name: str, time: timedelta) -> LeaseOwner:
        """Register a lease owner, which must renew within `time`."""

    def acquire(self, name: str, holder: LeaseOwner, time: timedelta, *, outside: bool = False) -> Grant | None:
        """Acquire the lease without waiting. Return None if it is not free."""

    def renew(self, holder: LeaseOwner, time: timedelta) -> frozenset[int] | None:
        """Renew the owner's leases and return their fencing tokens, or None if its registration has expired."""

    def is_connected(self, holder: LeaseOwner) -> bool:
        """Return False if the owner's liveness connection is known to be closed. Makes no request."""

    def guard(self, transaction: Any, grant: Grant) -> None:  # noqa: ANN401 - depends on the adapter
        """Prevent a takeover until the transaction ends. Raises `LeaseLost` if the grant is no longer valid."""

    def release(self, grant: Grant) -> bool:
        """Release the lease. Return False and change nothing if the grant is no longer valid."""

    def unregister(self, holder: LeaseOwner) -> None:
        """Release all of the owner's leases and unregister it."""

    def abandon(self, holder: LeaseOwner) -> None:
        """Drop the owner locally without updating the store. Other processes detect that it is gone."""

    def rows(self) -> Sequence[LeaseRow]:
        """Return every lease that has not been released."""
