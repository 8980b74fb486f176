"""`orderwright dev --reload` with real processes, while a developer edits the shop's code."""

import re
from contextlib import contextmanager
from urllib.request import HTTPCookieProcessor, build_opener

import pytest

from tests.kit.paths import ROOT
from tests.kit.program import order_line
from tests.kit.waiting import await_that

pytestmark = pytest.mark.process

STEP = """\
import pathlib, threading
from orderwright import CustomStep, StepResult
def export(order, key):
    {body}
step = CustomStep("erp", before="allocate", run=export)
"""
SETTINGS = 'custom_steps = ["erp:step"]\n'


class Project:
    """A working directory with the shop's code and an embedded database."""

    def __init__(self, program):
        self.program = program

    def save(self, name, text):
        """Replace the file in one step, as many editors do."""
        temporary = self.program.folder / "unsaved"
        temporary.write_text(text)
        temporary.replace(self.program.folder / name)

    def save_step(self, body):
        self.save("erp.py", STEP.format(body=body))

    @contextmanager
    def dev(self, *, workers=1):
        with self.program.running("dev", "--reload", "--port=0", f"--workers={workers}", "--data-dir=data") as dev:
            try:
                dev.await_output("Press Ctrl-C to stop")
                yield dev
            finally:
                code = dev.stop().code if dev.process.poll() is None else None
            assert code == 0

    def submit(self, number):
        self.save("order.json", order_line(number).decode())
        self.run(f"stock receive MAIN TEA 1 --delivery D-{number}")
        self.run("submit order.json")

    def run(self, line):
        result = self.program.call(*line.split(), "--data-dir=data")
        assert result.code == 0, result.err

    def show(self, number, *options):
        return self.program.call("orders", "show", f"A-{number}", "--data-dir=data", *options)

    def delivered(self, number):
        await_that(lambda: self.show(number, "--json").json()["outcome"] == "delivered", within_s=60, interval_s=0.5)
        return self.show(number, "--json").json()


@pytest.fixture
def project(standalone):
    return Project(standalone)


def test_a_developer_finds_and_fixes_a_failing_step(project, tmp_path):
    project.save("orderwright.toml", SETTINGS)
    project.save_step("return {}['NEW']")
    with project.dev() as dev:
        dev.await_output("roles started")
        [url] = re.findall(r"dashboard URL: (\S+)", dev.log.read_text())
        browser = build_opener(HTTPCookieProcessor())
        browser.open(url).close()
        simulator_started_at = (tmp_path / "data/simulator.port").stat().st_mtime_ns
        project.submit(1)
        await_that(lambda: len(project.show(1, "--json").json()["notes"]) >= 2, within_s=60, interval_s=0.5)
        shown = project.show(1).out
        assert re.search(r"FAILING JOB\njob +run the step erp\nlast error .*KeyError.*'NEW'", shown)
        assert re.search(r"next attempt +(20\d\d-|running now|due now)", shown)
        assert re.search(r"erp +allocate +- +failing", shown)
        assert "NOTES" not in shown
        assert project.show(1, "--all").out.partition("EVENTS")[0].count("ServiceMessageReceived") >= 2

        project.save_step("return (")
        dev.await_output("run cannot start")
        assert re.search(r"SyntaxError.*erp.py, line 4", dev.log.read_text())
        project.submit(2)

        project.save_step("return StepResult.done({'number': 7})")
        for number in (1, 2):
            order = project.delivered(number)
            assert (order["steps"][0]["data"], order["captured"]) == ({"number": 7}, 500)
        shown = project.show(1).out
        assert ("JOB" in shown, shown.count("'NEW'")) == (False, 1)
        with browser.open(url.partition("?")[0] + "order/A-1") as reply:
            assert b"<address>" in reply.read()
        assert (tmp_path / "data/simulator.port").stat().st_mtime_ns == simulator_started_at
        project.run("reconcile")
        assert dev.log.read_text().count("reloading, because erp.py changed") == 2


@pytest.mark.night
def test_a_step_that_reloads_interrupt_is_repeated_and_is_no_crash_suspect(project, tmp_path):
    project.save("orderwright.toml", f"{SETTINGS}grace_s = 6\n")
    hang = "pathlib.Path('call-{}').write_text(key); threading.Event().wait()"
    project.save_step(hang.format(1))
    with project.dev(workers=2):
        project.submit(1)
        await_that((tmp_path / "call-1").exists, within_s=60)
        project.save_step(hang.format(2))
        await_that((tmp_path / "call-2").exists, within_s=60)
        [job] = [job for job in project.show(1, "--json").json()["runs"] if job["step"] == "custom"]
        assert (job["crashes"], job["attempts"]) == (0, 1)
        project.save_step("return StepResult.done({'key': key})")
        assert project.delivered(1)["steps"][0]["data"] == {"key": (tmp_path / "call-1").read_text()}


@pytest.mark.night
def test_a_developer_renames_and_removes_a_step_without_a_command(project):
    project.save("orderwright.toml", SETTINGS)
    project.save_step("return StepResult.done()")
    with project.dev() as dev:
        dev.await_output("registered")
        project.save("erp.py", STEP.format(body="return StepResult.done()").replace('"erp"', '"export"'))
        await_that(lambda: dev.log.read_text().count("roles started") == 2, within_s=60)
        project.submit(1)
        assert [step["name"] for step in project.delivered(1)["steps"]] == ["export"]
    project.save("orderwright.toml", "")
    with project.dev():
        project.submit(2)
        assert not project.delivered(2)["steps"]


PROJECTION = """\
from orderwright import Projection, Table, events, handles
class code(Projection):
    name = "placed"
    table = Table("placed", {"id": "text"}, key=["id"])
    @handles(events.OrderPlaced)
    def placed(self, *arguments): ...
"""
KINDS = {
    'custom_steps = ["erp:code"]': STEP.format(body="...") + "code = step\n",
    'hold_rule = "erp:code"': "def code(order): ...\n",
    'projections = ["erp:code"]': PROJECTION,
    'payment_service = "erp:code"': "from gift_cards import gateway as code\n",
}


@pytest.mark.night
@pytest.mark.parametrize("setting", KINDS)
def test_an_import_error_at_the_first_start_is_located_and_the_next_save_recovers(project, tmp_path, setting):
    project.save("orderwright.toml", setting)
    project.save("gift_cards.py", (ROOT / "examples/gift_cards.py").read_text())
    project.program.environment["GIFT_CARDS"] = "test.db"
    project.save("erp.py", f"import erp_helper\n{KINDS[setting]}")
    project.save("erp_helper.py", "\nimport no_such_module\n")
    with project.dev() as dev:
        dev.await_output("run cannot start")
        assert dev.has_output(f"'no_such_module' ({tmp_path / 'erp_helper.py'}, line 2)")
        project.save("erp_helper.py", "")
        dev.await_output("roles started")
        assert dev.log.read_text().count("run cannot start") == 1


@pytest.mark.night
def test_a_saved_projection_gets_new_events_after_its_switch(project):
    project.save("orderwright.toml", 'projections = ["erp:code"]')
    project.save("erp.py", PROJECTION)
    with project.dev() as dev:
        dev.await_output("roles started")
        project.save("erp.py", f"{PROJECTION}    version = 2\n")
        await_that(lambda: dev.log.read_text().count("roles started") == 2, within_s=60)
        project.submit(1)
        project.run("replay placed --no-switch")
        project.run("projections switch placed")
        project.submit(2)
        project.run("projections wait placed")
