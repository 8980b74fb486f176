"""Dead letter and retry invariants (K21 to K23): dead letters are complete and expected, and retries are bounded."""

import hashlib
from collections import Counter, defaultdict
from collections.abc import Iterator

from tests.kit.checker.evidence import Evidence, Row, parse_timestamp
from tests.kit.checker.expect import Expect
from tests.kit.checker.verdict import Findings

MIN_JITTER_SAMPLES = 20
SLACK_S = 1.0
RATE_LIMITED = "RateLimited"  # in step_runs.last_error; Retry-After may exceed the backoff cap


def dead_letters_are_complete(evidence: Evidence, expect: Expect) -> Findings:
    """K21: a dead letter has a reason, timestamps, and either a StepFailed event or the original message body."""
    failed = Counter("{0}/{step}/{part}/{ordinal}".format(e.order_id, **e.data) for e in evidence.of_type("StepFailed"))
    for row in evidence.rows("dead_letters"):
        name = f"dead letter {row['id']}"
        yield from ((name, problem) for problem in _missing_details(row))
        if row["kind"] == "message":
            if row.get("owner") not in evidence.keys.erased:
                yield from ((name, problem) for problem in _body_problems(row, evidence.keys.body(row)))
            continue
        if row["attempts"] > expect.attempts:
            yield name, f"{row['attempts']} attempts were made, {expect.attempts} are allowed"
        run = "{order_id}/{step}/{part}/{ordinal}".format(**row)
        if f"order-{row['order_id']}" in evidence.streams and not failed[run]:
            yield name, f"{run} is a dead letter but has no StepFailed event"
    dead_runs = {
        "{order_id}/{step}/{part}/{ordinal}".format(**row) for row in evidence.rows("dead_letters") if row["step"]
    }
    yield from ((run, "failed permanently but has no dead letter") for run in failed if run not in dead_runs)


def _missing_details(row: Row) -> Iterator[str]:
    if not row["reason"].strip():
        yield "has no reason"
    if row["died_at"] is None:
        yield "has no failure time"
    elif (
        row["kind"] == "run"
        and row["first_tried_at"]
        and parse_timestamp(row["first_tried_at"]) > parse_timestamp(row["died_at"])
    ):
        yield "has a first attempt later than its failure"
    if row["kind"] == "run" and not (row["order_id"] and row["step"]):
        yield "has no order ID or step"


def _body_problems(row: Row, body: bytes) -> Iterator[str]:
    size, expected_hash = row.get("body_size"), row.get("body_sha256")
    if row["body"] is None or (not body and size):
        yield "has no message body"
    elif size is not None and len(body) not in {size, min(size, 65536), min(size, 2621440)}:
        yield f"keeps {len(body)} of {size} bytes"
    elif expected_hash and size == len(body) and _hash(body) != expected_hash:
        yield "has a body that differs from the received message"
    if not row["origin"]:
        yield "has no source queue"


def dead_letters_are_expected(evidence: Evidence, expect: Expect) -> Findings:
    """K22: the dead letters are exactly the injected ones.

    An injected failure is identified by `order_id` and optionally `step`, or by the `text` of a message.
    """
    injected = evidence.history_entries("planted")
    yield from _compare_dead_runs(
        evidence, {(entry["order_id"], entry.get("step")) for entry in injected if "order_id" in entry}, expect
    )
    injected_hashes = Counter(_hash(entry["text"].encode()) for entry in injected if "text" in entry)
    text_by_hash = {_hash(entry["text"].encode()): entry["text"] for entry in injected if "text" in entry}
    found = Counter[str]()
    for row in evidence.rows("dead_letters"):
        if row["kind"] == "message" and not row.get("original_of"):
            body_hash = row.get("body_sha256") or _hash(evidence.keys.body(row))
            found[body_hash] += 1
            if body_hash not in injected_hashes and not expect.letters:
                yield (
                    f"dead letter {row['id']}",
                    f"unexpected dead letter from {row['origin']}: {row['reason']}",
                )
    yield from (
        (text_by_hash[text], "was injected but is not a dead letter") for text in injected_hashes if not found[text]
    )


def _compare_dead_runs(evidence: Evidence, injected: set[tuple[str, str | None]], expect: Expect) -> Findings:
    unresolved = [
        row for row in evidence.rows("dead_letters") if row["kind"] == "run" and row.get("state", "open") == "open"
    ]
    dead = {(row["order_id"], step) for row in evidence.rows("dead_letters") for step in (row["step"], None)}
    for row in unresolved:
        if not {(row["order_id"], row["step"]), (row["order_id"], None)} & injected and not expect.letters:
            yield "{order_id}/{step}/{part}/{ordinal}".format(**row), f"is an unexpected dead letter: {row['reason']}"
    yield from (
        (order_id, f"should be a dead letter ({step or 'any step'})")
        for order_id, step in sorted(injected - dead, key=str)
    )


def _hash(body: bytes) -> str:
    return hashlib.sha256(body).hexdigest()


def retries_are_bounded(evidence: Evidence, expect: Expect) -> Findings:
    """K23: attempts stay within the limit, also as counted by the gateway, and delays are capped and jittered."""
    retries = Counter(_prefix(event.order_id, event.data["step"]) for event in evidence.of_type("StepRetried"))
    for row in (evidence.ledger or {}).get("requests", []):
        order_id = row["key"].split(":")[0].split("+")[0]
        bound = (expect.attempts + expect.crashes) * (1 + retries[_prefix(order_id, row["operation"])])
        if row["attempts"] > bound and not _was_parked(evidence, order_id):
            yield row["key"], f"was called {row['attempts']} times, {bound} are allowed"
    for row in evidence.rows("step_runs"):
        if row["attempts"] > expect.attempts or row.get("crashes", 0) > expect.crashes + 1:
            yield (
                "{order_id}/{step}/{part}/{ordinal}".format(**row),
                f"has {row['attempts']} attempts and {row.get('crashes', 0)} crashes",
            )
    yield from _backoff_violations(evidence, expect)


def _prefix(order_id: str, step: str) -> str:
    return f"{order_id}/{step}"


def _was_parked(evidence: Evidence, order_id: str) -> bool:
    """Return whether a job of the order was parked. Retries during an outage are not counted, so no limit applies."""
    samples = evidence.watched or []
    return any(
        row["order_id"] == order_id and row.get("parked_on")
        for sample in samples
        for row in sample.get("step_runs", {}).values()
    )


def _backoff_violations(evidence: Evidence, expect: Expect) -> Findings:
    """Check retry delays. A sample shows the remaining delay, so the first sample is closest to the full delay."""
    waits: dict[tuple[str, int], tuple[str, float]] = {}
    runs_by_due_time = defaultdict[str, set[str]](set)
    for sample in evidence.watched or []:
        at = parse_timestamp(sample["at"])
        for name, row in sample.get("step_runs", {}).items():
            if row["state"] != "ready" or not row["attempts"] or row.get("parked_on") or not row["last_error"]:
                continue
            remaining_s = (parse_timestamp(row["due_at"]) - at).total_seconds()
            waits.setdefault((name, row["attempts"]), (row["last_error"], remaining_s))
            runs_by_due_time[row["due_at"]].add(name)
    for (name, attempts), (error, remaining_s) in waits.items():
        if remaining_s > expect.backoff_cap_s + SLACK_S and RATE_LIMITED not in error:
            yield name, f"waits {remaining_s:.1f} s after attempt {attempts}, the cap is {expect.backoff_cap_s:g} s"
    largest_group = max(map(len, runs_by_due_time.values()), default=0)
    if len(waits) >= MIN_JITTER_SAMPLES and largest_group > len(waits) / 2:
        yield "retries", f"{largest_group} of {len(waits)} are scheduled for the same instant"
