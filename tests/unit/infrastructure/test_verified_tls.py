"""A server on a public address needs verified TLS. The tests replace DNS, and open no connection."""

import socket

import psycopg
import pytest

from orderwright import OrderProducer
from orderwright.application.back_office.doctor import examine
from orderwright.application.pipeline.settings.loader import load
from orderwright.domain.errors import Misconfigured
from orderwright.entrypoints.bootstrap import Runtime
from orderwright.entrypoints.bootstrap.doctor import doctor_checks
from orderwright.infrastructure import verified_tls
from tests.kit.docs.page import Page

ADDRESSES = {
    "public.invalid": "1.2.3.4",
    "postgres": "172.18.0.2",  # Compose
    "db.shop.svc": "10.96.0.7",  # Kubernetes
    "db.flycast": "fdaa::3",  # Fly.io
    "db.vpn": "100.64.0.7",
}
CLUSTER_NAMES = ("etcd", "db.data.svc", "DB.data.svc.cluster.local", "db.data.svc.cluster.local.")
ADDRESSES |= dict.fromkeys(CLUSTER_NAMES, "34.118.224.7")  # GKE
PUBLIC_NAMES = ("2606:4700::1", "16909060", "db.svc.public.invalid", "db.cluster.local.invalid")
ADDRESSES |= dict.fromkeys(PUBLIC_NAMES, "1.2.3.4")
PUBLIC_DATABASE = "postgresql://shop:hunter2@public.invalid/shop"


@pytest.fixture(autouse=True)
def _without_network(monkeypatch, tmp_path):
    def resolve(host, *_arguments, **_options):
        if host not in ADDRESSES:
            raise socket.gaierror
        return [(0, 0, 0, "", (ADDRESSES[host], 0))]

    def connect(*_arguments, **_options):
        pytest.fail("the process tried to connect")

    monkeypatch.setattr(socket, "getaddrinfo", resolve)
    monkeypatch.setattr(socket.socket, "connect", connect)
    monkeypatch.setattr(psycopg.Connection, "connect", connect)
    monkeypatch.chdir(tmp_path)
    verified_tls._is_public.cache_clear()


def check(**values):
    verified_tls.require_verified_tls(load(values, environment={})[0], *verified_tls.URL_SETTINGS)


@pytest.mark.parametrize(
    ("setting", "url", "remedy"),
    [
        ("database_url", PUBLIC_DATABASE, "verify-full"),
        ("direct_url", f"{PUBLIC_DATABASE}?sslmode=require", "verify-full"),
        ("keys_url", "host=localhost hostaddr=public.invalid", "verify-full"),
        ("replica_url", "host=postgres,public.invalid", "verify-full"),
        ("outbox_url", "postgresql+asyncpg://public.invalid/shop", "verify-full"),
        ("broker_url", "pgmq://public.invalid/shop", "verify-full"),
        ("broker_url", "amqp://postgres//;amqp://shop:hunter2@public.invalid//", "amqps://"),
        ("coordination_url", "etcd://127.0.0.1:2379,public.invalid:2379", "etcds://"),
    ],
)
def test_a_public_host_is_refused_unless_it_is_declared_private(setting, url, remedy):
    with pytest.raises(Misconfigured, match=f"`{setting}` .*{remedy}") as refusal:
        check(**{setting: url})
    assert "hunter2" not in str(refusal.value)
    check(**{setting: url}, private_hosts="PUBLIC.invalid")


@pytest.mark.parametrize(
    "values",
    [
        *({"database_url": f"host={host}"} for host in ("postgres", "db.shop.svc", "db.flycast", "db.vpn", "/run")),
        *({"database_url": f"host={host}"} for host in CLUSTER_NAMES),
        {"coordination_url": "etcd://etcd:2379"},
        {"database_url": "host=unresolved.invalid"},
        {"database_url": f"{PUBLIC_DATABASE}?sslmode=verify-full"},
        {"database_url": f"{PUBLIC_DATABASE}?sslrootcert=system"},
        {"broker_url": "amqps://public.invalid//", "coordination_url": "etcds://public.invalid:2379"},
    ],
)
def test_a_private_host_or_verified_tls_is_accepted(values):
    check(**values)


@pytest.mark.parametrize("host", PUBLIC_NAMES)
def test_a_public_host_that_resembles_an_internal_name_is_refused(host):
    with pytest.raises(Misconfigured):
        check(database_url=f"host={host}")


def test_the_variables_of_the_hosting_guide_verify_a_url_that_the_platform_manages(monkeypatch):
    page = Page("docs/operations/hosting-platform.md")
    for prefix in ("PGSSLMODE=", "PGSSLROOTCERT="):
        monkeypatch.setenv(*page.span(prefix).split("="))
    check(database_url=PUBLIC_DATABASE)


@pytest.mark.parametrize(
    ("query", "variable", "cause", "remedy"),
    [
        ("?sslmode=require", "verify-full", "sslmode is require, from the URL", "in the URL"),
        ("", "require", "sslmode is require, from PGSSLMODE", "set PGSSLMODE=verify-full"),
        ("", "", "sslmode is prefer, the default", "set PGSSLMODE=verify-full"),
    ],
)
def test_the_refusal_names_the_effective_sslmode_and_its_source(monkeypatch, query, variable, cause, remedy):
    monkeypatch.setenv("PGSSLMODE", variable)
    with pytest.raises(Misconfigured, match=f"{cause}.*{remedy}") as refusal:
        check(database_url=PUBLIC_DATABASE + query)
    assert ("set PGSSLMODE" in str(refusal.value)) == (not query)


def test_a_producer_is_refused_only_for_the_server_that_it_uses(monkeypatch):
    monkeypatch.setenv("DATABASE_URL", PUBLIC_DATABASE)
    for url in (None, "amqp://public.invalid//"):
        with pytest.raises(Misconfigured, match="private_hosts"):
            OrderProducer.connect(url)
    OrderProducer.connect("amqp://127.0.0.1:1//").close()


def test_doctor_finds_any_such_url_before_it_reads_the_database():
    settings, _ = load({"database_url": "host=127.0.0.1", "outbox_url": PUBLIC_DATABASE}, environment={})
    with Runtime(settings) as runtime:
        findings = list(examine(doctor_checks(runtime)))
    assert [each.state for each in findings if "`outbox_url`" in each.why] == ["fail"]
