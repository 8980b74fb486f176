"""Fixtures of the upgrade tests."""

from contextlib import ExitStack

import pytest
from psycopg.conninfo import conninfo_to_dict, make_conninfo

from tests.kit.postgres.backups import execute
from tests.kit.servers.postgres import memory_directory
from tests.kit.servers.selection import new_rabbitmq
from tests.system.upgrade.installation import LOGIN, ROLES


@pytest.fixture
def login(empty_database, direct_postgres):
    """The DSN of a login that has only the privileges that `migrate grants` gives."""
    for role in ROLES:
        execute(empty_database, f"CREATE ROLE {role}")
    execute(empty_database, f"CREATE ROLE {LOGIN} LOGIN PASSWORD '{LOGIN}' IN ROLE {', '.join(ROLES)}")
    yield make_conninfo(empty_database, user=LOGIN, password=LOGIN)
    administrator = direct_postgres.dsn_for(conninfo_to_dict(empty_database)["dbname"])
    for role in (LOGIN, *ROLES):
        execute(administrator, f"DROP OWNED BY {role} CASCADE; DROP ROLE {role}")


@pytest.fixture
def broker_url(tmp_path_factory):
    """A dedicated node, because the messages of other tests would become dead letters."""
    with memory_directory(tmp_path_factory.mktemp("rabbitmq")) as directory, ExitStack() as stack:
        node, cleanup = new_rabbitmq(directory)
        stack.callback(cleanup)
        yield node.start()
