"""The default text of a command answers the question first."""

from contextlib import nullcontext

import pytest
from typer.testing import CliRunner

from orderwright.application.back_office.doctor.findings import Finding
from orderwright.application.pipeline.intake.submit_report import SubmitReport
from orderwright.domain.process.core.jobs import Step
from orderwright.entrypoints.cli.command_decorator import Cli
from orderwright.entrypoints.cli.registry import app
from orderwright.entrypoints.cli.submit import print_report


@pytest.mark.parametrize(
    ("counts", "sentence"),
    [
        ({"accepted": 1}, "1 order was accepted."),
        ({"already_known": 1}, "1 order was already submitted."),
        ({"accepted": 17, "refused": 1, "differing": 1}, "17 orders were accepted, 2 were rejected."),
        ({"accepted": 2, "unknown": 1}, "2 orders were accepted, 1 was not confirmed."),
        (
            {"skipped": {"cancelled": 1}, "flagged": 1},
            "1 order was skipped (cancelled). Orderwright flagged 1 change in the shop.",
        ),
        ({}, "No order was accepted."),
    ],
)
def test_submit_answers_with_a_sentence(counts, sentence, capsys):
    print_report(Cli(), SubmitReport(**counts), None, imported=True)
    assert capsys.readouterr().out == f"{sentence}\n"


def test_doctor_gives_its_verdict_first_and_lists_passed_checks_on_request(monkeypatch):
    findings = [Finding(check="fsync", state="ok", why="on")]
    monkeypatch.setattr(Cli, "runtime", lambda _: nullcontext())
    monkeypatch.setattr("orderwright.entrypoints.bootstrap.doctor.doctor_checks", lambda *_, **__: None)
    monkeypatch.setattr("orderwright.application.back_office.doctor.examine", lambda _: findings)
    assert CliRunner().invoke(app, ["doctor"]).output == "All checks passed. To see every check, add --all.\n"
    assert "No worker is running" not in CliRunner().invoke(app, ["doctor", "--all"]).output
    findings[:] = [Finding(check="processes", state="ok", why="none running")]
    assert (
        CliRunner().invoke(app, ["doctor"]).output.startswith("All checks passed. No worker is running, so orders wait")
    )
    findings[:] = [
        Finding(check="fsync", state="ok", why="on"),
        Finding(check="broker", state="fail", why="unreachable"),
    ]
    result = CliRunner().invoke(app, ["doctor"])
    assert result.exit_code == 1
    assert result.stdout.startswith("1 of 2 checks found a problem.")
    assert "unreachable" in result.stdout
    assert "fsync" not in result.stdout
    assert "fsync" in CliRunner().invoke(app, ["doctor", "--all"]).stdout
    assert "fsync" in CliRunner().invoke(app, ["doctor", "--json"]).stdout


def test_a_repeated_steps_option_runs_every_step(monkeypatch):
    selected = []
    monkeypatch.setattr(
        "orderwright.entrypoints.bootstrap.processes.step_worker", lambda _runtime, steps, **_: selected.extend(steps)
    )
    monkeypatch.setattr(
        "orderwright.entrypoints.cli.background_processes.serve", lambda _cli, _name, make, **_: make(None, None)
    )
    assert CliRunner().invoke(app, ["worker", "--steps", "risk,label", "--steps", "capture"]).exit_code == 0
    assert selected == [Step.RISK, Step.LABEL, Step.CAPTURE]
