"""The page "Deploy a custom step", the commands that change many steps, and the guide's Celery task, on PostgreSQL."""

import json
import shlex
import sys
from dataclasses import replace
from importlib import import_module

import psycopg
import pytest
from typer.testing import CliRunner

from orderwright import StepResult
from orderwright.commands import CompleteStep
from orderwright.entrypoints.cli.exit_codes import INTERRUPTED, PARTIAL, REFUSED, USAGE
from orderwright.entrypoints.cli.registry import app
from orderwright.entrypoints.cli.signals import Stopper
from orderwright.entrypoints.testing.fixtures import orderwright_pipeline, orderwright_template  # noqa: F401
from tests.kit.docs.page import Page
from tests.kit.orders import order_document

ADD_BLOCK, REPEAT_OLD_RUNS, _ = Page("docs/operations/deploy-a-step.md").blocks("sh")
REPEAT = REPEAT_OLD_RUNS.replace(" until=1h", "")
PREVIEW, ADD = ADD_BLOCK.splitlines()
ALL = "--all-matching step=engraving --reason 'a private remark' --key k --yes"


class Workshop:
    """The code of the guide's step `engraving`, which a test can change while the pipeline runs."""

    def __init__(self, step):
        self.when = step.when
        self.result = StepResult.done()
        self.undo_result = None
        self.keys = []
        self.step = replace(step, run=self.run, undo=lambda *_: self.undo_result, when=self.applies)

    def applies(self, order):
        return self.when(order)

    def run(self, _order, key):
        self.keys.append(key)
        return self.result


@pytest.fixture(scope="session")
def orderwright_server(postgres_server):
    return postgres_server.dsn


@pytest.fixture
def orderwright_settings():
    return {"custom_steps": ["shop_steps:engraving"], "warehouse_service": "manual"}


@pytest.fixture
def workshop(tmp_path, monkeypatch):
    Page("docs/how-to/custom-steps.md").write_files(tmp_path)
    monkeypatch.syspath_prepend(tmp_path)
    module = import_module("shop_steps")
    workshop = Workshop(module.engraving)
    monkeypatch.setattr(module, "engraving", workshop.step)
    yield workshop
    for name in ("shop_steps", "shop_tasks"):
        sys.modules.pop(name, None)


@pytest.fixture
def pipeline(request, workshop, orderwright_settings, monkeypatch):
    monkeypatch.setattr("orderwright.application.support.diagnostics.logs.configure", lambda **_: None)
    pipeline = request.getfixturevalue("orderwright_pipeline")
    pipeline.receive_stock("CUP", 10)
    return pipeline


def submit(pipeline, *order_ids, **line):
    for order_id in order_ids:
        item = {"sku": "CUP", "quantity": 1, "amount": 995, "text": "Thank you"} | line
        pipeline.client.submit(order_document(order_id, item))
    pipeline.run_until_idle()


def cli(line, code=0):
    result = CliRunner().invoke(app, shlex.split(line.removeprefix("orderwright ")), catch_exceptions=False)
    assert code in {None, result.exit_code}, result.output
    return result.output


def rows(line, code=0):
    return [json.loads(row) for row in cli(line, code).splitlines() if row.startswith("{")]


def outcomes(line, code=0):
    return {row["row"]: row["code"] or row["status"] for row in rows(f"{line} --json", code)}


def statuses():
    return [row["status"] for row in rows("steps list -o jsonl")]


def finding():
    [found] = [row for row in rows("doctor -o jsonl", None) if row["check"] == "custom steps"]
    return found


def assert_is_encrypted(pipeline, reason):
    with psycopg.connect(pipeline.database_url) as connection:
        assert reason not in str(connection.execute("SELECT e::text FROM events e").fetchall())
    assert reason in cli("orders show A")


def test_doctor_reports_the_orders_without_a_new_step_until_it_is_added(pipeline, workshop, monkeypatch):
    with monkeypatch.context() as before_deploy:
        before_deploy.setattr(workshop, "when", lambda _order: False)
        submit(pipeline, "A", sku="POT")
        submit(pipeline, "B/1", "SHIPPED")
        submit(pipeline, "PLAIN", text="")
        cli("parcels shipped SHIPPED --tracking T1")
    found = finding()
    assert (found["state"], "engraving (2 open" in found["why"]) == ("warn", True)
    assert outcomes(PREVIEW) == outcomes(found["fix"].split("`")[1]) == {"A": "applied", "B/1": "applied"}
    pipeline.run_until_idle(deliver=False)
    assert workshop.keys == []

    assert [list(outcomes(ADD)), list(outcomes(ADD))] == [["A", "B/1"], []]
    cli("steps add PLAIN engraving --reason mistake", REFUSED)
    pipeline.receive_stock("POT", 1)
    pipeline.run_until_idle()
    assert (len(workshop.keys), finding()["state"]) == (2, "ok")
    assert_is_encrypted(pipeline, "new workshop")


def test_a_failing_condition_is_reported_and_does_not_stop_the_other_orders(pipeline, workshop):
    submit(pipeline, "A", "B", text="")
    workshop.when = lambda order: {"B": True}[order.order_id]
    assert [row["status"] for row in rows(f"{ADD} --json", PARTIAL)] == ["refused", "applied"]
    assert finding()["state"] == "warn"


def test_the_selection_includes_orders_that_the_projector_has_not_read(pipeline, monkeypatch):
    submit(pipeline, "a", "B", "c")
    with psycopg.connect(pipeline.database_url) as connection:
        connection.execute("DELETE FROM order_summary_v1 WHERE order_id <> 'a'")
        connection.execute("UPDATE checkpoints SET position = 0 WHERE model = 'order_summary'")
    monkeypatch.setattr("orderwright.application.back_office.custom_steps.selection.PAGE_SIZE", 1)
    assert len(outcomes(REPEAT)) == 3


def test_an_interrupted_repeat_resumes_after_the_worker_has_finished_the_first_orders(pipeline, workshop, monkeypatch):
    submit(pipeline, "A", "B", "C")
    with monkeypatch.context() as interruption:
        interruption.setattr(Stopper, "wait", lambda _self, pause_s: pause_s == 60)
        assert list(outcomes(f"{REPEAT} --rate 1/min", INTERRUPTED)) == ["A parcel 1"]
    for expected in (["B parcel 1"], ["C parcel 1"], []):
        pipeline.run_until_idle()
        assert list(outcomes(f"{REPEAT} --limit 1")) == expected
    assert workshop.keys[3:] == [f"{order_id}+1:step:engraving:2" for order_id in "ABC"]
    assert_is_encrypted(pipeline, "requests were lost")


def test_a_repeat_follows_its_filter_and_lists_the_parcels_that_have_shipped(pipeline):
    submit(pipeline, "A", "B", "C")
    for terms, expected in {"order=A,C": "AC", "order!=A": "BC", "order~b": "B"}.items():
        assert "".join(row[0] for row in outcomes(f"{REPEAT} {terms} --dry-run")) == expected
    assert outcomes(REPEAT_OLD_RUNS) == {}
    cli("parcels shipped A --tracking T1")
    assert outcomes(f"{REPEAT} --limit 1", PARTIAL) == {"A parcel 1": "too_late", "B parcel 1": "applied"}


def test_steps_that_are_refused_again_are_retried_once_and_skipped_only_on_request(pipeline, workshop):
    workshop.result = StepResult.refused("no material")
    submit(pipeline, "A", "B")
    for expected in (2, 0):
        assert len(outcomes(f"steps retry {ALL}")) == expected
        pipeline.run_until_idle()
    assert_is_encrypted(pipeline, "a private remark")
    assert [len(outcomes(f"steps skip {ALL} {terms}")) for terms in ("", "status=refused")] == [0, 2]


def test_dead_letters_are_listed_as_failed_and_a_skipped_undo_does_not_skip_the_next_run(pipeline, workshop):
    workshop.result = "not a result"
    workshop.undo_result = StepResult.refused("already engraved")
    submit(pipeline, "A")
    assert statuses() == ["failed"]
    cli(f"steps skip {ALL} --key outage")
    assert outcomes(REPEAT) == {}
    cli(f"{REPEAT} status=skipped")
    pipeline.run_until_idle()
    assert statuses() == ["undo_failed"]
    for _ in range(2):
        cli(f"steps skip {ALL} status=failed,undo_failed")
        pipeline.run_until_idle()
        assert statuses() == ["failed"]


def test_a_step_that_is_refused_during_the_confirmation_is_not_skipped(pipeline, workshop, monkeypatch):
    workshop.result = StepResult.pending()
    submit(pipeline, "A")
    refusal = CompleteStep("A", name="engraving", refused="the text is a trademark")
    confirm = "orderwright.entrypoints.cli.step_selection.confirm"
    monkeypatch.setattr(confirm, lambda *_, **__: pipeline.client.execute(refusal))
    assert outcomes(f"steps skip {ALL.removesuffix('--yes')}", REFUSED) == {"A parcel 1": "too_late"}


def test_an_incomplete_command_changes_nothing(pipeline):
    submit(pipeline, "A")
    events = len(list(pipeline.client.events()))
    for omitted in ("--all-matching", "step=engraving", "a private remark", "--key k", "--yes"):
        cli(f"steps repeat {ALL.replace(omitted, '')}", USAGE)
    for added in ("A", "step=other", "status=failed", "since=soon", "--parcel 1", "--rate fast"):
        cli(f"steps repeat {ALL} {added}", USAGE)
    cli("steps add A unknown --reason typo", USAGE)
    assert len(list(pipeline.client.events())) == events


@pytest.mark.parametrize("orderwright_settings", [{"custom_steps": ["shop_tasks:invoice"]}])
def test_the_guides_celery_task_completes_its_step(pipeline):
    sys.modules["shop_tasks"].app.conf.update(broker_url="memory://", task_always_eager=True)
    submit(pipeline, "A")
    assert pipeline.client.get_order("A").outcome == "delivered"
