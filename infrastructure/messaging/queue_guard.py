"""Keep a new database away from queues that are in use. `postgres/ownership.py` has the rules."""

from collections.abc import Sequence
from contextlib import AbstractContextManager
from functools import partial
from time import monotonic

from orderwright.application.pipeline.ports.messaging import DEAD_QUEUE, BrokerFault
from orderwright.domain.errors import StoreUnavailable
from orderwright.infrastructure.messaging.connection import BrokerConnection
from orderwright.infrastructure.messaging.settings import BrokerSettings
from orderwright.infrastructure.messaging.wakeups import QUEUES
from orderwright.infrastructure.postgres.database import Database
from orderwright.infrastructure.postgres.ownership import CountMembers, Member, Ownership, UsedByAnotherDatabase

LINGER_S = 2.0
RECHECK_S = 30.0


class QueueGuard:
    """Each method raises `UsedByAnotherDatabase` on a conflict, except where it says otherwise."""

    def __init__(self, settings: BrokerSettings, database: Database) -> None:
        self._settings = settings
        self._database = database
        self._refusal: str | None = None
        self._is_admitted = False
        self._next_check = 0.0

    def joining(self, connection: BrokerConnection, queues: Sequence[str]) -> AbstractContextManager[Member]:
        counted = [queue for queue in queues if queue != DEAD_QUEUE]  # a shop may have its own reader of dead letters
        return self._ownership().joining(counted, _counter(connection, *counted))

    def verify(self, connection: BrokerConnection) -> None:
        self._ownership().verify(_counter(connection))

    def take_over(self, connection: BrokerConnection) -> None:
        self._ownership().take_over(_counter(connection))

    def before_publish(self, connection: BrokerConnection) -> None:
        """Raise `BrokerFault` on a conflict. The result is cached, so that an order costs no further request."""
        if not self._is_admitted and monotonic() >= self._next_check:
            try:
                self._is_admitted = self._ownership().require(_counter(connection))
                self._refusal = None
            except UsedByAnotherDatabase as conflict:
                self._refusal = conflict.reason
            except StoreUnavailable:
                pass  # the last result stays in effect
            self._next_check = monotonic() + (LINGER_S if self._refusal else RECHECK_S)
        if self._refusal:
            raise BrokerFault(self._refusal)

    def _ownership(self) -> Ownership:
        servers, namespace = self._settings.location  # a URL from a file can change
        return Ownership(
            database=self._database,
            setting="broker_url",
            address=f"the queues at {servers}/{namespace}",
            namespace=namespace,
            linger_s=LINGER_S,
            nodes=servers.split(",") if self._settings.kind == "amqp" else (),
        )


def _counter(connection: BrokerConnection, *further_queues: str) -> CountMembers:
    return partial(connection.count_consumers, sorted({*QUEUES, *further_queues}))
