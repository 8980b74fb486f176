"""Errors and `doctor` name the connection limit of the server, database or role, and the setting that helps."""

from contextlib import ExitStack, closing

import psycopg
import pytest

from orderwright.application.back_office.doctor import installation, postgres_safety
from orderwright.application.pipeline.settings.loader import load
from orderwright.domain.errors import StoreUnavailable
from orderwright.entrypoints.bootstrap import Runtime
from orderwright.infrastructure.postgres import migrate
from orderwright.infrastructure.postgres.database import Database
from tests.kit.faults.postgres import Cluster
from tests.kit.faults.postgres_refusals import create_login


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with closing(Cluster(tmp_path_factory.mktemp("limits") / "postgres", {"max_connections": "30"})) as server:
        migrate.up(server.dsn)
        yield server


@pytest.fixture(scope="module")
def login(cluster):
    return create_login(cluster)


def limited(cluster, scope, limit):
    with cluster.connect() as connection:
        name = "shop" if scope == "role" else connection.info.dbname
    statement = f"ALTER {scope} {name} CONNECTION LIMIT"
    return cluster.changed(f"{statement} {limit}", f"{statement} -1")


def open_runtime(dsn):
    return Runtime(load({"database_url": dsn}, environment={})[0])


def connections_finding(runtime):
    findings = postgres_safety.examine(runtime.storage.diagnosis(), embedded=False)
    return next(finding for finding in findings if finding.check == "connections")


@pytest.mark.further_cases_at_night
@pytest.mark.parametrize("scope", ["server", "database", "role"])
def test_the_errors_of_a_full_database_name_the_setting(cluster, login, scope):
    full = cluster.connections_exhausted() if scope == "server" else limited(cluster, scope, 0)
    with open_runtime(login) as runtime, closing(Database(login)) as pool:
        runtime.maintenance.require_schema()
        broker = runtime.broker_admin
        with full:
            [finding] = installation.queues(broker.queue_health, "pgmq")
            assert "OperationalError" not in finding.why
            assert "database_connections" in finding.why
            assert "CONNECTION LIMIT" in finding.fix
            with pytest.raises(StoreUnavailable, match="database_connections"):
                pool.rows("SELECT 1")
            with pytest.raises(StoreUnavailable, match="database_connections"):
                migrate.up(login)


@pytest.mark.parametrize("scope", ["database", "role"])
def test_doctor_warns_about_the_nearest_limit(cluster, login, scope):
    with limited(cluster, scope, 12), open_runtime(login) as runtime, ExitStack() as others:
        assert connections_finding(runtime).state == "ok"
        for _ in range(11 - runtime.storage.diagnosis().server_load().connections):
            others.enter_context(psycopg.connect(login))
        finding = connections_finding(runtime)
    assert finding.state == "warn"
    assert f"of the {scope}'s 12 connections" in finding.why
    assert "database_connections" in finding.fix


def test_a_superuser_has_only_the_limit_of_the_server(cluster):
    with limited(cluster, "database", 1), open_runtime(cluster.dsn) as runtime:
        assert "of the server's 30 connections" in connections_finding(runtime).why
