"""A migration creates its tables in the schema that the URL names, or refuses to run."""

from urllib.parse import quote, urlencode

import pytest
from psycopg.conninfo import conninfo_to_dict, make_conninfo

from orderwright.application.pipeline.settings.loader import load
from orderwright.domain.errors import Misconfigured
from orderwright.entrypoints.bootstrap import Runtime
from orderwright.entrypoints.bootstrap.doctor import health_checks
from orderwright.infrastructure.postgres import migrate
from tests.kit.docs.page import Page
from tests.kit.postgres.backups import execute
from tests.kit.servers import pgbouncer

SUPABASE_URL = Page("docs/operations/managed-postgres.md").span("postgresql://postgres.PROJECT")
SUPABASE_OPTIONS = conninfo_to_dict(SUPABASE_URL)["options"]
SCHEMAS = "SELECT DISTINCT schemaname FROM pg_tables WHERE schemaname IN ('public', 'orderwright')"


@pytest.fixture
def pooler(postgres_server, pgbouncer_program, tmp_path_factory, monkeypatch):
    """A session pooler that ignores the URL's options."""
    monkeypatch.setattr(pgbouncer, "CONFIGURATION", pgbouncer.CONFIGURATION + "ignore_startup_parameters = options\n")
    folder = tmp_path_factory.mktemp("pgbouncer")
    server = pgbouncer.PgBouncer(folder, pgbouncer_program, postgres_server.dsn, mode="session")
    server.start()
    yield server
    server.stop()


def test_the_documented_options_select_the_schema_or_the_migration_refuses(empty_database, pooler):
    execute(empty_database, "CREATE SCHEMA orderwright")
    dedicated = "-corderwright.dedicated_session=on"
    for options in (SUPABASE_OPTIONS, f"-csearch_path=orderwright {dedicated}", f"{dedicated} -c search_path=missing"):
        with pytest.raises(Misconfigured, match="the connection uses the schema public"):
            migrate.up(make_conninfo(pooler.dsn_for(empty_database), options=options))
    assert execute(empty_database, SCHEMAS) == []
    migrate.up(make_conninfo(empty_database, options=SUPABASE_OPTIONS))
    assert execute(empty_database, SCHEMAS) == [("orderwright",)]


def test_doctor_warns_if_a_second_options_parameter_has_replaced_the_schema(database):
    query = urlencode(conninfo_to_dict(database), quote_via=quote)
    url = f"postgresql:///?{query}&options=-csearch_path%3Dorderwright&options=-corderwright.dedicated_session%3Don"
    with Runtime(load({"database_url": url}, environment={})[0]) as runtime:
        states = {finding.check: finding.state for finding in health_checks(runtime).migrations()}
        with pytest.raises(Misconfigured, match="single options parameter"):
            runtime.storage.migrations().up()
    assert (states["search path"], states["migrations"]) == ("warn", "ok")


def test_lists_and_quoted_names_are_accepted(empty_database):
    execute(empty_database, 'CREATE SCHEMA "My Shop"')
    for path in ("missing,public", r'"$user",\ public', r'"My\ Shop"', "PUBLIC"):
        assert migrate.search_path_mismatch(make_conninfo(empty_database, options=f"-csearch_path={path}")) is None
