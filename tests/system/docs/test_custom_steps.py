"""The guide to custom steps and the ERP example, on PostgreSQL through the pytest fixture."""

import json
import shlex
import sys
from datetime import timedelta

import pytest
from typer.testing import CliRunner

from orderwright import events
from orderwright.commands import CancelOrder, CompleteStep
from orderwright.domain.redaction import unredacted
from orderwright.entrypoints.cli.registry import app
from orderwright.entrypoints.testing.fixtures import orderwright_pipeline, orderwright_template  # noqa: F401
from tests.kit.custom_steps.erp import fake_erp
from tests.kit.docs.page import Page
from tests.kit.orders import order_document
from tests.kit.paths import ROOT

GUIDE = Page("docs/how-to/custom-steps.md")
RULES = Page("docs/how-to/business-rules.md")
ORDER = order_document(
    "WEB-1001",
    {"sku": "CUP", "quantity": 1, "amount": 995},
    shipping=0,
    customer_id=None,
    ship_to={"name": "Ada Lovelace", "street": "Torstraße 1", "city": "Berlin", "country": "DE"},
    token="tok_visa_4242",
    tags=["b2b"],
)


@pytest.fixture(scope="session")
def orderwright_server(postgres_server):
    return postgres_server.dsn


@pytest.fixture
def orderwright_settings():
    return {"custom_steps": ["erp_step:erp_step"]}


@pytest.fixture
def erp(monkeypatch):
    with fake_erp() as server:
        monkeypatch.setenv("ERP_URL", server.url)
        yield server


@pytest.fixture
def pipeline(request, erp, orderwright_settings, tmp_path, monkeypatch):
    GUIDE.write_files(tmp_path)
    RULES.write_files(tmp_path)
    monkeypatch.syspath_prepend(tmp_path)
    monkeypatch.syspath_prepend(ROOT / "examples")
    yield request.getfixturevalue("orderwright_pipeline")
    for module in ("erp_step", "shop_steps"):
        sys.modules.pop(module, None)


def submit(pipeline, erp, order_id, *replies):
    erp.replies += replies
    pipeline.receive_stock("CUP", 1)
    pipeline.client.submit(ORDER | {"order_id": order_id})
    pipeline.run_until_idle()
    return pipeline.client.get_order(order_id, personal_data=True)


def test_the_erp_example_is_short():
    assert len((ROOT / "examples/erp_step.py").read_text().splitlines()) < 40


def test_the_erp_example_handles_success_errors_and_a_cancellation(pipeline, erp):
    order = submit(pipeline, erp, "A", (500, b""), (200, b'{"number": "SO-1"}'))
    assert (order.outcome, order.steps[0].data) == ("delivered", {"number": "SO-1"})
    assert [json.loads(body)["key"] for *_, body in erp.requests] == ["A:step:erp:1"] * 2
    assert "SO-1" not in unredacted([envelope.event for envelope in pipeline.client.events(order_id="A")])

    order = submit(pipeline, erp, "B", (422, b'{"error": "Ada Lovelace has no credit"}'))
    assert (order.status, order.steps[0].status) == ("authorized", "refused")
    assert order.steps[0].reason == "Ada Lovelace has no credit"

    erp.replies.append((204, b""))
    pipeline.client.execute(CancelOrder("B"))
    pipeline.run_until_idle()
    assert erp.requests[-1][:2] == ("DELETE", "/orders?key=B%3Astep%3Aerp%3A1")
    assert pipeline.client.get_order("B").outcome == "cancelled"


def test_a_late_answer_after_the_authorization_expired_is_charged_once(pipeline, erp):
    order = submit(pipeline, erp, "A", (202, b""))
    pipeline.advance_time(timedelta(days=10))
    pipeline.run_until_idle()
    assert pipeline.client.get_order("A").steps[0].status == "timed_out"
    for _ in range(2):
        sys.modules["erp_step"].on_erp_approval(pipeline.client, "A", order.steps[0].key, "SO-2")
    pipeline.run_until_idle()
    order, history = pipeline.client.get_order("A"), list(pipeline.client.events(order_id="A"))
    assert (order.outcome, order.captured, order.steps[0].data) == ("delivered", 995, None)
    assert sum(isinstance(envelope.event, events.Authorized) for envelope in history) == 2
    assert history[-1].recorded_at - history[0].recorded_at > timedelta(days=10)


@pytest.mark.parametrize("orderwright_settings", [{"custom_steps": ["shop_steps:approval"]}])
def test_a_late_approval_ships_the_order(pipeline, erp):
    submit(pipeline, erp, "A")
    pipeline.advance_time(timedelta(days=3))
    pipeline.run_until_idle()
    assert pipeline.client.get_order("A").steps[0].status == "timed_out"

    pipeline.client.execute(CompleteStep("A", name="approval"))
    pipeline.run_until_idle()
    assert pipeline.client.get_order("A").outcome == "delivered"


@pytest.mark.parametrize("orderwright_settings", [{"custom_steps": ["shop_steps:engraving", "shop_steps:approval"]}])
def test_the_guides_commands_end_the_waits(pipeline, run_cli, capsys, monkeypatch):
    pipeline.receive_stock("CUP", 1)
    pipeline.client.submit(ORDER | {"lines": [ORDER["lines"][0] | {"text": "For Charles"}]})
    pipeline.run_until_idle()
    assert "Waiting for the step approval." in run_cli("orders", "show", "WEB-1001")
    listed, completed = (run_cli(*shlex.split(line)[1:]) for line in GUIDE.blocks("sh")[0].splitlines())
    assert ("approval" in listed, "the outcome of the step was recorded" in completed) == (True, True)
    pipeline.run_until_idle()
    assert "WEB-1001+1:step:engraving:1 ['For Charles']" in capsys.readouterr().out
    assert "step:engraving" in run_cli("breakers", "list")

    run_cli("steps", "complete", "WEB-1001", "engraving", "--refused", "the laser is broken")
    pipeline.run_until_idle()
    assert "orderwright steps retry WEB-1001 engraving --parcel 1" in run_cli("attention", "list")
    run_cli("steps", "retry", "WEB-1001", "engraving", "--parcel", "1")
    monkeypatch.setenv("ORDERWRIGHT_CUSTOM_STEPS", "shop_steps:approval")
    assert "code that no longer exists: engraving (1 open order(s))" in run_cli("doctor")
    run_cli("steps", "skip", "WEB-1001", "engraving", "--reason", "engraved by hand")
    pipeline.run_until_idle()
    assert pipeline.client.get_order("WEB-1001").outcome == "delivered"
    assert pipeline.client.execute(CompleteStep("WEB-1001", name="approval")).status == "no_change"


@pytest.mark.parametrize("orderwright_settings", [{"custom_steps": ["shop_steps:approval"]}])
def test_the_preview_lists_the_orders_that_would_be_treated_differently(pipeline, run_cli, monkeypatch):
    knife = {"sku": "KNIFE/1", "quantity": 1, "amount": 995, "text": "For Charles"}
    abroad = ORDER["ship_to"] | {"country": "AT", "postal_code": "1010"}
    pipeline.client.submit_many([ORDER, ORDER | {"order_id": "K", "tags": [], "lines": [knife], "ship_to": abroad}])
    pipeline.run_until_idle()
    pipeline.client.submit(ORDER | {"order_id": "NEW"})
    history = len(list(pipeline.client.events()))

    assert "0 of 3 orders" in run_cli("rules", "preview", "--from", "2020-01-01")
    documented = shlex.split(RULES.blocks("sh")[-1])[1:]
    output = run_cli(*documented, "--from", "2020-01-01", "--step", "shop_steps:engraving", "-o", "jsonl")
    rows = [json.loads(line) for line in output.splitlines() if line.startswith("{")]
    assert [(row["order_id"], row["change"], row["name"], row["reason"]) for row in rows] == [
        ("K", "hold added", "", "Check the import rules for knives"),
        ("K", "step added", "engraving", ""),
    ]
    assert all(text in output for text in ("1 of 3 orders", "hold added: 1", "not compared (no fraud check): 1"))

    monkeypatch.setenv("ORDERWRIGHT_CUSTOM_STEPS", "shop_steps:engraving")
    assert "step removed approval: 1" in run_cli("rules", "preview", "--from", "2020-01-01")
    output = run_cli("rules", "preview", "--from", "2020-01-01", "--hold-rule", "builtins:len")
    assert ("error: 2" in output, "0 of 3 orders" in output) == (True, True)
    assert len(list(pipeline.client.events())) == history


@pytest.fixture
def run_cli(monkeypatch):
    monkeypatch.setattr("orderwright.application.support.diagnostics.logs.configure", lambda **_: None)
    return lambda *arguments: CliRunner().invoke(app, arguments, catch_exceptions=False).output
