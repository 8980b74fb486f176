"""Build the circuit breakers and rate limits for external services."""

from collections.abc import Sequence
from contextlib import ExitStack
from datetime import datetime
from threading import Lock

from orderwright.application.breakers.model import BreakerStore
from orderwright.application.breakers.operator_actions import BreakerControl
from orderwright.application.breakers.rate_limiter import CallRates
from orderwright.application.breakers.shared_breakers import SharedBreakers
from orderwright.application.settings.startup_settings import Settings
from orderwright.domain.process.jobs import Step
from orderwright.entrypoints.bootstrap.process_config import breaker_limits, default_name
from orderwright.entrypoints.bootstrap.runtime_settings import LiveSettings
from orderwright.entrypoints.bootstrap.storage import Storage
from orderwright.infrastructure.postgres.breakers import PostgresBreakers
from orderwright.infrastructure.postgres.database import Database
from orderwright.infrastructure.postgres.rate_limit_buckets import PostgresCallRates


class BreakerFactory:
    """Factory for the circuit breaker objects of workers, relays and operators. They close with `exit_stack`."""

    def __init__(self, settings: Settings, storage: Storage, live: LiveSettings, exit_stack: ExitStack) -> None:
        self._settings = settings
        self._storage = storage
        self._live = live
        self._exit_stack = exit_stack
        self._lock = Lock()  # concurrent first requests must share their connections
        self._pool: Database | None = None

    def breakers(self, process_type: str) -> SharedBreakers:
        """Create this process's view of the shared circuit breakers."""
        return SharedBreakers(
            self._breaker_store(),
            process=default_name(process_type),
            limits=breaker_limits(self._settings),
            restore_attempts=self._storage.store().restore_attempts,
            exclude_outage_time=self._storage.store().exclude_outage_time,
        )

    def control(self) -> BreakerControl:
        """Create the operator interface to the breakers, using the current live thresholds."""
        limits = breaker_limits(self._live.current().settings)
        return BreakerControl(
            self._breaker_store(), limits, process=default_name("cli"), exclude_outage_time=self._exclude_outage_time
        )

    def call_rates(self) -> CallRates:
        """Return the store of the remaining rate limit budget of each service."""
        return PostgresCallRates(self._database())

    def _exclude_outage_time(self, steps: Sequence[Step], began: datetime, ended: datetime, /) -> int:
        """Delegate to the event store, which is opened lazily because this is rarely needed."""
        return self._storage.store().exclude_outage_time(steps, began, ended)

    def _breaker_store(self) -> BreakerStore:
        return PostgresBreakers(self._database())

    def _database(self) -> Database:
        """Return a dedicated connection pool, so that recording a call never waits for an append."""
        with self._lock:
            if self._pool is None:
                self._pool = Database(self._storage.migrated_dsn(), application="orderwright breakers", size=2)
                self._exit_stack.callback(self._pool.close)
        return self._pool
