"""Custom steps on the dashboard's pages and in `orderwright orders show`."""

import json
from datetime import timedelta

import psycopg
import pytest
from typer.testing import CliRunner

from orderwright import CustomStep, StepResult
from orderwright.application.pipeline.settings.loader import load
from orderwright.commands import CancelOrder, CompleteStep, RetryStep
from orderwright.domain.errors import Poison
from orderwright.entrypoints.bootstrap import Runtime
from orderwright.entrypoints.cli.registry import app
from orderwright.entrypoints.testing.fixtures import orderwright_pipeline, orderwright_template  # noqa: F401
from orderwright.entrypoints.web.dashboard import custom_steps
from orderwright.entrypoints.web.dashboard.app import Dashboard
from orderwright.infrastructure.gateways.custom_steps import CustomStepCaller
from tests.kit.orders import order_document
from tests.kit.web.browser import Browser, ParsedPage


def undo(order, key):
    if "undo-fails" in order.tags:
        return StepResult.refused("already engraved")
    return None


def export(order, _key):
    if "export-fails" in order.tags:
        raise Poison("the ERP has no such customer")
    return StepResult.done({"number": "SO-17"})


ERP = CustomStep("erp", before="allocate", run=export)
ENGRAVING = CustomStep(
    "laser-engraving", before="dispatch", run=lambda _order, _key: StepResult.pending(), undo=undo, timeout=timedelta(1)
)


@pytest.fixture(scope="session")
def orderwright_server(postgres_server):
    return postgres_server.dsn


@pytest.fixture
def orderwright_settings():
    return {"custom_steps": [f"{__name__}:ERP", f"{__name__}:ENGRAVING"]}


@pytest.fixture
def pipeline(request):
    pipeline = request.getfixturevalue("orderwright_pipeline")
    pipeline.receive_stock("CUP", 9)
    submit(pipeline, "o1")
    return pipeline


@pytest.fixture
def staff(pipeline):
    with Runtime(load()[0]) as runtime:
        dashboard = Dashboard(runtime)
        yield Browser(dashboard).open_startup_link(dashboard)


def submit(pipeline, order_id, *tags):
    address = {"name": "Ada Lovelace", "street": "Torstraße 1", "city": "Berlin", "country": "DE"}
    cup = {"sku": "CUP", "quantity": 1, "amount": 995}
    order = order_document(order_id, cup, shipping=0, customer_id=None, ship_to=address, token="tok_visa_4242")
    pipeline.client.submit(order | {"tags": tags})
    pipeline.run_until_idle()


def execute(pipeline, *commands):
    for command in commands:
        pipeline.client.execute(command)
        pipeline.run_until_idle()


def engraving(pipeline, order_id="o1"):
    pipeline.run_until_idle()
    return pipeline.client.get_order(order_id).steps[1]


def text(response):
    return ParsedPage(response.text).text


def test_staff_work_through_the_list_of_waiting_steps(pipeline, staff, monkeypatch):
    monkeypatch.setattr(custom_steps, "PAGE_SIZE", 1)
    submit(pipeline, "o2")
    assert all("/steps" in staff.page(path).links for path in ("/attention", "/orders"))
    assert "/steps?after=o1" in staff.page("/steps").links
    assert "/order/o2" in staff.page("/steps?after=o1").links
    assert "No order waits" in staff.page("/steps?step=erp").text
    page = staff.page("/order/o1").text
    assert all(part in page for part in ("deadline", "Waiting for the step laser engraving of", "Complete the step"))
    assert "Time out the step laser-engraving of" in staff.page("/order/o1?events=all").text

    review = staff.review("/steps?step=laser-engraving", "/complete-step/")
    assert "Complete the step laser-engraving of parcel 1" in text(review)
    assert engraving(pipeline).status == "waiting"
    assert staff.confirm(review).headers["Location"] == "/steps?step=laser-engraving"
    assert "already submitted" in staff.follow(staff.confirm(review))
    assert (engraving(pipeline).status, engraving(pipeline, "o2").status) == ("done", "waiting")


def test_a_shop_without_custom_steps_has_no_link_to_them(admin):
    assert not any("/steps" in admin.page(path).links for path in ("/attention", "/orders"))


def test_a_refused_step_is_run_again_and_then_skipped(pipeline, staff):
    staff.follow(staff.submit("/order/o1", "/complete-step/", note="the laser is broken"))
    assert engraving(pipeline).status == "refused"
    review = staff.review("/attention", "/retry-step/")
    assert "Undo the step laser-engraving of parcel 1 and run it again" in text(review)
    staff.follow(staff.confirm(review))
    assert engraving(pipeline).key.endswith(":2")
    assert "already submitted" in staff.follow(staff.confirm(review))

    assert "a reason is required" in text(staff.review("/order/o1", "/skip-step/"))
    staff.follow(staff.submit("/order/o1", "/skip-step/", note="engraved by hand"))
    assert engraving(pipeline).status == "skipped"


def test_a_stale_page_cannot_change_a_later_run(pipeline, staff):
    refuse = CompleteStep("o1", name="laser-engraving", refused="the laser is broken")
    execute(pipeline, refuse)
    links = [link for link in staff.page("/order/o1").links if "-step/" in link]
    notes = {"/complete-step/": "", "/skip-step/": "by hand", "/retry-step/": ""}
    reviews = [staff.review("/order/o1", action, note=note) for action, note in notes.items()]
    execute(pipeline, RetryStep("o1", name="laser-engraving"), refuse)

    for response in [*map(staff.confirm, reviews), *map(staff.get, links)]:
        assert (response.status_code, "this run of the step has ended" in text(response)) == (409, True)
    assert (engraving(pipeline).status, engraving(pipeline).key[-1]) == ("refused", "2")


def test_a_confirmed_skip_does_not_skip_the_undo_of_a_later_cancellation(pipeline, staff):
    submit(pipeline, "o2", "undo-fails")
    review = staff.review("/order/o2", "/skip-step/", note="by hand")
    execute(pipeline, CancelOrder("o2"))
    assert "Undo the step laser engraving of parcel 1" in staff.page("/order/o2").text
    assert "A retry would undo the step laser-engraving" in staff.page("/dead-letter/1").text
    assert "Could not undo the step laser-engraving" in staff.page("/attention").text
    assert all(part in staff.page("/pipeline").text for part in ("The custom step erp", "Undo a custom step"))

    changed = staff.confirm(review)
    assert (changed.status_code, "Skip the undo of the step" in text(changed)) == (409, True)
    staff.follow(staff.confirm(changed))
    assert engraving(pipeline, "o2").status == "cancelled"


def test_data_and_reported_reasons_are_shown_only_with_personal_data(pipeline, staff, monkeypatch):
    execute(pipeline, CompleteStep("o1", name="laser-engraving", refused="call Charles"))
    form = next(link for link in staff.page("/steps").links if link.startswith("/skip-step/"))
    for path in ("/order/o1", "/order/o1?events=all", "/order/o1?as_of=0s", "/steps", "/attention", form):
        assert not any(secret in staff.page(path).text for secret in ("SO-17", "Charles")), path
    assert all(secret in staff.page("/order/o1?reveal=1").text for secret in ("SO-17", "Charles"))
    assert "was refused · call Charles" in staff.page("/attention?reveal=1").text

    monkeypatch.setattr("orderwright.application.support.diagnostics.logs.configure", lambda **_: None)
    table, document = (
        CliRunner().invoke(app, ["orders", "show", "o1", "-o", output], catch_exceptions=False).stdout
        for output in ("table", "json")
    )
    assert "laser-engraving" in table.partition("CUSTOM STEPS")[2].partition("NOTES")[0]
    order = json.loads(document)
    assert [(step["status"], step["data"], step["reason"]) for step in order["steps"]] == [
        ("done", {"number": "SO-17"}, None),
        ("refused", None, "call Charles"),
    ]
    assert [note["note"] for note in order["notes"]] == ["call Charles"]


def test_the_cli_shows_the_error_of_a_step_that_is_no_longer_retried(pipeline, monkeypatch):
    submit(pipeline, "o2", "export-fails")
    monkeypatch.setattr("orderwright.application.support.diagnostics.logs.configure", lambda **_: None)
    table = CliRunner().invoke(app, ["orders", "show", "o2"], catch_exceptions=False).stdout
    job = table.partition("FAILED JOB")[2].partition("\n\n")[0]
    assert all(text in job for text in ("the step erp", "the ERP has no such customer", "none until an operator"))
    assert "failed" in table.partition("CUSTOM STEPS")[2]
    assert "NOTES" not in table


def test_a_step_that_is_a_dead_letter_has_the_badge_failed(pipeline, staff):
    submit(pipeline, "o2", "export-fails")
    for path in ("/order/o2", "/steps?step=erp", "/skip-step/o2?step=erp"):
        page = staff.get(path).text
        assert ('danger">failed<' in page, ">running<" in page) == (True, False), path
    assert ">failed<" not in staff.get("/order/o1").text


@pytest.mark.parametrize("missing", ["run", "undo"])
def test_a_step_that_no_worker_has_needs_attention_and_can_be_skipped(request, monkeypatch, missing):
    lacking = (ENGRAVING.name, missing == "undo")
    monkeypatch.setattr(CustomStepCaller, "can_call", lambda _self, call: (call.name, call.undo) != lacking)
    pipeline = request.getfixturevalue("pipeline")
    staff = request.getfixturevalue("staff")
    if missing == "undo":
        execute(pipeline, CancelOrder("o1"))
    assert not any("/skip-step/" in link for link in staff.page("/attention").links)

    with psycopg.connect(load()[0].database_url.get_secret_value()) as connection:
        connection.execute("UPDATE step_runs SET first_tried_at = first_tried_at - interval '6 min'")
    assert f"could not {missing} the step" in staff.page("/orders?stuck=1").text.lower()
    assert "is deployed" in staff.page("/order/o1").text
    staff.follow(staff.submit("/attention", "/skip-step/", note="done manually"))
    pipeline.advance_time(timedelta(seconds=10))
    pipeline.run_until_idle()
    assert pipeline.client.get_order("o1").outcome == ("delivered" if missing == "run" else "cancelled")
    assert not any("/skip-step/" in link for link in staff.page("/attention").links)
