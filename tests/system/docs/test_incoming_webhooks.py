"""Check the settings and the webhook commands of the guide to external services, and the list of Stripe events."""

import os
import re
import shutil
from pathlib import Path

import pytest

from orderwright.application.pipeline.settings.loader import load
from orderwright.infrastructure.gateways.missing_settings import missing_settings
from orderwright.infrastructure.gateways.stripe.client import VERSION
from orderwright.infrastructure.gateways.stripe.webhook_events import EVENT_TYPES, parse_webhook
from tests.kit.docs.page import Page, run_script
from tests.kit.servers.ports import reserve_port

PAGE = Page("docs/how-to/external-services.md")
EMAIL = Page("docs/how-to/email.md")
STRIPE = Page("docs/how-to/stripe.md")


def test_the_settings_for_going_live_are_complete(tmp_path: Path) -> None:
    text = PAGE.blocks("toml")[0] + EMAIL.blocks("toml")[1]
    for name in re.findall(r"/etc/orderwright/(\w+)", text):
        (tmp_path / name).write_text("sk_test_" + "x" * 32, encoding="utf-8")
    file = tmp_path / "orderwright.toml"
    file.write_text(text.replace("/etc/orderwright", str(tmp_path)), encoding="utf-8")
    settings, _ = load(environment={"ORDERWRIGHT_CONFIG": str(file)})
    assert (settings.payment_service, list(missing_settings(settings))) == ("stripe", [])


def test_documented_webhook_request_is_accepted(tmp_path: Path, database: str) -> None:
    if not (shutil.which("openssl") and shutil.which("curl")):
        pytest.skip("openssl or curl is not installed")
    (start, send), port = PAGE.blocks("sh"), str(reserve_port())
    start = start.strip()
    wait = "until curl -sf http://127.0.0.1:8080/healthz; do sleep 0.1; done"
    script = f"{start} &\n{wait}\n{send}\norderwright doctor --all || true".replace("8080", port)
    result = run_script(
        script,
        tmp_path,
        DATABASE_URL=database,
        ORDERWRIGHT_BROKER_URL="memory://",
        ORDERWRIGHT_SERVICE_TOKEN="shared with the warehouse",
        PYTHONWARNINGS=os.environ.get("PYTHONWARNINGS", ""),
    )
    assert "kept" in result.stdout
    assert "1 webhook(s) received in the last day" in result.stdout


def test_every_documented_stripe_event_is_handled() -> None:
    documented = []
    for row in re.findall(r"^- `[a-z_]+\..*", STRIPE.text, re.MULTILINE):
        first, *suffixes = re.findall(r"`([\w.]+)`", row)
        documented += [first, *(first.rpartition(".")[0] + suffix for suffix in suffixes)]
    assert sorted(documented) == sorted(EVENT_TYPES)
    for kind in documented:
        stripe_object = b'{"id": "x_1", "metadata": {"orderwright_order": "o1"}}'
        assert parse_webhook(
            b'{"id": "evt_1", "type": "%s", "data": {"object": %s}}' % (kind.encode(), stripe_object)
        ), kind
    assert VERSION in STRIPE.text
