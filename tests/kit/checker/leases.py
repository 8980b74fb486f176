"""Lease invariant (K24): fencing tokens never decrease, a former lease owner cannot write, and no lock leaks."""

from bisect import bisect_right
from collections import defaultdict
from datetime import datetime

from tests.kit.checker.evidence import Event, Evidence, Row, parse_timestamp
from tests.kit.checker.expect import Expect
from tests.kit.checker.verdict import Findings

EpochTimeline = list[tuple[datetime, int, int]]  # the time, the last visible position and the token
Deletion = tuple[datetime, int]  # the time and the position of the event that deleted a job
APPEND_LOCK = 7301
MIGRATION_LOCK = 0x6F77  # upper half of the lock key that is held throughout a migration
TWO_PART_KEY = 2


def writes_are_fenced(evidence: Evidence, expect: Expect) -> Findings:
    written = _writes_by_run(evidence)
    timelines = _epoch_timelines(evidence)
    for (run, deletion), events in written.items():
        highest, timeline = 0, _after(deletion, timelines.get(run, []))
        for epoch, event in events:
            if epoch < highest:
                yield (
                    run,
                    f"{event.type} at {event.position} used fencing token {epoch} after token {highest}",
                )
            highest = max(highest, epoch)
            floor = _minimum_epoch(timeline, parse_timestamp(event.recorded_at))
            if floor > epoch:
                yield run, f"{event.type} at {event.position} used the stale fencing token {epoch}"
    yield from _reclaimed_from_live_owner(evidence)
    yield from _lease_violations(evidence)
    yield from _leaked_locks(evidence, expect)


def _writes_by_run(evidence: Evidence) -> dict[tuple[str, Deletion | None], list[tuple[int, Event]]]:
    """Return each run's events with their fencing tokens, parsed from the command ID `run@epoch`.

    A recovery check deletes the order's waiting jobs and then creates them again, with new tokens. A job that requests a
    payment sync before it starts is deleted and created again too, and so are jobs that wait for a former provider. The key
    therefore includes the latest such event.
    """
    written = defaultdict[tuple[str, Deletion | None], list[tuple[int, Event]]](list)
    deleted_at: dict[str, Deletion] = {}  # by order ID or by run
    for event in evidence.events:
        run, at, epoch = str(event.meta.get("command_id", "")).rpartition("@")
        if at and epoch.isdigit() and event.meta.get("causation_id") == run:
            deletions = [deleted_at[name] for name in (run, run.partition("/")[0]) if name in deleted_at]
            written[run, max(deletions, default=None)].append((int(epoch), event))
            if event.type == "PaymentSyncRequested" and event.data["reason"].startswith("before "):
                deleted_at[run] = (parse_timestamp(event.recorded_at), event.position)
        if event.type in {"RecoveryChecked", "ProviderChangeDetected"}:
            deleted_at[event.order_id] = (parse_timestamp(event.recorded_at), event.position)
    return written


def _epoch_timelines(evidence: Evidence) -> dict[str, EpochTimeline]:
    """Return each run's lowest valid fencing token over time. Releasing a run invalidates its last token."""
    timelines, last = defaultdict[str, EpochTimeline](list), dict[str, int]()
    for sample in evidence.watched or []:
        at = parse_timestamp(sample["at"])
        for name, row in sample.get("step_runs", {}).items():
            if row["epoch"] is not None:
                last[name] = row["epoch"]
                timelines[name].append((at, sample["head"], row["epoch"]))
            elif name in last:
                timelines[name].append((at, sample["head"], last[name] + 1))
    return timelines


def _after(deletion: Deletion | None, timeline: EpochTimeline) -> EpochTimeline:
    """Omit the samples of a deleted job. An event's time precedes its commit, so a later sample can still show the job."""
    if deletion is None:
        return timeline
    deleted_at, position = deletion
    return [(at, head, epoch) for at, head, epoch in timeline if at > deleted_at and head >= position]


def _minimum_epoch(timeline: EpochTimeline, at: datetime) -> int:
    index = bisect_right(timeline, at, key=lambda entry: entry[0])
    return max((epoch for _, _, epoch in timeline[:index]), default=0)


def _reclaimed_from_live_owner(evidence: Evidence) -> Findings:
    """Report runs that were reclaimed as crashed although their lease owner renewed its lease afterward."""
    holders: dict[str, Row] = {}
    lost: list[tuple[datetime, str, str]] = []
    for sample in evidence.watched or []:
        at = parse_timestamp(sample["at"])
        for name, row in sample.get("step_runs", {}).items():
            if row.get("lost_by") is not None and str(row["lost_by"]) in holders:
                lost.append((at, name, str(row["lost_by"])))
        for key, row in sample.get("holders", {}).items():
            before = holders.get(key)
            renewed = before is not None and row["expires_at"] > before["expires_at"]
            for since, name, holder in lost if renewed else []:
                if holder == key and at > since:
                    yield (
                        name,
                        f"was reclaimed from {holder} at {since.isoformat()}, which renewed at {sample['at']}",
                    )
            lost = [entry for entry in lost if not (renewed and entry[2] == key)]
        holders |= sample.get("holders", {})


def _lease_violations(evidence: Evidence) -> Findings:
    epochs: dict[str, int] = {}
    for sample in evidence.watched or []:
        for name, row in sample.get("leases", {}).items():
            if row["epoch"] < epochs.get(name, 0):
                yield name, f"reverted to fencing token {row['epoch']} (at {sample['at']})"
            epochs[name] = max(row["epoch"], epochs.get(name, 0))
    holders = {row["id"] for row in evidence.rows("holders")}
    for row in evidence.rows("leases"):
        if (
            row["holder"] is not None
            and row["holder"] not in holders
            and parse_timestamp(row["expires_at"]) > evidence.snapshot_time
        ):
            yield row["name"], f"is held by {row['holder']}, which does not exist"


def _leaked_locks(evidence: Evidence, expect: Expect) -> Findings:
    """Report unexpected locks of idle sessions, and any lock or lease that remains after all processes exit."""
    for sample in evidence.watched or []:
        for lock in sample.get("idle_locks", []):
            has_single_key = lock["kind"] != TWO_PART_KEY and lock["class"] != MIGRATION_LOCK
            if has_single_key or lock["class"] == APPEND_LOCK:
                yield (
                    str(lock["pid"]),
                    f"is idle but holds the lock ({lock['class']}, {lock['object']}) (at {sample['at']})",
                )
    if not _all_processes_exited(evidence):
        return
    for lock in evidence.rows("server_locks"):
        yield str(lock["pid"]), f"the lock ({lock['class']}, {lock['object']}) outlives all processes"
    for row in evidence.rows("step_runs"):
        if row["state"] == "running" and not _expires_later(evidence, row):
            yield "{order_id}/{step}/{part}/{ordinal}".format(**row), "is running after all processes exited"


def _expires_later(evidence: Evidence, run: Row) -> bool:
    """Return whether the run's lease is still valid. A killed process keeps its lease until it expires."""
    holders = {row["id"]: row for row in evidence.rows("holders")}
    holder = holders.get(run["holder"])
    return holder is not None and parse_timestamp(holder["expires_at"]) > evidence.snapshot_time


def _all_processes_exited(evidence: Evidence) -> bool:
    return any(line.get("mark") == "stopped" for line in evidence.history or [])
