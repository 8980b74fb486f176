"""Every secret setting is either reread from its file by the component that uses it, or declared to need a restart."""

import ssl
from base64 import b64decode
from contextlib import ExitStack, closing, suppress
from typing import get_args
from unittest.mock import Mock
from urllib.parse import quote

import psycopg
import pytest
from psycopg.conninfo import make_conninfo
from pydantic import BaseModel, SecretStr

from orderwright import Client
from orderwright.application.back_office.customer_page.links import CustomerLinks
from orderwright.application.pipeline.settings.loader import load
from orderwright.application.pipeline.settings.secret_kinds import NEEDS_RESTART
from orderwright.application.pipeline.settings.startup_settings import Settings
from orderwright.domain.errors import OrderwrightError
from orderwright.entrypoints.bootstrap import Runtime
from orderwright.infrastructure.gateways import providers
from orderwright.infrastructure.gateways.adapter_selection import Services
from orderwright.infrastructure.gateways.mail.notifier import smtp_notifier
from orderwright.infrastructure.gateways.provider import AdapterContext
from orderwright.infrastructure.postgres.database import connect, conninfo
from orderwright.infrastructure.shops.platform import ShopContext
from orderwright.infrastructure.shops.platforms import PLATFORMS
from orderwright.infrastructure.shops.woocommerce.client import Client as WooCommerceClient
from tests.kit.paths import ROOT
from tests.kit.servers import smtp
from tests.kit.servers.scripted_server import http_response, scripted_server
from tests.kit.waiting import await_that

TESTED_ELSEWHERE = {
    "broker_url": "integration/infrastructure/messaging/test_rotated_url.py",
    "etcd_password": "integration/infrastructure/etcd/test_client.py",
    "shops.secret": "unit/infrastructure/shops/test_woocommerce.py",
    "shops.token": "unit/infrastructure/shops/test_shopify.py",
}


def settings_with(**values):
    return load(values, environment={})[0]


def services(stack, **values):
    return Services(AdapterContext(settings_with(**values), stack))


def stripe(url, file, stack):
    gateway = services(stack, payment_service="stripe", stripe_url=url, stripe_secret_key_file=file).payments()
    return lambda: gateway.listing.get("pi_1")


def easypost(url, file, stack):
    factory = services(stack, carrier_service="easypost", easypost_url=url, easypost_api_key_file=file)
    return factory.carrier(ships_parcels=False).client.check


def service(url, file, stack):
    gateway = services(stack, payment_service=url, service_token_file=file).payments()
    return lambda: gateway._pool.get("/")


def warehouse(url, file, stack):
    adapter = services(stack, warehouses=[{"id": "A", "service": url, "service_token_file": file}]).own_warehouse("A")
    return lambda: adapter._pool.get("/")


def custom_provider(url, file, stack):
    stack.enter_context(pytest.MonkeyPatch.context()).syspath_prepend(ROOT / "examples/examplepay")
    options = {"examplepay": {"url": url, "api_key_file": file}}
    gateway = services(stack, payment_service="examplepay:PROVIDER", providers=options).payments()
    return lambda: gateway.read_payment("A-1", "pay_1")


def shop(url, file, stack):
    settings = settings_with(shops={"main": {"platform": "woocommerce", "url": url, "key_file": file, "secret": "s"}})
    client = WooCommerceClient(ShopContext("main", settings.shops["main"], stack))
    return lambda: client.get("/orders/1")


def api(url, file, stack):
    stack.enter_context(pytest.MonkeyPatch.context()).setenv("ORDERWRIGHT_API_TOKEN_FILE", str(file))
    return stack.enter_context(Client.connect(url)).list_orders


# For each setting: its user, the prefix of a valid value, and the contents that must not replace one.
SENT = {
    "stripe_secret_key": (stripe, "sk_test_", ["sk_live_key", "sk_te", "sk_test_", "pk_test_key", "sk_test_ä"]),
    "easypost_api_key": (easypost, "EZTK", ["EZAKkey", "unprefixed", "EZT"]),
    "service_token": (service, "", ["ä"]),
    "warehouses.service_token": (warehouse, "", ["ä"]),
    "providers": (custom_provider, "live_", ["test_key", "liv"]),
    "shops.key": (shop, "ck_", []),
    "api_token": (api, "", ["ä"]),
}
DATABASES = {
    "database_url": lambda storage: storage.store().head(),
    "direct_url": lambda storage: connect(storage.direct_dsn(), application="test").close(),
    "keys_url": lambda storage: storage.person_keys().read(["nobody"]),
    "outbox_url": lambda storage: storage.outbox().backlog(),
    "replica_url": lambda storage: storage.read_models().lag(),
}
WEBHOOKS = ("stripe_webhook_secret", "easypost_webhook_secret")
OTHERS = ("mail_password", "customer_link_keys", "shops.webhook_secret")


def secret_settings(annotation, path=()):
    if annotation is SecretStr:
        yield ".".join(path)
    elif isinstance(annotation, type) and issubclass(annotation, BaseModel):
        for name, field in annotation.model_fields.items():
            yield from secret_settings(field.annotation, (*path, name))
    for argument in get_args(annotation):
        yield from secret_settings(argument, path)


@pytest.fixture
def file(tmp_path):
    return tmp_path / "secret"


def test_every_secret_setting_has_a_rotation_test_or_needs_a_restart():
    """Pass a new secret to `reload_secret` at each use and test that here, or add it to `NEEDS_RESTART`."""
    declared = [*SENT, *DATABASES, *WEBHOOKS, *OTHERS, *TESTED_ELSEWHERE, *NEEDS_RESTART]
    assert sorted(secret_settings(Settings)) == sorted(declared)
    assert all("FileText.read" in (ROOT / "tests" / path).read_text() for path in TESTED_ELSEWHERE.values())


@pytest.mark.parametrize("setting", SENT)
def test_each_request_has_the_last_usable_content_of_the_file(setting, file):
    build, prefix, unusable = SENT[setting]
    requests = []

    def record(peer):
        head = peer.read_request().decode()
        requests.append(b64decode(head.split("Basic ")[1].split()[0]).decode() if "Basic " in head else head)
        peer.send(http_response(b"{}", status="401 Unauthorized", more="connection: close\r\n"))

    def request_after(content):
        file.write_text(content, encoding="utf-8")
        requests.clear()
        with suppress(OrderwrightError):
            call()
        return requests[-1]

    file.write_text(f"{prefix}first")
    with scripted_server(record) as server, ExitStack() as stack:
        call = build(server.url, file, stack)
        assert f"{prefix}first" in request_after("")
        for content in (f"{prefix}second\n", "", *unusable):
            assert f"{prefix}second" in request_after(content), content


@pytest.mark.parametrize("setting", DATABASES)
def test_a_new_database_connection_uses_the_current_url(setting, file, database, monkeypatch):
    file.write_text(database)
    values = {f"{setting}_file": file} | ({} if setting == "database_url" else {"database_url": database})
    with Runtime(settings_with(**values)) as runtime, psycopg.connect(database, autocommit=True) as admin:

        def use():
            with suppress(OrderwrightError):  # a terminated connection, no outbox table, or no replication
                DATABASES[setting](runtime.storage)
            return any("rotated" in call.args[0] for call in connections.call_args_list)

        connections = Mock(wraps=psycopg.generators.connect)
        monkeypatch.setattr(psycopg.generators, "connect", connections)
        use()
        file.write_text(make_conninfo(database, application_name="rotated"))
        admin.execute(
            "SELECT pg_terminate_backend(pid) FROM pg_stat_activity "
            "WHERE datname = current_database() AND pid <> pg_backend_pid()"
        )
        await_that(use)


@pytest.mark.parametrize("truncated", ["postgres", "postgresql://", "postgresql://user:pass", "host='"])
def test_a_truncated_database_url_is_ignored(truncated, file):
    file.write_text("postgresql://user:password@db.example/shop")
    dsn = settings_with(database_url_file=file).database_url.get_secret_value()
    before = conninfo(dsn)
    file.write_text(truncated)
    assert conninfo(dsn) == before


@pytest.mark.parametrize("setting", WEBHOOKS)
def test_webhooks_are_verified_with_the_current_secret(setting, file):
    file.write_text("whsec_first")
    settings = settings_with(payment_service="stripe", carrier_service="easypost", **{f"{setting}_file": file})
    [source] = providers.webhook_parsers(settings).values()
    file.write_text("whsec_second")
    assert source.secrets() == ["whsec_second"]


@pytest.mark.parametrize("platform", PLATFORMS)
def test_a_shops_webhooks_are_verified_with_the_current_secret(platform, file):
    file.write_text("first")
    entry = {"platform": platform, "url": "https://shop.example", "webhook_secret_file": file}
    settings = settings_with(shops={"main": entry})
    file.write_text("second")
    assert PLATFORMS[platform].webhook_secrets(settings.shops["main"]) == ["second"]


def test_the_next_smtp_login_uses_the_current_password(file, certificates):
    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    context.load_cert_chain(*certificates.server())
    file.write_text("revoked")
    with smtp.smtp_server(tls=context, login=True) as server:
        url = f"smtps://{quote(smtp.USER)}@127.0.0.1:{server.port}"
        settings = settings_with(mail_service=url, mail_from=smtp.USER, mail_password_file=file)
        with closing(smtp_notifier(settings, tls=ssl.create_default_context(cafile=certificates.ca))) as mail:
            assert "535" in mail.check()
            file.write_text(smtp.PASSWORD, encoding="utf-8")
            assert mail.check() is None


def test_links_follow_the_key_file_but_are_never_signed_with_a_truncated_key(file):
    old, new = "o" * 64, "n" * 64
    file.write_text(old)
    links = CustomerLinks.from_settings(
        settings_with(customer_url="https://shop.example", customer_link_keys_file=file)
    )
    tokens = []
    for content in (old, new[:40], f"{new} {old}"):
        file.write_text(content)
        tokens.append(links.url("A-1", "owner").rpartition("/")[2])
    assert [links.order_id(token) for token in tokens] == ["A-1", "A-1", "A-1"]
    file.write_text(new)
    assert [links.order_id(token) for token in tokens] == [None, None, "A-1"]
