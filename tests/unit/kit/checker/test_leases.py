"""The lease invariant distinguishes a job from an earlier job with the same key that a payment sync has deleted."""

import pytest

from tests.kit.checker.evidence import Evidence
from tests.kit.checker.expect import Expect
from tests.kit.checker.leases import writes_are_fenced

JOB = "o1/refund/1/1"


def event(position, kind, *, token, second):
    return {
        "position": position,
        "stream": "payment-o1",
        "version": position,
        "type": kind,
        "schema": 1,
        "data": {"reason": "before refund 1/1"},
        "meta": {"command_id": f"{JOB}@{token}", "causation_id": JOB},
        "recorded_at": f"2026-01-01T12:00:0{second}+00:00",
    }


@pytest.mark.parametrize(("head", "findings"), [(0, []), (1, [(JOB, "Refunded at 2 used the stale fencing token 5")])])
def test_a_sample_counts_only_once_the_deletion_has_committed(head, findings):
    events = [event(1, "PaymentSyncRequested", token=9, second=1), event(2, "Refunded", token=5, second=3)]
    sample = {"at": "2026-01-01T12:00:02+00:00", "head": head, "step_runs": {JOB: {"epoch": 9}}}
    assert list(writes_are_fenced(Evidence({"events": events}, watched=[sample]), Expect())) == findings
