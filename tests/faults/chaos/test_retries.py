"""Test that `--again` reruns a chaos scenario only if the test environment failed and no invariant was violated."""

from dataclasses import replace
from unittest.mock import Mock

import pytest

from tests.faults.chaos import __main__ as runner
from tests.faults.chaos import group_runner
from tests.faults.chaos.matrix import Outcome, load_rows
from tests.kit.checker.verdict import InvariantResult, Verdict
from tests.kit.retryable_failures import WaitTimeout


@pytest.mark.parametrize(
    ("error", "invariant", "drains", "retryable"),
    [
        (WaitTimeout(), "kept", True, True),
        (WaitTimeout(), "broken", True, False),
        (WaitTimeout(), "not judged", True, False),
        (WaitTimeout(), "kept", False, False),
        (AssertionError(), "kept", True, False),
        (None, "broken", True, False),
        (None, "kept", False, False),
        pytest.param(None, "kept", True, True, id="the fault never fired"),
    ],
)
def test_which_failed_rows_are_retryable(monkeypatch, tmp_path, *, error, invariant, drains, retryable):
    shop = Mock(folder=tmp_path, is_idle=lambda: drains)
    verdict = Verdict(counts={}, results=[InvariantResult("K10", "one capture", invariant)], open_orders={})
    for name, result in {
        "Run": Mock(shop=shop, injected=0, notes=[]),
        "StallMonitor": Mock(stop=lambda: 0),
        "judge_shop": (None, verdict),
        "count_outcomes": {},
        "record": [],
    }.items():
        monkeypatch.setattr(group_runner, name, Mock(return_value=result))
    monkeypatch.setattr(group_runner, "IDLE_TIMEOUT_S", 0)
    row = replace(load_rows()["F24"], inject=Mock(side_effect=error))
    outcome = group_runner._run(Mock(shop=shop), row, 1, Mock(), Mock())
    assert (outcome.passed, outcome.retryable) == (False, retryable)


@pytest.mark.parametrize("retryable", [True, False])
def test_only_a_retryable_row_is_rerun_and_with_the_same_seed(monkeypatch, tmp_path, retryable):
    row = load_rows()["F24"]
    monkeypatch.setattr(runner, "run_group", lambda *_, seed, done, **__: done(Outcome(row=row, passed=seed == 7)))
    matrix = runner.Matrix([row], 7, tmp_path)
    matrix.outcomes = [Outcome(row=row, retryable=retryable)]
    matrix.rerun_failed(4)
    assert [outcome.passed for outcome in matrix.outcomes] == [retryable]
