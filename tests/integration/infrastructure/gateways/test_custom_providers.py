"""A custom provider can do what a built-in one can. The orders run on PostgreSQL, with encrypted tokens."""

import hmac
import json
import shlex
from contextlib import ExitStack, closing
from datetime import UTC, datetime, timedelta
from importlib import import_module
from importlib.resources import files

import pytest
from msgspec.structs import replace
from typer.testing import CliRunner
from werkzeug.test import Client as WebClient

from orderwright import Client, adapters
from orderwright import commands as c
from orderwright.application.back_office.doctor import installation
from orderwright.application.pipeline.settings.loader import load
from orderwright.entrypoints.bootstrap import Runtime
from orderwright.entrypoints.bootstrap.external_services import Gateway
from orderwright.entrypoints.cli.registry import app
from orderwright.entrypoints.testing.fixtures import orderwright_pipeline, orderwright_template  # noqa: F401
from orderwright.entrypoints.web.incoming_webhooks import create_webhooks
from orderwright.infrastructure.gateways import providers
from tests.kit.orders import order_document
from tests.kit.postgres.projections import execute
from tests.kit.servers import examplepay

TOTAL = 60_000
OFFLINE = {"carrier_service": "manual", "warehouse_service": "manual", "mail_service": "none", "risk_service": "none"}
custom = None
"""The provider or factory that `CUSTOM` names."""
CUSTOM = f"{__name__}:custom"


@pytest.fixture(scope="session")
def orderwright_server(postgres_server):
    return postgres_server.dsn


@pytest.fixture
def server(monkeypatch):
    monkeypatch.setattr("orderwright.application.support.diagnostics.logs.configure", lambda **_: None)
    with examplepay.sandbox() as server:
        yield server


@pytest.fixture
def example(server):
    return import_module("examplepay")


@pytest.fixture
def adapter(server, example):
    with closing(example.Gateway(adapters.Options("examplepay", {"url": server.url, "api_key": "test_key"}))) as built:
        yield built


@pytest.fixture
def declare(monkeypatch, server):
    """Select a provider or a factory, and return the settings."""

    def select(target):
        monkeypatch.setitem(globals(), "custom", target)
        return examplepay.settings_for(server) | {"payment_service": CUSTOM}

    return select


@pytest.fixture
def is_declared():
    return True


@pytest.fixture
def orderwright_settings(declare, example, adapter, is_declared):
    return declare(example.PROVIDER if is_declared else lambda: adapter)


@pytest.fixture
def pipeline(orderwright_pipeline):  # noqa: F811
    orderwright_pipeline.receive_stock("CUP", 10)
    return orderwright_pipeline


def order(order_id, token, **fields):
    return order_document(order_id, {"sku": "CUP", "quantity": 1, "amount": TOTAL}, shipping=0, token=token) | fields


def in_a_week():
    return (datetime.now(UTC) + timedelta(days=7)).isoformat()


def kept(payment):
    return payment["capturable"] + payment["captured"] - sum(refund["amount"] for refund in payment["refunds"])


def listed(pipeline):
    return [order_id for (order_id,) in execute(pipeline.database_url, "SELECT order_id FROM attention_items_v1")]


def cli(line, settings=()):
    variables = {
        f"ORDERWRIGHT_{name.upper()}": value if isinstance(value, str) else json.dumps(value)
        for name, value in dict(settings).items()
    }
    return CliRunner().invoke(app, shlex.split(line), env=variables, catch_exceptions=False)


def gateway(values, stack=None):
    return Gateway(load(OFFLINE | values, environment={})[0], stack or ExitStack())


@pytest.mark.parametrize("is_declared", [True, False])
def test_orders_that_end_before_their_authorization_get_their_money_back(pipeline, server, monkeypatch):
    payments = {}

    def submit(name, **fields):
        for captured in (True, False):
            payment = payments[f"{name}-{captured}"] = server.account.checkout(TOTAL, captured=captured)
            pipeline.client.submit(order(f"{name}-{captured}", payment["id"], **fields))

    submit("preorder", not_before=in_a_week())
    pipeline.run_until_idle()
    pipeline.configure_services(review_share=1)
    submit("held")
    pipeline.run_until_idle()
    submit("new")
    with monkeypatch.context() as patch:
        patch.delitem(globals(), "custom")  # this client cannot import the provider
        with Client.connect() as client:
            for order_id in payments:
                client.execute(c.CancelOrder(order_id))
    pipeline.configure_services(review_share=0, reject_share=1)
    submit("rejected")
    pipeline.run_until_idle()
    assert {name: kept(payment) for name, payment in payments.items()} == dict.fromkeys(payments, 0)
    assert {pipeline.client.get_order(name).outcome for name in payments} == {"cancelled"}
    assert execute(pipeline.database_url, "SELECT step FROM step_runs") == []


@pytest.mark.parametrize("is_declared", [True, False])
def test_a_second_order_neither_uses_nor_refunds_the_payment_of_the_first(pipeline, server):
    payment = server.account.checkout(TOTAL)
    pipeline.client.submit(order("first", payment["id"]))
    pipeline.run_until_idle()
    payment["order"] = ""  # the provider gives no protection
    pipeline.client.submit(order("cancelled", payment["id"]))
    pipeline.client.execute(c.CancelOrder("cancelled"))
    pipeline.run_until_idle()
    pipeline.client.submit(order("declined", payment["id"]))
    pipeline.run_until_idle()
    outcomes = [pipeline.client.get_order(name).outcome for name in ("first", "cancelled", "declined")]
    assert outcomes == ["delivered", "cancelled", None]
    assert kept(payment) == TOTAL


@pytest.mark.parametrize("is_declared", [False])
@pytest.mark.parametrize("has_checkout", [True, False])
@pytest.mark.usefixtures("is_declared")
def test_staff_check_an_unreadable_token_unless_the_shop_charges_saved_cards(request, adapter, server, has_checkout):
    authorize, read = adapter.authorize, adapter.read_payment
    errors = {"key": KeyError, "value": ValueError, "poison": adapters.Poison, "sdk": OSError}

    def read_reference(order_id, reference):
        if order_id in errors:
            raise errors[order_id](reference)
        return read(order_id, reference)

    def is_listed(order_id):
        pipeline.client.submit(order(order_id, "tok_unknown"))
        pipeline.client.execute(c.CancelOrder(order_id))
        pipeline.run_until_idle()
        assert pipeline.client.get_order(order_id).outcome == "cancelled"
        return order_id in listed(pipeline)

    adapter.read_payment = read_reference
    adapter.authorize = lambda call: replace(authorize(call), one_use=has_checkout)
    pipeline = request.getfixturevalue("pipeline")
    assert is_listed("first")  # no order shows yet how the customers pay
    pipeline.client.submit(order("shipped", server.account.checkout(TOTAL, captured=False)["id"]))
    pipeline.run_until_idle()
    assert {is_listed(name) for name in ("none", *errors)} == {has_checkout}


@pytest.mark.parametrize("is_declared", [False])
def test_a_sync_refunds_an_order_that_closed_without_knowing_its_payment(pipeline, server):
    payment = server.account.payments.pop(server.account.checkout(TOTAL)["id"])
    pipeline.client.submit(order("o1", payment["id"]))
    pipeline.client.execute(c.CancelOrder("o1"))
    pipeline.run_until_idle()
    server.account.payments[payment["id"]] = payment
    assert listed(pipeline) == ["o1"]
    assert cli("payments sync o1").exit_code == 0
    pipeline.run_until_idle()
    assert listed(pipeline) == []
    assert kept(payment) == 0


@pytest.mark.parametrize("is_declared", [False])
def test_the_migration_protects_and_keeps_checking_the_payment_of_a_stored_order(request, orderwright_settings, server):
    orderwright_settings["warehouse_service"] = "manual"
    pipeline = request.getfixturevalue("pipeline")
    payment = server.account.checkout(TOTAL)
    pipeline.client.submit(order("stored", payment["id"]))
    pipeline.run_until_idle()
    url = pipeline.database_url
    [job] = execute(url, "DELETE FROM step_runs WHERE step = 'sync' RETURNING order_id, part, ordinal")
    execute(url, "DELETE FROM payment_bindings")
    execute(url, files("orderwright.migrations").joinpath("0092_stored_payments.sql").read_text())
    assert execute(url, "SELECT order_id, part, ordinal FROM step_runs WHERE step = 'sync'") == [job]
    assert execute(url, "SELECT payment, order_id FROM payment_bindings") == [(payment["id"], "stored")]


def test_waiting_orders_show_their_payments_and_ship_later(pipeline, server):
    paid, authorized = (server.account.checkout(TOTAL, captured=captured) for captured in (True, False))
    pipeline.client.submit(order("paid", paid["id"], not_before=in_a_week()))
    pipeline.client.submit(order("authorized", authorized["id"], not_before=in_a_week()))
    pipeline.run_until_idle()
    assert pipeline.client.execute(c.CancelOrder("paid"), dry_run=True).effect.refunded.amount == TOTAL
    assert execute(pipeline.database_url, "SELECT available FROM stock_levels_v1") == [(9,)]
    pipeline.advance_time(timedelta(days=8))
    pipeline.run_until_idle()
    assert {pipeline.client.get_order(name).outcome for name in ("paid", "authorized")} == {"delivered"}
    assert kept(paid) == kept(authorized) == authorized["captured"] == TOTAL


def test_reconcile_finds_a_refund_at_the_provider_until_its_webhook_arrives(pipeline, server):
    payment = server.account.checkout(TOTAL)
    pipeline.client.submit(order("o1", payment["id"]))
    pipeline.run_until_idle()
    server.account.refund(payment, 500, by_api=False)
    assert "another amount" in cli("reconcile").output
    assert "another amount" in cli("reconcile --since 1h").output

    with Runtime(load()[0]) as runtime:
        application, processor = create_webhooks(runtime)

        def post(body, secret=examplepay.WEBHOOK_SECRET):
            headers = {"Examplepay-Signature": hmac.new(secret.encode(), body.encode(), "sha256").hexdigest()}
            return WebClient(application).post("/examplepay", data=body, headers=headers).status_code

        event = json.dumps({"id": "evt_1", "payment": payment["id"]})
        assert post(event, "another secret") == 400
        assert post("not JSON") == 400
        assert post(json.dumps({"id": "\0", "payment": "pay_1"})) == 400
        assert post(event) == post(event) == 200
        assert processor.process_batch() == 1
    pipeline.run_until_idle()
    result = cli("reconcile")
    assert result.exit_code == 0
    assert "1 payments at the provider compared" in result.output


def test_a_webhook_can_name_a_request_by_its_key(declare, example):
    def parse(_headers, body):
        return adapters.Webhook(key=body.decode())

    settings, _ = load(declare(replace(example.PROVIDER, webhooks=lambda _options: parse)), environment={})
    parser = providers.webhook_parsers(settings)["examplepay"]
    assert parser({}, b"o1+1:label:1").order_id == "o1"
    assert parser({}, b"of another application") is None


def test_an_invalid_token_is_rejected_at_submission(pipeline, tmp_path):
    file = tmp_path / "order.json"
    file.write_text(json.dumps(order("o1", "tok_visa")))
    for flags in ("", "--dry-run"):
        assert "must be the ID of an Examplepay payment" in cli(f"submit {file} {flags}").output


def test_a_process_without_the_package_accepts_orders():
    without = gateway({"payment_service": "not_installed:PROVIDER"})
    without.validate_payment(adapters.Money(amount=1, currency="EUR"), "anything")
    assert without.payment_provider() is None


def test_a_process_accepts_orders_if_the_adapter_module_exits_on_import(tmp_path, monkeypatch):
    (tmp_path / "needs_key.py").write_text("raise SystemExit('only the workers have the API key')")
    monkeypatch.syspath_prepend(tmp_path)
    assert gateway({"payment_service": "needs_key:gateway"}).payment_provider() is None


def test_the_fixture_refuses_a_live_adapter(request, orderwright_settings, server):
    orderwright_settings.update(examplepay.settings_for(server, "live_key"))
    with pytest.raises(adapters.Misconfigured, match="only if its `mode"):
        request.getfixturevalue("orderwright_pipeline")


def test_options_come_from_the_file_from_secret_files_and_from_variables(declare, tmp_path):
    secret = tmp_path / "secret"
    secret.write_text("first-secret\n")
    config = tmp_path / "orderwright.toml"
    config.write_text(f'[providers.toy]\nretries = 3\nregion = "eu"\napi_key_file = "{secret}"\n')
    declare(adapters.Provider(name="toy", service="payment", build=lambda options: options, checkout_prefixes=()))
    environment = {"ORDERWRIGHT_PROVIDER_TOY_REGION": "us"}
    settings, _ = load({"payment_service": CUSTOM}, environment=environment, file=config)
    options = Gateway(settings, ExitStack()).single_service("payment").payments
    assert [options.get(name) for name in ("retries", "region", "api_key")] == ["3", "us", "first-secret"]
    assert "first-secret" not in settings.model_dump_json()
    secret.write_text("rotated\n")
    assert options.require("api_key") == "rotated"
    with pytest.raises(adapters.Misconfigured, match="ORDERWRIGHT_PROVIDER_TOY_URL"):
        options.require("url")


def test_init_writes_settings_with_which_the_provider_works(server, tmp_path):
    config = tmp_path / "orderwright.toml"
    options = {"provider_examplepay_url": server.url, "provider_examplepay_api_key": "test_key"}
    assert cli(f"init --payment-service examplepay:PROVIDER --config {config}", OFFLINE | options).exit_code == 0
    assert "test_key" not in config.read_text()
    health = Gateway(load(environment={}, file=config)[0], ExitStack()).service_checks()["payment"]()
    assert health.remark == "test mode"


def test_the_adapter_of_a_factory_is_closed_with_the_worker_and_not_by_a_health_check(declare, adapter):
    closed = []
    adapter.close = lambda: closed.append(True)
    with ExitStack() as stack:
        services = gateway(declare(lambda: adapter), stack)
        services.router(None, None)
        assert not any(check().error for check in services.service_checks().values())
        assert closed == []
    assert closed == [True]


@pytest.mark.parametrize(
    ("changes", "settings", "message"),
    [
        ({}, {"sync_payments": False}, "set `sync_payments = true`"),
        ({}, {"providers": {}}, r"set `url` or `url_file` in \[providers.examplepay\]"),
        ({"build": lambda _options: object()}, {}, "needs `read_payment`"),
        ({"service": "carrier"}, {}, "declares the service `carrier`"),
        ({"name": "stripe"}, {}, "is reserved"),
        ({"name": "a/b"}, {}, "lowercase letters and digits"),
        ({"checkout_prefixes": "pay_"}, {}, "must be a tuple"),
        ({"checkout_prefixes": None}, {}, "must state `checkout_prefixes`"),
    ],
)
def test_workers_and_doctor_refuse_an_unusable_declaration(declare, example, changes, settings, message):
    services = gateway(declare(replace(example.PROVIDER, **changes)) | settings)
    with pytest.raises(adapters.Misconfigured, match=message) as raised:
        services.router(None, None)
    assert services.service_checks()["payment"]().error == str(raised.value)


def test_doctor_warns_if_an_adapter_can_read_payments_but_never_does(declare, adapter):
    checks = gateway(declare(lambda: adapter) | {"sync_payments": False}).service_checks()
    findings = installation.services(check() for check in checks.values())
    assert [finding.check for finding in findings if finding.state == "warn"] == ["checkout payments"]


def check(settings, flags=""):
    return json.loads(cli(f"services check payment --json {flags}", settings).stdout)


def with_state(state, results):
    return [result["promise"] for result in results if result["state"] == state]


def test_the_token_of_one_checkout_payment_fails_only_one_check_with_advice(server):
    token = server.account.checkout(1000, captured=False)["id"]
    results = check(examplepay.settings_for(server), f"--token {token}")
    assert with_state("fail", results) == ["A payment can be authorized"]
    assert "--token-command" in results[0]["expected"]


def test_a_command_supplies_the_tokens_of_a_checkout_that_always_captures(declare, adapter, server, tmp_path):
    for amount in (1000, 1234):
        (tmp_path / str(amount)).mkdir()
        for _ in range(20):
            (tmp_path / str(amount) / server.account.checkout(amount)["id"]).touch()
    script = tmp_path / "pay.sh"
    script.write_text(f'[ "$3" = captured ] || exit 0\ncd {tmp_path}/$1\nset -- *\nrm "$1"\necho "$1"\n')
    results = check(declare(lambda: adapter), f"--token-command 'sh {script}'")
    assert with_state("fail", results) == []
    assert "Refunds are idempotent" in with_state("ok", results)
    assert "Captures are idempotent" in with_state("skip", results)


def test_the_checks_find_a_provider_that_accepts_one_payment_for_two_orders(server):
    server.account.assign = lambda payment, **_: payment
    results = check(examplepay.settings_for(server))
    assert with_state("fail", results) == ["A checkout payment pays for only one order"]
