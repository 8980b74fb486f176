"""The breakers of this installation."""

from collections.abc import Sequence
from contextlib import ExitStack
from datetime import datetime

from orderwright.application.breakers.control import BreakerControl
from orderwright.application.breakers.fleet import FleetBreakers
from orderwright.application.breakers.model import BreakerStore
from orderwright.application.breakers.rate_limiter import CallRates
from orderwright.application.settings.model import Settings
from orderwright.domain.process.runs import Step
from orderwright.entrypoints.bootstrap.live_settings import LiveSettings
from orderwright.entrypoints.bootstrap.role_config import breaker_limits, default_name
from orderwright.entrypoints.bootstrap.storage import Storage
from orderwright.infrastructure.postgres.breakers import PostgresBreakers
from orderwright.infrastructure.postgres.call_rates import PostgresCallRates
from orderwright.infrastructure.postgres.database import Database


class BreakerFactory:
    """For roles that call the outside or announce calls, and for people; what it opens goes on `opened`."""

    def __init__(self, settings: Settings, storage: Storage, live: LiveSettings, opened: ExitStack) -> None:
        self._settings = settings
        self._storage = storage
        self._live = live
        self._opened = opened
        self._pool: Database | None = None

    def breakers(self, role: str) -> FleetBreakers:
        """The breakers as one process uses them."""
        return FleetBreakers(
            self._board(),
            process=default_name(role),
            limits=breaker_limits(self._settings),
            forgive=self._storage.store().forgive,
            overlook=self._storage.store().overlook,
        )

    def control(self) -> BreakerControl:
        """The breakers as a person sees them, by the limits that the fleet goes by now."""
        limits = breaker_limits(self._live.in_force().settings)
        return BreakerControl(self._board(), limits, process=default_name("cli"), overlook=self._overlook)

    def call_rates(self) -> CallRates:
        """What is left of the rates that dependencies are held to."""
        return PostgresCallRates(self._database())

    def _overlook(self, steps: Sequence[Step], began: datetime, ended: datetime, /) -> int:
        """A store is opened when it is asked, which is seldom."""
        return self._storage.store().overlook(steps, began, ended)

    def _board(self) -> BreakerStore:
        return PostgresBreakers(self._database())

    def _database(self) -> Database:
        """On connections of its own: a call that has to be counted must not wait for an append."""
        if self._pool is None:
            self._pool = Database(self._storage.migrated(), application="orderwright breakers", size=2)
            self._opened.callback(self._pool.close)
        return self._pool
