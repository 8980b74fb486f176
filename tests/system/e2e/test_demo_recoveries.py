"""The demo passes only if its recoveries happen. These tests run it with the first 60 sample orders."""

import json
import re
import sys
from pathlib import Path
from typing import Any

import pytest

from tests.kit.paths import ROOT
from tests.kit.program import Program

pytestmark = pytest.mark.process

SCRIPT = """
import runpy
from orderwright.application.pipeline.dead_letters import DeadLetterManager
from orderwright.entrypoints.bootstrap.projections import Projections
from orderwright.entrypoints.demo import northwind, run
from orderwright.entrypoints.demo.simulator_client import SimulatorClient

orders = list(northwind.submissions())[:60]
northwind.submissions = lambda: orders
{change}
runpy.run_module("orderwright", run_name="__main__")
"""
CHARGE_AGAIN = """
charges = SimulatorClient.charges
SimulatorClient.charges = lambda self: [*charges(self), "cap_repeated"]
"""


def run_demo(folder: Path, *options: str, change: str = "") -> tuple[int, str]:
    program = Program(folder, {}, command=[sys.executable, "-c", SCRIPT.format(change=change)])
    with program.running("demo", "--data-dir", "d", *options) as demo:
        code = demo.process.wait(240)
        output = demo.log.read_text(encoding="utf-8")
    assert "Traceback" not in output, output
    return code, output


def failed_report(folder: Path, *options: str, change: str = "") -> Any:
    code, output = run_demo(folder, "--json", "--workers", "2", *options, change=change)
    assert code == 1, output
    return json.loads(next(line for line in output.splitlines() if line.startswith("{")))


def without_figures(text: str) -> str:
    return re.sub(r"\d[\d,.]*|s\b", "", text)  # also removes plural endings


def test_with_one_worker_the_summary_fits_a_screen_and_matches_the_readme(tmp_path: Path) -> None:
    code, output = run_demo(tmp_path, "--workers", "1")
    assert code == 0, output
    summary = output[output.index("PASSED") :]
    assert len(summary.splitlines()) < 24
    assert [line for line in summary.partition("Explore")[0].splitlines() if len(line) > 80] == []
    readme = (ROOT / "README.md").read_text(encoding="utf-8")
    excerpt = readme[readme.index("PASSED") :].partition("```")[0]
    assert without_figures(summary).startswith(without_figures(excerpt))


@pytest.mark.night
def test_a_replay_that_repairs_nothing_fails_the_demo(tmp_path: Path) -> None:
    report = failed_report(tmp_path, change="Projections.replay = lambda *_, **__: []")
    assert [name for name, result in report["techniques"].items() if not result["passed"]] == ["replay"]
    assert len(report["problems"]) == 1


@pytest.mark.night
def test_the_demo_gives_up_if_the_dead_letter_is_never_retried(tmp_path: Path) -> None:
    report = failed_report(tmp_path, change="DeadLetterManager.retry = lambda *_: []; run.STALL_TIMEOUT_S = 20")
    assert not report["techniques"]["dead_letter"]["passed"]
    assert report["orders"] - report["ended"] == 1


@pytest.mark.night
def test_a_charge_without_an_event_fails_the_demo(tmp_path: Path) -> None:
    report = failed_report(tmp_path, change=CHARGE_AGAIN)
    assert (report["duplicate_charges"], len(report["problems"])) == (1, 1)


@pytest.mark.night
def test_the_demo_outlasts_the_stall_limit_while_orders_make_progress(tmp_path: Path) -> None:
    code, output = run_demo(tmp_path, "--rate", "1", change="run.STALL_TIMEOUT_S = 30")
    assert code == 0, output


@pytest.mark.night
def test_an_explicit_timeout_ends_a_demo_that_makes_progress(tmp_path: Path) -> None:
    assert failed_report(tmp_path, "--rate", "1", "--timeout", "5")["missing_orders"] > 0
