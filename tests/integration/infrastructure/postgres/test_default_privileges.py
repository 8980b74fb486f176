"""`migrate up` revokes what default privileges give to other roles. The owner is not a superuser."""

from uuid import uuid4

import psycopg
import pytest

from orderwright.entrypoints.bootstrap.storage import Migrations
from orderwright.infrastructure.postgres import default_privileges
from tests.kit.program import Program

ACCESSIBLE = """
    SELECT relname::text FROM pg_class, aclexplode(relacl) WHERE grantee = %(role)s::text::regrole
        AND relnamespace = 'public'::regnamespace
    UNION SELECT proname::text FROM pg_proc, aclexplode(proacl) WHERE grantee = %(role)s::text::regrole
        AND pronamespace = 'public'::regnamespace"""
SHOP_OBJECTS = {"products", "products_id_seq", "price"}


class Shop:
    """A database like Supabase's, in which `role` gets every new object, and the shop has objects of its own."""

    def __init__(self, dsn, connection):
        self.dsn = dsn
        self.execute = connection.execute
        self.role = f"anon_{uuid4().hex}"
        self.execute(f"CREATE ROLE {self.role}")
        for kind in ("TABLES", "SEQUENCES", "FUNCTIONS"):
            self.execute(f"ALTER DEFAULT PRIVILEGES IN SCHEMA public GRANT ALL ON {kind} TO {self.role}")
        self.execute("CREATE TABLE products (id serial); CREATE FUNCTION price() RETURNS int RETURN 1")

    def grant_everything(self):
        """Leave the privileges as an earlier release or `pg_restore` does."""
        for kind in ("TABLES", "SEQUENCES", "FUNCTIONS"):
            self.execute(f"GRANT ALL ON ALL {kind} IN SCHEMA public TO {self.role}")

    def accessible(self):
        return {name for (name,) in self.execute(ACCESSIBLE, {"role": self.role})}


@pytest.fixture
def shop(hosted_postgres):
    with hosted_postgres.empty_database() as dsn, psycopg.connect(dsn, autocommit=True) as connection:
        assert connection.info.parameter_status("is_superuser") == "off"
        shop = Shop(dsn, connection)
        Migrations(dsn).up()
        yield shop


def test_an_installation_and_a_replay_leave_a_role_only_the_objects_of_the_shop(shop, tmp_path):
    assert shop.accessible() == SHOP_OBJECTS
    assert Program(tmp_path, {"DATABASE_URL": shop.dsn}).call("replay", "order_summary").code == 0
    assert shop.accessible() == SHOP_OBJECTS


def test_an_api_role_loses_the_access_that_it_already_has(shop, monkeypatch):
    monkeypatch.setattr(default_privileges, "_API_ROLES", (shop.role,))  # roles are shared with other tests
    shop.grant_everything()
    Migrations(shop.dsn).up()
    assert shop.accessible() == SHOP_OBJECTS


@pytest.mark.parametrize(("table", "gets_new_tables"), [("events", True), ("order_summary_v1", False)])
def test_another_role_keeps_its_access_and_gets_new_tables_only_if_it_has_the_events(shop, table, gets_new_tables):
    shop.execute(f"GRANT SELECT ON {table} TO {shop.role}; DROP TABLE watch_notes")
    with (
        psycopg.connect(shop.dsn) as connection,
        default_privileges.revoking_default_privileges(connection),
    ):
        connection.execute("CREATE TABLE watch_notes ()")
    Migrations(shop.dsn).up()
    assert shop.accessible() - SHOP_OBJECTS == ({table, "watch_notes"} if gets_new_tables else {table})
