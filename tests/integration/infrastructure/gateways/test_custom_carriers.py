"""A carrier needs no `hand_over`, and a handover that stays pending is reported."""

from contextlib import ExitStack
from datetime import timedelta

import pytest
from typer.testing import CliRunner

from orderwright import adapters
from orderwright import commands as c
from orderwright.application.back_office.attention.health_findings import run_checks
from orderwright.application.pipeline.settings.loader import load
from orderwright.entrypoints.bootstrap import Runtime
from orderwright.entrypoints.cli.registry import app
from orderwright.entrypoints.testing.fixtures import orderwright_pipeline, orderwright_template  # noqa: F401
from orderwright.infrastructure.gateways.adapter_selection import build_router
from orderwright.infrastructure.gateways.inprocess import InProcessServices
from tests.kit.orders import order_document
from tests.kit.postgres.projections import execute


class LabelsOnly:
    def __init__(self):
        carrier = InProcessServices().carrier
        for name in ("buy_label", "refund_label", "track", "inquire"):
            setattr(self, name, getattr(carrier, name))

    def mode(self):
        return "test"


class Subclass(LabelsOnly, adapters.Carrier):
    pass


class WrongStatus(LabelsOnly):
    def __init__(self):
        super().__init__()
        numbers = set()
        buy_label, track = self.buy_label, self.track

        def buy_and_remember(request):
            label = buy_label(request)
            numbers.add(label.tracking)
            return label

        self.buy_label = buy_and_remember
        self.track = lambda request: {"status": "new"} if request.tracking in numbers else track(request)


class AwaitsScan(LabelsOnly):
    def hand_over(self, request):
        return adapters.Pending(reference=request.tracking, after=timedelta(minutes=10))

    def __init__(self):
        super().__init__()
        by_key = self.inquire
        self.inquire = lambda request: self.hand_over(request) if ":scan:" in request.key else by_key(request)


@pytest.fixture(scope="session")
def orderwright_server(postgres_server):
    return postgres_server.dsn


@pytest.fixture(autouse=True)
def keep_logging(monkeypatch):
    monkeypatch.setattr("orderwright.application.support.diagnostics.logs.configure", lambda **_: None)


@pytest.fixture
def orderwright_settings():
    return {"carrier_service": f"{__name__}:AwaitsScan"}


@pytest.fixture
def pipeline(orderwright_pipeline):  # noqa: F811
    orderwright_pipeline.receive_stock("CUP", 10)
    orderwright_pipeline.client.submit(order_document("o1", {"sku": "CUP", "quantity": 1, "amount": 1000}))
    orderwright_pipeline.run_until_idle()
    return orderwright_pipeline


def event_types(pipeline):
    return {name for (name,) in execute(pipeline.database_url, "SELECT type FROM events")}


def late_parcels(pipeline):
    with Runtime(load({"database_url": pipeline.database_url}, environment={})[0]) as runtime:
        findings = run_checks(runtime.queries.attention)
        return [finding.why for finding in findings if finding.check == "late parcels"]


@pytest.mark.parametrize("carrier", ["LabelsOnly", "Subclass"])
def test_a_carrier_without_handover_needs_a_warehouse_service(carrier):
    values = {"carrier_service": f"{__name__}:{carrier}", "gateway_url": "http://127.0.0.1:1"}
    with ExitStack() as stack, pytest.raises(adapters.Misconfigured, match="`warehouse_service` is required"):
        build_router(load(values, environment={})[0], stack)


@pytest.mark.parametrize("carrier", ["LabelsOnly", "Subclass"])
def test_a_carrier_without_handover_passes_the_conformance_checks(carrier):
    result = CliRunner().invoke(app, ["services", "check", "carrier", f"{__name__}:{carrier}"])
    assert result.exit_code == 0, result.output
    assert "skip  A parcel is accepted only once" in result.output


@pytest.mark.parametrize(
    "orderwright_settings", [{"carrier_service": f"{__name__}:LabelsOnly", "warehouse_service": "manual"}]
)
def test_without_handover_a_cancellation_returns_the_label_and_the_payment(pipeline):
    pipeline.client.execute(c.CancelOrder("o1"))
    pipeline.run_until_idle()
    assert {"LabelRefunded", "Voided", "OrderClosed"} <= event_types(pipeline)


def test_the_checks_find_a_wrong_tracking_result_without_a_handover():
    result = CliRunner().invoke(app, ["services", "check", "carrier", f"{__name__}:WrongStatus"])
    assert result.exit_code != 0
    assert "WrongStatus.track returned" in result.output


def test_an_old_pending_handover_is_a_late_parcel(pipeline):
    assert late_parcels(pipeline) == []
    pipeline.advance_time(timedelta(days=2))
    pipeline.run_until_idle()
    assert late_parcels(pipeline) == ["o1: The carrier has not accepted parcel 1"]
    assert "StepFailed" not in event_types(pipeline)


def test_an_operator_decides_a_pending_handover_that_blocks_a_cancellation(pipeline):
    pipeline.client.execute(c.CancelOrder("o1"))
    pipeline.advance_time(timedelta(minutes=30))
    pipeline.run_until_idle()
    assert "StepFailed" not in event_types(pipeline)
    pipeline.advance_time(timedelta(hours=1))
    pipeline.run_until_idle()
    assert event_types(pipeline) & {"StepFailed", "LabelRefunded", "Voided"} == {"StepFailed"}

    [(dead_letter,)] = execute(pipeline.database_url, "SELECT id FROM dead_letters")
    arguments = ["dlq", "resolve", str(dead_letter), "--did-not-happen", "--reason", "still here"]
    result = CliRunner().invoke(app, arguments, env={"ORDERWRIGHT_DATABASE_URL": pipeline.database_url})
    assert result.exit_code == 0, result.output
    pipeline.run_until_idle()
    assert {"LabelRefunded", "Voided", "OrderClosed"} <= event_types(pipeline)
