"""Progress invariants (K5, K17, K34, K35): readers skip no event, checkpoints advance, and work finishes in time."""

from bisect import bisect_right
from collections.abc import Iterator
from datetime import datetime, timedelta
from itertools import pairwise

from tests.kit.checker.completion import open_orders
from tests.kit.checker.evidence import Evidence, MissingEvidence, Row, parse_timestamp
from tests.kit.checker.expect import Expect
from tests.kit.checker.verdict import Findings


def readers_skip_no_events(evidence: Evidence) -> Findings:
    """K5: no event is committed at a position that a checkpoint has already passed."""
    positions = [event.position for event in evidence.events]
    for sample in evidence.watched or []:
        if delivered := sample.get("given"):
            now = bisect_right(positions, delivered["up_to"]) - bisect_right(positions, delivered["after"])
            if now != delivered["events"]:
                where = f"between {delivered['after']} and {delivered['up_to']}"
                yield sample["at"], f"a reader received {delivered['events']} events {where}, but there are now {now}"


def checkpoints_are_monotonic(evidence: Evidence) -> Findings:
    """K17: a checkpoint never passes the head and never decreases.

    The exceptions are a rebuild and a server crash, which loses the latest read model updates.
    """
    before: dict[str, Row] = {}
    up_since = None
    for sample in evidence.require_samples():
        if sample.get("up_since") != up_since:
            before, up_since = {}, sample.get("up_since")
        for name, row in sample["checkpoints"].items():
            if row["position"] > sample["head"]:
                yield name, f"is at {row['position']}, the last event is {sample['head']} (at {sample['at']})"
            previous = before.get(name)
            if previous and row["position"] < previous["position"] and row["rebuilds"] == previous["rebuilds"]:
                yield name, f"went back from {previous['position']} to {row['position']} (at {sample['at']})"
        before |= sample["checkpoints"]
    head = max((event.position for event in evidence.events), default=0)
    for row in evidence.checkpoints():
        if row["position"] > head:
            yield row["name"], f"is at {row['position']}, the last event is {head}"


def system_becomes_idle(evidence: Evidence, expect: Expect) -> Findings:
    """K35: soon after the faults end, no job is due or running, queues are empty and read models are current.

    Jobs that wait for an operator or for a future time count as idle.
    """
    faults_ended = _faults_ended_at(evidence)
    if faults_ended is None:
        raise MissingEvidence("the history has no `calm` mark for the end of the faults")
    waited = (evidence.snapshot_time - faults_ended).total_seconds()
    unfinished = [*_unfinished_work(evidence)]
    if unfinished and waited < expect.quiet_within_s:
        raise MissingEvidence(f"not idle yet, but only {waited:.0f} of {expect.quiet_within_s:g} s have passed")
    yield from ((subject, f"{problem}, {waited:.0f} s after the faults") for subject, problem in unfinished)


def _unfinished_work(evidence: Evidence) -> Iterator[tuple[str, str]]:
    now = evidence.snapshot_time
    for row in evidence.rows("step_runs"):
        name = "{order_id}/{step}/{part}/{ordinal}".format(**row)
        if row["state"] == "running":
            yield name, f"is still running under lease owner {row['holder']}"
        elif row["state"] == "ready" and parse_timestamp(row["due_at"]) < now - timedelta(seconds=1):
            yield name, f"has been due since {row['due_at']} and is unclaimed"
    head = max((event.position for event in evidence.events), default=0)
    for row in evidence.checkpoints():
        if row["position"] < head and row["state"] != "stopped":
            yield row["name"], f"is at {row['position']} of {head}"
    for row in evidence.rows("queues"):
        if row["depth"]:
            yield row["queue"], f"holds {row['depth']} messages"
    yield from (
        (order_id, "is open but has no job and no hold")
        for order_id, waiting_for in open_orders(evidence).items()
        if not waiting_for
    )


def outages_are_short(evidence: Evidence, expect: Expect) -> Findings:
    """K34: while jobs are due, the gap between two events never exceeds the limit."""
    samples = [(parse_timestamp(sample["at"]), sample) for sample in evidence.require_samples()]
    if not samples:
        return
    since, head = samples[0][0], samples[0][1]["head"]
    for (_, sample), (at, after) in pairwise(samples):
        if after["head"] != head:
            since, head = at, after["head"]
        elif not sample.get("busy"):
            since = at
        elif (at - since).total_seconds() > expect.outage_s:
            yield (
                after["at"],
                f"no event for {(at - since).total_seconds():.0f} s although {after['busy']} runs were due",
            )
            since = at


def _faults_ended_at(evidence: Evidence) -> datetime | None:
    marks = [line["at"] for line in evidence.require_history() if line.get("mark") == "calm"]
    return parse_timestamp(marks[-1]) if marks else None
