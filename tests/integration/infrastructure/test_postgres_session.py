"""Each kind of connection overrides the database's defaults, and the application's connections keep them."""

from contextlib import closing, contextmanager
from datetime import UTC, datetime, timedelta
from urllib.parse import quote, urlencode

import psycopg
import pytest
from psycopg.conninfo import conninfo_to_dict, make_conninfo

from orderwright import outbox
from orderwright.infrastructure.messaging.pgmq_database import SingleConnectionPool
from orderwright.infrastructure.messaging.settings import BrokerSettings
from orderwright.infrastructure.postgres import migrate
from orderwright.infrastructure.postgres.database import Database, open_session, transaction
from tests.kit.orders import order_document
from tests.kit.postgres.defaults import UNUSUAL_DEFAULTS, set_defaults, set_unusual_defaults

VALUES = r"""SELECT current_setting('transaction_isolation'), '茶\n', '{NULL}'::text[], interval '26 hours',
timestamptz '2026-01-02 03:04', 1 / 3::float8"""
EXPECTED = ("read committed", "茶\\n", [None], timedelta(hours=26), datetime(2026, 1, 2, 3, 4, tzinfo=UTC), 1 / 3)


def dedicated(dsn):
    return open_session(dsn, application="test")


@contextmanager
def borrowed(dsn):
    with closing(Database(dsn)) as pool, pool.connection() as connection:
        yield connection


@contextmanager
def publisher(dsn):
    settings = BrokerSettings(url=f"pgmq:///?{urlencode(conninfo_to_dict(dsn), quote_via=quote)}", durable=True)
    with closing(SingleConnectionPool(settings, consuming=False)) as pool:
        pool.open()
        with pool.connection() as connection:
            yield connection


@pytest.fixture(params=["direct", "pooled"])
def url(request, empty_database):
    return empty_database if request.param == "direct" else request.getfixturevalue("pgbouncer").dsn_for(empty_database)


def current(connection, names=UNUSUAL_DEFAULTS):
    return {name: connection.execute("SELECT current_setting(%s)", [name]).fetchone()[0] for name in names}


@pytest.mark.parametrize("connect", [dedicated, borrowed, publisher, migrate.connect])
def test_no_default_applies_to_orderwright_and_all_apply_to_the_application(connect, url, empty_database):
    defaults = set_unusual_defaults(empty_database)
    with connect(url) as connection, psycopg.connect(url, autocommit=True, prepare_threshold=None) as application:
        assert current(application, defaults) == defaults
        assert connection.execute(VALUES).fetchone() == EXPECTED
        with transaction(connection):
            assert connection.execute(VALUES).fetchone() == EXPECTED
        assert not current(connection).items() & UNUSUAL_DEFAULTS.items()
        assert current(application, defaults) == defaults


def test_a_short_transaction_timeout_does_not_apply(url, empty_database):
    try:
        set_defaults(empty_database, {"transaction_timeout": "20s"})
    except psycopg.errors.UndefinedObject:
        pytest.skip("transaction_timeout needs PostgreSQL 17")
    with dedicated(url) as connection:
        assert current(connection, ["transaction_timeout"]) == {"transaction_timeout": "0"}


def test_a_publisher_commits_durably(url, empty_database):
    set_defaults(empty_database, {"synchronous_commit": "off"})
    with publisher(url) as connection:
        assert current(connection, ["synchronous_commit"]) == {"synchronous_commit": "on"}


def test_harmless_defaults_add_no_round_trips(url, empty_database):
    set_defaults(empty_database, {"statement_timeout": "2min", "DateStyle": "German"})
    with dedicated(url) as connection:
        assert connection.execute("SELECT transaction_timestamp() = statement_timestamp()").fetchone() == (True,)


def test_the_url_overrides_timeouts_but_not_the_isolation_level(empty_database):
    options = "--statement-timeout=7s -c default_transaction_isolation=serializable -c timezone=Asia/Tokyo"
    with dedicated(make_conninfo(empty_database, options=options)) as connection:
        assert current(connection, ["statement_timeout"]) == {"statement_timeout": "7s"}
        assert connection.execute(VALUES).fetchone() == EXPECTED


@pytest.mark.parametrize("encoding", ["LATIN1", "SQL_ASCII", "SJIS"])
def test_the_outbox_works_with_the_applications_settings_and_changes_none(empty_database, encoding):
    set_unusual_defaults(empty_database)
    with psycopg.connect(empty_database, client_encoding=encoding) as connection:
        before = current(connection)
        outbox.create_table(connection)
        outbox.submit(connection, order_document("Ü-注文"))
        assert outbox.status(connection, "Ü-注文") == outbox.OutboxStatus(state="pending")
        assert current(connection) == before
