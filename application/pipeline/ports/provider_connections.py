"""The interfaces through which a worker finds out which provider its settings select.

A *connection* is one combination of adapter, URL and credentials. Several connections can lead to one provider.
"""

from collections.abc import Collection, Mapping, Sequence
from datetime import datetime
from typing import NamedTuple, Protocol


class Connection(NamedTuple):
    """A service's current connection. Neither field reveals a credential."""

    fingerprint: str
    name: str


class StoredConnection(NamedTuple):
    """A connection that a worker has used.

    Events store `number`. All connections of one provider have the same `provider`, which is their lowest number.
    `changed_at` is when a worker last changed to this connection from another provider.
    """

    service: str
    fingerprint: str
    name: str
    number: int
    provider: int
    started_at: datetime | None
    changed_at: datetime | None


class PastCall(NamedTuple):
    """A request for an authorization, a label or a pick. `reference` is empty if its outcome is unknown."""

    at: datetime
    order_id: str
    key: str
    reference: str


class ConnectionStore(Protocol):
    """The connections that the installation has used. Every method raises `StoreUnavailable`."""

    def all(self) -> Sequence[StoredConnection]:
        """Return the connections, ending with the one that a worker started with most recently."""

    def add(self, service: str, connection: Connection, *, same_as: Collection[int]) -> None:
        """Store the connection if it is new, and record that it and the providers `same_as` are one provider."""

    def replace_all(self, service: str, connection: Connection) -> None:
        """Make this the only connection of the service, in place of those that never reached a provider."""

    def record_start(self, service: str, fingerprint: str, *, is_change: bool) -> None:
        """Record that a worker has started to use the connection."""

    def make_due(self, steps: Sequence[str]) -> None:
        """Make the queued jobs of these steps due now."""

    def recent_orders(self, service: str, *, max_pages: int | None = None) -> Sequence[str]:
        """Return the orders that have called the service last, now and before each change of provider.

        `max_pages` limits the search, which otherwise reads the whole log for a service that was never called.
        """


class ProviderProbe(Protocol):
    """Read access to the providers that the settings select."""

    def connections(self) -> Mapping[str, Connection]:
        """Return the current connection of each service. It changes when a credential's file does."""

    def keeps_records(self, service: str) -> bool:
        """Return whether the service's adapter can be relied on to know its recent calls after a restart."""

    def knows(self, service: str, call: PastCall, *, may_have_expired: bool) -> bool:
        """Return whether the provider has executed the call. Raise if it gives no usable answer."""
