"""One description is enough for shared code to select, limit and check a new provider."""

from contextlib import ExitStack
from datetime import timedelta
from types import SimpleNamespace

import pytest
from msgspec.structs import replace

from orderwright.application.pipeline.ports.health_queries import ServiceHealth
from orderwright.application.pipeline.ports.incoming_webhooks import WebhookEvent, WebhookSource
from orderwright.application.pipeline.settings.loader import load
from orderwright.application.pipeline.settings.runtime_settings import EffectiveSettings
from orderwright.domain.errors import Misconfigured
from orderwright.entrypoints.bootstrap.process_config import policy, worker_settings
from orderwright.infrastructure.gateways import providers
from orderwright.infrastructure.gateways.adapter_selection import build_router
from orderwright.infrastructure.gateways.health import service_checks
from orderwright.infrastructure.gateways.provider import (
    AdapterContext,
    CallLimit,
    PaymentFeatures,
    ProviderDescription,
    WebhookReader,
)
from orderwright.workers.step_worker.settings import ServiceLimit

ADAPTER = SimpleNamespace(mode=lambda: "test", read_payment=lambda *_: None)
SOURCE = WebhookSource(signature_header="Toy-Signature", secrets=list, verify=lambda *_: None, parse=lambda _: None)
TOY = ProviderDescription(
    name="toy",
    service="payment",
    build=lambda _context: ADAPTER,
    checkout_prefixes=("toy_",),
    max_concurrency=3,
    call_limit=lambda _settings: CallLimit(threads=3, timeout_s=20),
    payments=PaymentFeatures(max_calls=4, key_window_s=600, reports_state=True),
    webhooks=lambda _settings: SOURCE,
    webhook_secret_setting="service_token",
    webhook_reader=lambda _context: WebhookReader(lambda webhook: f"order-of-{webhook.about}"),
)


@pytest.fixture
def settings(monkeypatch):
    """Register and select the toy provider. A real provider also adds its name to the setting's pattern."""
    monkeypatch.setattr(providers, "PROVIDERS", (*providers.PROVIDERS, TOY))
    loaded, _ = load({"gateway_url": "http://127.0.0.1:1", "service_token": "secret"}, environment={})
    return loaded.model_copy(update={"payment_service": "toy"})


def test_router_uses_the_adapter_of_a_new_provider(settings):
    with ExitStack() as exit_stack:
        router = build_router(settings, exit_stack)
    assert router.payments is ADAPTER
    assert router.max_concurrency["payment"] == 3


def test_policy_and_worker_use_the_limits_of_a_new_provider(settings):
    rules = policy(settings)
    assert (rules.key_window, rules.paid_before, rules.sync_payments) == (timedelta(minutes=10), ("toy_",), True)
    worker = worker_settings(EffectiveSettings(settings=settings, rates={}), "worker")
    assert worker.call_limit == timedelta(seconds=25)
    assert worker.service_limits == {"payment": ServiceLimit(threads=3, timeout_s=25)}


def test_health_check_asks_a_new_provider(settings, monkeypatch):
    assert [check() for check in service_checks(settings).values()] == [
        ServiceHealth("payment", "toy", remark="test mode")
    ]
    monkeypatch.setattr(providers, "PROVIDERS", (replace(TOY, check=lambda *_: "the key is read-only"),))
    assert [check() for check in service_checks(settings).values()] == [
        ServiceHealth("payment", "toy", error="the key is read-only")
    ]


def test_webhooks_of_a_new_provider_are_received_and_read(settings):
    assert dict(providers.webhook_parsers(settings)) == {"toy": SOURCE}
    reader = providers.webhook_reader(AdapterContext(settings, ExitStack()))
    assert reader.find_order(WebhookEvent(service="toy", id="1", kind="paid", about="7")) == "order-of-7"
    with pytest.raises(Misconfigured, match="`service_token` is set, but `payment_service` is not `toy`"):
        dict(providers.webhook_parsers(settings.model_copy(update={"payment_service": ""})))


def test_custom_adapter_loads_from_the_working_directory(settings, tmp_path, monkeypatch):
    (tmp_path / "adapter_in_working_directory.py").write_text("def create():\n    return 'adapter'\n")
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr("sys.path", [])
    settings = settings.model_copy(update={"payment_service": "adapter_in_working_directory:create"})
    assert providers.load("payment", settings).build(AdapterContext(settings, ExitStack())).upper() == "ADAPTER"


@pytest.mark.parametrize(
    ("choice", "is_smtp"),
    [
        ("smtp://127.0.0.1", True),
        ("smtps://shop@mail.example", True),
        ("smtp+insecure://relay", True),
        ("smtp_relay:create", False),
        ("smtp:create", False),
    ],
)
def test_only_a_url_selects_smtp(settings, choice, is_smtp):
    assert (providers.selected("mail", settings.model_copy(update={"mail_service": choice})) is not None) == is_smtp
