"""Tests of the invariant checker: valid recorded histories pass, and each corruption violates the expected invariant.

`golden/good.jsonl` was recorded from real processes. Its nine closed orders cover delivery, a split, a cancelled
remainder, a backorder, a risk review, a decline, a second payment attempt, a cancellation and a lost capture response.
A tenth order still waits for stock.

`golden/watched.jsonl` also contains observer samples and logs. Record it with `python -m tests.faults.mutants --run everything
--keep DIRECTORY`. Each of its corruptions violates exactly one invariant.

`golden/returns.jsonl` (scenario `sent_by_a_warehouse`) covers a warehouse service and a refund.

`golden/restored.jsonl` is the `evidence.jsonl` of case `simulator-plain-dump` in `tests/faults/recovery/test_matrix.py`.
"""

from dataclasses import replace
from functools import cache
from pathlib import Path

import pytest

from tests.integration.kit.checker.order_corruptions import (
    ORDER_CORRUPTIONS,
    Corruption,
    a_parcel_was_captured_twice,
    an_acknowledged_order_is_lost,
)
from tests.integration.kit.checker.refund_corruptions import REFUND_CORRUPTIONS
from tests.integration.kit.checker.restore_corruptions import RESTORE_CORRUPTIONS
from tests.integration.kit.checker.runtime_corruptions import RUNTIME_CORRUPTIONS, add_calls_around_half_open
from tests.integration.kit.checker.step_corruptions import STEP_CORRUPTIONS
from tests.kit.checker.__main__ import main
from tests.kit.checker.api import check_invariants
from tests.kit.checker.evidence import Evidence
from tests.kit.checker.expect import Expect
from tests.kit.checker.mutable_evidence import MutableEvidence
from tests.kit.checker.sources import read_recorded, record

pytestmark = pytest.mark.night

GOOD = Path(__file__).parent / "golden" / "good.jsonl"
WATCHED = GOOD.with_name("watched.jsonl")
RETURNS = GOOD.with_name("returns.jsonl")
EXPECTATIONS = Expect(
    required=frozenset({"ledger", "history", "watched", "logs", "server", "calm"}),
    quiet_within_s=24,
    errors=("dead letter", "refused a message"),
)


@cache
def good() -> Evidence:
    return read_recorded(GOOD.read_text(encoding="utf-8").splitlines())


def test_valid_history_passes() -> None:
    verdict = check_invariants(good())
    assert verdict.valid is True, verdict.as_text()
    assert {judgement.state for judgement in verdict.results} == {"kept", "not asked"}
    assert verdict.open_orders == {"B1-open": "allocate/0/2 is ready"}


@pytest.mark.parametrize(
    ("invariant", "corrupt"),
    [*ORDER_CORRUPTIONS, *STEP_CORRUPTIONS],
    ids=lambda value: getattr(value, "__name__", value),
)
def test_order_corruption_is_detected(invariant: str, corrupt: Corruption) -> None:
    run = MutableEvidence(good())
    corrupt(run)
    verdict = check_invariants(run.evidence())
    assert verdict.valid is False
    assert invariant in verdict.broken(), verdict.as_text()


@cache
def watched() -> Evidence:
    return read_recorded(WATCHED.read_text(encoding="utf-8").splitlines())


def test_observed_history_passes_every_invariant() -> None:
    verdict = check_invariants(watched(), expect=EXPECTATIONS)
    assert verdict.valid is True, verdict.as_text()
    assert {judgement.state for judgement in verdict.results} == {"kept"}


@pytest.mark.parametrize(
    ("invariant", "corrupt"), RUNTIME_CORRUPTIONS, ids=lambda value: getattr(value, "__name__", value)
)
def test_runtime_corruption_violates_exactly_one_invariant(invariant: str, corrupt: Corruption) -> None:
    run = MutableEvidence(watched())
    corrupt(run)
    verdict = check_invariants(run.evidence(), expect=EXPECTATIONS)
    assert verdict.broken() == [invariant], verdict.as_text()


@pytest.mark.parametrize(("blind_s", "broken"), [(1.5, []), (0.5, ["K25"])])
def test_calls_just_before_half_open_are_probes_only_if_their_process_knew_of_the_opening(blind_s, broken) -> None:
    run = MutableEvidence(watched())
    add_calls_around_half_open(run, after_ms=-100)
    assert check_invariants(run.evidence(), expect=replace(EXPECTATIONS, blind_s=blind_s)).broken() == broken


@cache
def returns() -> Evidence:
    return read_recorded(RETURNS.read_text(encoding="utf-8").splitlines())


def test_a_good_run_with_a_warehouse_and_a_refund_is_valid() -> None:
    verdict = check_invariants(returns(), expect=replace(EXPECTATIONS, all_closed=True, attempts=12))
    assert verdict.valid is True, verdict.as_text()


@pytest.mark.parametrize(
    ("invariant", "corrupt"), REFUND_CORRUPTIONS, ids=lambda value: getattr(value, "__name__", value)
)
def test_refund_or_warehouse_corruption_is_detected(invariant: str, corrupt: Corruption) -> None:
    run = MutableEvidence(returns())
    corrupt(run)
    verdict = check_invariants(run.evidence(), expect=replace(EXPECTATIONS, all_closed=True, attempts=12))
    assert invariant in verdict.broken(), verdict.as_text()


@cache
def restored() -> Evidence:
    return read_recorded(GOOD.with_name("restored.jsonl").read_text(encoding="utf-8").splitlines())


def test_a_good_run_with_a_restore_is_valid() -> None:
    verdict = check_invariants(restored(), expect=Expect(all_closed=True))
    assert verdict.valid is True, verdict.as_text()


@pytest.mark.parametrize(
    ("invariant", "corrupt"), RESTORE_CORRUPTIONS, ids=lambda value: getattr(value, "__name__", value)
)
def test_corruption_after_a_restore_is_detected(invariant: str, corrupt: Corruption) -> None:
    run = MutableEvidence(restored())
    corrupt(run)
    verdict = check_invariants(run.evidence(), expect=Expect(all_closed=True))
    assert invariant in verdict.broken(), verdict.as_text()


def test_every_invariant_has_a_corruption() -> None:
    checked = {judgement.name for judgement in check_invariants(good()).results}
    corruptions = (*ORDER_CORRUPTIONS, *RUNTIME_CORRUPTIONS, *REFUND_CORRUPTIONS, *STEP_CORRUPTIONS)
    assert checked == {invariant for invariant, _ in corruptions}


def test_evidence_that_is_required_and_missing_leaves_the_verdict_unknown() -> None:
    without_samples = Evidence(watched().tables, watched().ledger, watched().history, logs=watched().logs)
    assert check_invariants(without_samples, expect=EXPECTATIONS).valid is None
    assert check_invariants(without_samples, expect=replace(EXPECTATIONS, required=frozenset())).valid is True


def test_open_order_violates_all_closed() -> None:
    assert check_invariants(good(), expect=Expect(all_closed=True)).broken() == ["K8"]


def test_verdict_is_unknown_without_ledger_and_history() -> None:
    verdict = check_invariants(Evidence(good().tables))
    assert verdict.valid is None
    assert verdict.as_json()["valid?"] == "unknown"


def test_serialized_evidence_gives_the_same_verdict() -> None:
    reloaded = read_recorded(record(good()))
    assert check_invariants(reloaded).as_json() == check_invariants(good()).as_json()


def test_verdict_reports_jepsen_style_counts() -> None:
    run = MutableEvidence(good())
    an_acknowledged_order_is_lost(run)
    run.history[1]["outcome"] = "unknown"
    run.history = [line for line in run.history if line.get("order_id") != "A3-remainder"]
    duplicate_capture = run.ledger["captures"][-1] | {"reference": "again"}
    run.ledger["captures"].append(duplicate_capture)
    counts = check_invariants(run.evidence()).counts
    names = ("attempts", "acknowledged", "ok", "lost", "unexpected", "duplicated", "recovered")
    assert {name: counts[name] for name in names} == dict(zip(names, (10, 8, 7, 1, 1, 1, 1), strict=True))


def test_exit_code_reflects_the_verdict(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["--recorded", str(GOOD)]) == 0
    assert capsys.readouterr().out.endswith("valid? true\n")
    run, bad = MutableEvidence(good()), tmp_path / "bad.jsonl"
    a_parcel_was_captured_twice(run)
    bad.write_text("\n".join(record(run.evidence())), encoding="utf-8")
    assert main(["--recorded", str(bad), "--json"]) == 1
    assert '"valid?": false' in capsys.readouterr().out
