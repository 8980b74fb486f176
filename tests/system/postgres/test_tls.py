"""PostgreSQL connection security: certificate verification, password rotation and the missing-TLS warning."""

import os
from collections.abc import Iterator
from pathlib import Path

import psycopg
import pytest
from psycopg.conninfo import make_conninfo

from orderwright.application.support.files.secret_files import FileText
from orderwright.domain.errors import StoreUnavailable
from orderwright.infrastructure.embedded.binaries import Binaries, inspect
from orderwright.infrastructure.embedded.os_account import choose_account
from orderwright.infrastructure.postgres.database import Database, connect
from tests.kit.faults.postgres import Cluster
from tests.kit.servers.certificates import Certificates

DEBIAN = Path("/usr/lib/postgresql")
REQUIRE = "ORDERWRIGHT_TEST_REQUIRE_POSTGRES"


def server_with_tls() -> Binaries:
    """Find a system PostgreSQL, because the embedded build has no TLS support."""
    candidates = [inspect(directory) for directory in sorted(DEBIAN.glob("*/bin"), reverse=True)]
    binaries = next(filter(None, candidates), None)
    if binaries is None and os.environ.get(REQUIRE) == "1":
        pytest.fail(f"PostgreSQL of the system is not installed, but {REQUIRE}=1", pytrace=False)
    if binaries is None:
        pytest.skip("needs a PostgreSQL with TLS (Debian: apt install postgresql)")
    return binaries


@pytest.fixture(scope="module")
def certificates(tmp_path_factory: pytest.TempPathFactory) -> Certificates:
    return Certificates(tmp_path_factory.mktemp("certificates"))


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory, certificates: Certificates) -> Iterator[Cluster]:
    """Start a server that accepts both TLS and plain connections."""
    binaries = server_with_tls()
    certificate, key = certificates.server("postgres")
    directory = tmp_path_factory.mktemp("tls") / "server"
    choose_account(directory / "data").chown(key)
    settings = {"ssl": "on", "ssl_cert_file": str(certificate), "ssl_key_file": str(key)}
    cluster = Cluster(directory, settings, binaries=binaries)
    yield cluster
    cluster.close()


def verified(dsn: str, ca: Path, **options: str) -> str:
    return make_conninfo(dsn, sslmode="verify-full", sslrootcert=str(ca), **options)


def test_certificate_from_a_trusted_ca_is_accepted(cluster: Cluster, certificates: Certificates) -> None:
    with connect(verified(cluster.dsn, certificates.ca), application="test") as connection:
        assert connection.pgconn.ssl_in_use


def test_certificate_from_another_ca_is_rejected(cluster: Cluster, certificates: Certificates) -> None:
    with pytest.raises(StoreUnavailable):
        connect(verified(cluster.dsn, certificates.untrusted_ca().ca), application="test")


def test_hostname_mismatch_is_rejected(cluster: Cluster, certificates: Certificates) -> None:
    dsn = verified(cluster.dsn, certificates.ca, host="elsewhere.example", hostaddr="127.0.0.1")
    with pytest.raises(StoreUnavailable):
        connect(dsn, application="test")


def test_a_changed_password_file_is_used_from_the_next_connection_on(cluster: Cluster, tmp_path: Path) -> None:
    secret = tmp_path / "database"
    secret.write_text(cluster.dsn.replace("user=postgres", "user=rotating") + " password=first")
    with cluster.connect() as connection:
        connection.execute("CREATE ROLE rotating LOGIN PASSWORD 'first'")
    database = Database(FileText.read(secret))
    assert _user(database) == "rotating"
    with cluster.connect() as connection:
        connection.execute("ALTER ROLE rotating PASSWORD 'second'")
        connection.execute("SELECT pg_terminate_backend(pid, 5000) FROM pg_stat_activity WHERE usename = 'rotating'")
    secret.write_text(secret.read_text().replace("password=first", "password=second"))
    assert _user(database) == "rotating"
    database.close()


def _user(database: Database) -> str:
    with database.connection() as connection:
        row = connection.execute("SELECT session_user::text").fetchone()
    assert row is not None
    return str(row[0])


def test_server_supports_tls(cluster: Cluster) -> None:
    with psycopg.connect(make_conninfo(cluster.dsn, sslmode="require")) as connection:
        assert connection.pgconn.ssl_in_use
