"""The database: the way to it, its schema, and what is kept in it.

Without a `database_url` it brings up the embedded PostgreSQL of the data folder; processes that share the folder share the
server, and the last one to leave stops it.
"""

from collections.abc import Mapping
from contextlib import ExitStack
from typing import TYPE_CHECKING

from orderwright.application.ports.diagnosis import PoolerStatus
from orderwright.application.ports.encryption import SEALED
from orderwright.application.settings.model import Settings
from orderwright.application.support.migration_names import summarize_migrations
from orderwright.domain.errors import Misconfigured
from orderwright.entrypoints.bootstrap.durability import require_durability
from orderwright.entrypoints.bootstrap.schema import Migrations, Projections
from orderwright.infrastructure.embedded.shared import embedded_server
from orderwright.infrastructure.encryption.key_store import EnvelopeKeyStore
from orderwright.infrastructure.encryption.master_key import MasterKeys
from orderwright.infrastructure.encryption.null_key_table import NullKeyTable
from orderwright.infrastructure.postgres import migrate
from orderwright.infrastructure.postgres.append_notifier import PostgresAppendListener
from orderwright.infrastructure.postgres.database import Database, readable, same_database
from orderwright.infrastructure.postgres.dead_letters import PostgresDeadLetters
from orderwright.infrastructure.postgres.diagnosis import Diagnosis
from orderwright.infrastructure.postgres.person_keys import NotAllowed, PostgresPersonKeys
from orderwright.infrastructure.postgres.store import PostgresStore

if TYPE_CHECKING:
    from orderwright.entrypoints.bootstrap.replica_routing import ReplicaRouter
    from orderwright.infrastructure.embedded import EmbeddedPostgres


class Storage:
    """Connects when it is asked for something; what it opens goes on `opened`."""

    def __init__(self, settings: Settings, opened: ExitStack) -> None:
        self._settings = settings
        self._opened = opened
        self._dsn: str | None = None
        self._direct: str | None = None
        self._server: EmbeddedPostgres | None = None
        self._store: PostgresStore | None = None
        self._read_models: ReplicaRouter | None = None
        self._keys: PostgresPersonKeys | None = None
        self._safe: EnvelopeKeyStore | None = None

    def dsn(self) -> str:
        """The database's DSN; starts the embedded server if there is no other."""
        if self._dsn is None:
            url = self._settings.database_url
            self._dsn = readable(url.get_secret_value()) if url else self._embedded()
        return self._dsn

    def direct(self) -> str:
        """The DSN of the same database past a pooler, if there is one, for what needs a session of its own."""
        if self._direct is None:
            url = self._settings.direct_url
            self._direct = readable(url.get_secret_value(), "direct_url") if url else self.dsn()
            if url and same_database(self.dsn(), self._direct) is False:
                raise Misconfigured("direct_url names another database than database_url")
        return self._direct

    def _embedded(self) -> str:
        self._server = self._opened.enter_context(embedded_server(self._settings.data_dir))
        return self._server.start().dsn

    def revive(self) -> bool:
        """Start the embedded server again if it died under us; True if that was so."""
        if self._server is None or self._server.status().running:
            return False
        self._server.start()
        return True

    def migrated(self) -> str:
        """The DSN of a database that has all migrations.

        The embedded database is migrated on the way; any other is only checked: raises `Misconfigured`.
        """
        dsn = self.dsn()
        if self._settings.database_url is None:
            migrate.up(dsn)
        elif pending := migrate.check(dsn):
            raise Misconfigured(f"the database lacks {summarize_migrations(pending)}: run `orderwright migrate up`")
        return dsn

    def store(self) -> PostgresStore:
        """The event store and work list."""
        if self._store is None:
            self._store = PostgresStore(self.migrated(), direct=self.direct())
            self._opened.callback(self._store.close)
        return self._store

    def bell(self) -> PostgresAppendListener:
        """Tells a role that events were appended; whoever listens closes it."""
        return PostgresAppendListener(self.direct())

    def person_keys(self) -> PostgresPersonKeys:
        """Where the keys of people are, with the login that is for them."""
        url = self._settings.keys_url
        if url is None:
            return self.store().person_keys
        if self._keys is None:
            dsn = readable(url.get_secret_value(), "keys_url")
            if same_database(self.dsn(), dsn) is False:
                raise Misconfigured("keys_url names another database than database_url")
            database = Database(dsn, application="orderwright keys", size=2)
            self._opened.callback(database.close)
            self._keys = PostgresPersonKeys(database.connection)
        return self._keys

    def safe(self) -> EnvelopeKeyStore:
        """What the keys of people seal and open. Raises `Misconfigured` if our master key is another one than that of the installation."""
        safe = self.unchecked_safe()
        safe.check()
        return safe

    def readers_safe(self) -> EnvelopeKeyStore:
        """For whoever only looks: a login without the right to the keys sees that something is sealed."""
        try:
            return self.safe()
        except NotAllowed:
            return EnvelopeKeyStore(NullKeyTable(), MasterKeys([]), unread=SEALED)

    def unchecked_safe(self) -> EnvelopeKeyStore:
        """The same for whoever may find nothing in it that is sealed, and may have no right to the keys."""
        if self._safe is None:
            secrets = (self._settings.master_key, self._settings.former_master_key)
            masters = MasterKeys([secret.get_secret_value() for secret in secrets if secret])
            self._safe = EnvelopeKeyStore(self.person_keys(), masters)
        return self._safe

    def letters(self) -> PostgresDeadLetters:
        """The dead letters."""
        return PostgresDeadLetters(self.store(), self.unchecked_safe())

    def durability(self) -> Mapping[str, str]:
        """To be asked for before orders are written. Raises `Misconfigured` if the database may lose them and nobody accepts that."""
        return require_durability(self.store(), accept_data_loss=self._settings.accept_data_loss)

    def migrations(self) -> Migrations:
        """The schema."""
        return Migrations(self.direct())

    def projections(self) -> Projections:
        """The read models themselves: to keep up to date, to rebuild, to check."""
        return Projections(self.migrated(), direct=self.direct())

    def read_models(self) -> "ReplicaRouter":
        """Return the router for read model queries."""
        from orderwright.entrypoints.bootstrap.replica_routing import ReplicaRouter

        if self._read_models is None:
            self._read_models = ReplicaRouter(self._settings, self.migrated(), self._opened)
        return self._read_models

    def diagnosis(self) -> Diagnosis:
        """What can be asked about the database's health and the work list."""
        return Diagnosis(self.dsn())

    def pooler(self) -> PoolerStatus:
        """Whether the database is behind a connection pooler, and whether `direct_url` leads past it."""
        if not self.diagnosis().is_pooled():
            return "none"
        return "in the way" if Diagnosis(self.direct()).is_pooled() else "passed by"
