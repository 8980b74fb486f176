"""Run the commands of the webhook guide and check its list of Stripe events."""

import os
import re
import shutil
from pathlib import Path

import pytest

from orderwright.infrastructure.gateways.stripe.client import VERSION
from orderwright.infrastructure.gateways.stripe.webhook_events import EVENT_TYPES, parse_webhook
from tests.kit.docs.page import Page, run_script
from tests.kit.servers.ports import reserve_port

PAGE = Page("docs/how-to/external-services.md")
STRIPE = Page("docs/how-to/stripe.md")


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
