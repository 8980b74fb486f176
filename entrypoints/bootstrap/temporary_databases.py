"""Create the PostgreSQL server and databases for the pytest plugin."""

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from urllib.parse import quote, urlencode
from uuid import uuid4

from psycopg.conninfo import conninfo_to_dict
from psycopg.sql import SQL, Identifier
from pydantic import SecretStr

from orderwright.application.settings.startup_settings import Settings
from orderwright.entrypoints.bootstrap.dependency_container import Runtime
from orderwright.infrastructure.embedded import EmbeddedPostgres
from orderwright.infrastructure.postgres.database import connect


@contextmanager
def temporary_server(directory: Path) -> Iterator[str]:
    """Run an embedded server without durability and yield its DSN."""
    with EmbeddedPostgres(directory, durable=False) as address:
        yield address.dsn


@contextmanager
def template_database(server: str) -> Iterator[str]:
    """Create a database with the schema and queues, and yield its name."""
    with temporary_database(server, "template0") as url:
        with Runtime(Settings.model_validate({"database_url": SecretStr(url)})) as runtime:
            runtime.storage.migrations().up()
            runtime.messaging.wake_ups()
        yield str(conninfo_to_dict(url)["dbname"])


@contextmanager
def temporary_database(server: str, template: str) -> Iterator[str]:
    """Copy the template to a new database, yield its URL, and drop it."""
    name = f"orderwright_test_{uuid4().hex}"
    options = {key: value for key, value in conninfo_to_dict(server).items() if key != "dbname"}
    with connect(server, application="orderwright tests") as connection:
        connection.execute(SQL("CREATE DATABASE {} TEMPLATE {}").format(Identifier(name), Identifier(template)))
        try:
            yield f"postgresql:///{name}?{urlencode(options, quote_via=quote)}"
        finally:
            connection.execute(SQL("DROP DATABASE {} WITH (FORCE)").format(Identifier(name)))
