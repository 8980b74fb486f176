"""Tests for fault injection rules and their restriction to test mode."""

import ast
import os
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from orderwright.application.support.diagnostics import failpoints
from orderwright.application.support.diagnostics.failpoints import InjectedFault, arm, passing, reach
from orderwright.domain.errors import Misconfigured, OutcomeUnknown
from tests.kit.paths import ROOT

CODE = [
    path for name in ("application", "infrastructure", "workers", "entrypoints") for path in (ROOT / name).rglob("*.py")
]


@pytest.fixture(autouse=True)
def _restore_plan(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(failpoints, "_plan", None)


def plan(text: str, log: Path | None = None) -> None:
    assert arm({"ORDERWRIGHT_TEST_MODE": "1", "ORDERWRIGHT_FAILPOINTS": text, failpoints.LOG: str(log or "")})


def firing_hits(times: int, key: str = "") -> list[int]:
    """Hit a fail point repeatedly and return the 1-based numbers of the hits that raised."""
    fired = []
    for number in range(1, times + 1):
        try:
            reach("before_orphans", key)
        except InjectedFault:
            fired.append(number)
    return fired


def points_in_source() -> list[str]:
    """Return the fail point names used in the source code."""
    sources = [path.read_text() for path in CODE]
    trees = [ast.parse(source) for source in sources if "reach(" in source or "passing(" in source]
    calls = [node for tree in trees for node in ast.walk(tree) if isinstance(node, ast.Call)]
    fail_point_calls = [
        call for call in calls if isinstance(call.func, ast.Name) and call.func.id in {"reach", "passing"}
    ]
    return [
        str(node.value)
        for call in fail_point_calls
        for node in ast.walk(call.args[0])
        if isinstance(node, ast.Constant)
    ]


def test_registered_points_match_those_in_the_source() -> None:
    assert set(points_in_source()) == set(failpoints.POINTS)
    assert len(failpoints.POINTS) >= 25


@pytest.mark.parametrize("environment", [{}, {"ORDERWRIGHT_TEST_MODE": "0"}, {"ORDERWRIGHT_TEST_MODE": "yes"}])
def test_plan_is_ignored_outside_test_mode(environment: dict[str, str]) -> None:
    assert not arm({**environment, "ORDERWRIGHT_FAILPOINTS": "before_orphans:raise"})
    assert firing_hits(3) == []


def test_rule_without_a_trigger_fires_on_every_hit() -> None:
    plan("before_orphans:raise")
    assert firing_hits(3) == [1, 2, 3]


@pytest.mark.parametrize(
    ("when", "fired"), [("@3", [3]), ("@3+", [3, 4, 5]), ("@3+;times=2", [3, 4]), (";times=1", [1]), ("@0%", [])]
)
def test_rule_fires_on_the_specified_hits(when: str, fired: list[int]) -> None:
    plan(f"before_orphans:raise{when}")
    assert firing_hits(5) == fired


def test_rule_can_target_one_order() -> None:
    plan("before_orphans:raise@key=A-7")
    assert firing_hits(2, "A-8") == []
    assert firing_hits(2, "A-7") == [1, 2]


def test_percentage_rule_fires_at_about_that_rate() -> None:
    plan("before_orphans:raise@20%;seed=7")
    assert 120 < len(firing_hits(1000)) < 280


def test_drop_response_raises_outcome_unknown() -> None:
    plan("after_call_before_commit:drop-response")
    with pytest.raises(OutcomeUnknown):
        reach("after_call_before_commit", "A-1")


def test_messages_can_be_duplicated_reordered_or_lost() -> None:
    assert passing("before_publish", [1, 2]) == [1, 2]
    plan("before_publish:dup")
    assert passing("before_publish", [1, 2]) == [1, 2, 1, 2]
    plan("before_publish:reorder(10)")
    passed = [message for start in range(0, 100, 5) for message in passing("before_publish", range(start, start + 5))]
    assert 90 <= len(passed) <= 99
    assert passed != sorted(passed)
    plan("before_publish:lose")
    assert passing("before_publish", [1, 2]) == []


@pytest.mark.parametrize(
    "text", ["nowhere:kill", "before_orphans:melt", "before_orphans", "before_orphans:kill@often", "a:kill;loud=1"]
)
def test_invalid_plan_is_rejected(text: str) -> None:
    with pytest.raises(Misconfigured):
        plan(text)


def test_reached_points_and_fired_rules_are_logged(tmp_path: Path) -> None:
    plan("before_orphans:raise@2", tmp_path / "log")
    firing_hits(3, "A-1")
    assert (tmp_path / "log").read_text().splitlines() == [
        "reached before_orphans",
        "fired before_orphans raise A-1",
    ]


@pytest.mark.parametrize(("arguments", "code"), [([], 0), (["--test-mode"], -signal.SIGKILL)])
def test_the_program_dies_at_a_fail_point_only_in_test_mode(
    arguments: list[str], code: int, empty_database: str
) -> None:
    environment = {**os.environ, "DATABASE_URL": empty_database, failpoints.PLAN: "before_migration:kill"}
    command = [sys.executable, "-m", "orderwright", "migrate", "up", *arguments]
    assert (
        subprocess.run(command, env=environment, cwd=ROOT, check=False, timeout=60, capture_output=True).returncode
        == code
    )


def test_invalid_plan_exits_with_a_one_line_error() -> None:
    environment = {**os.environ, failpoints.TEST_MODE: "1", failpoints.PLAN: "nowhere:kill"}
    command = [sys.executable, "-m", "orderwright", "--help"]
    result = subprocess.run(command, env=environment, cwd=ROOT, check=False, timeout=60, capture_output=True, text=True)
    assert (result.returncode, result.stderr.count("\n")) == (1, 1)
    assert "unknown fail point 'nowhere'" in result.stderr
