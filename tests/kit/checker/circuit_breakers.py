"""Circuit breaker invariant (K25): transitions are legal, an open breaker blocks calls, a half-open one limits them."""

from collections.abc import Iterator
from datetime import datetime, timedelta
from itertools import groupby, pairwise

from tests.kit.checker.evidence import Evidence, MissingEvidence, Row, parse_timestamp
from tests.kit.checker.expect import Expect
from tests.kit.checker.verdict import Findings

SERVICE_BY_OPERATION = {
    "risk": "risk",
    **dict.fromkeys(("authorize", "capture", "void", "refund"), "payment"),
    **dict.fromkeys(("label", "refund_label", "hand_over", "track"), "carrier"),
    **dict.fromkeys(("pick", "follow", "stand_down"), "warehouse"),
    "notify": "mail",
}
SERVICE_BY_LOOKUP = {  # by the operation named in the idempotency key
    **dict.fromkeys(("auth", "capture", "void", "refund"), "payment"),
    **dict.fromkeys(("pick", "stand-down"), "warehouse"),
}
LEGAL_TRANSITIONS = {
    "closed": {"open", "recovering"},
    "open": {"half_open"},
    "half_open": {"open", "recovering"},
    "recovering": {"open", "closed"},
}
SPARE_PROBES = 100  # per outage, for jobs that have not called the service before
NETWORK_DELAY = timedelta(seconds=0.2)
PARTITION_DRAIN_TIME = timedelta(seconds=0.5)  # the service reads all delayed requests one after another


def breakers_block_calls(evidence: Evidence, expect: Expect) -> Findings:
    """Check each breaker's transitions and the calls made in each state.

    A process may keep calling for `blind_s` seconds until it learns that the breaker is open. One half-open permit
    covers a status lookup and the call that follows it.
    """
    rows = sorted(evidence.rows("breaker_transitions"), key=lambda row: (row["dependency"], row["id"]))
    if rows and "calls" not in (evidence.ledger or {}):
        raise MissingEvidence("the ledger has no call log")
    for dependency, group in groupby(rows, key=lambda row: str(row["dependency"])):
        transitions = list(group)
        calls = [(at, subject) for at, service, subject in _calls(evidence) if service == dependency]
        yield from ((dependency, problem) for problem in _illegal_transitions(transitions))
        yield from (
            (dependency, problem) for problem in _forbidden_calls(transitions, calls, evidence.snapshot_time, expect)
        )


def _illegal_transitions(transitions: list[Row]) -> Iterator[str]:
    state = "closed"
    for row in transitions:
        before, after, state = (
            row["before"],
            row["after"],
            row["after"] if row["before"] == state else f"really {state}",
        )
        if state.startswith("really"):
            yield f"changed from {before} to {after} at {row['at']}, but its state was {state.removeprefix('really ')}"
            state = after
        if not row["who"] and before != after and after not in LEGAL_TRANSITIONS[before]:
            yield f"made an illegal transition from {before} to {after}"


def _forbidden_calls(
    transitions: list[Row], calls: list[tuple[datetime, str]], now: datetime, expect: Expect
) -> Iterator[str]:
    propagation_delay = timedelta(seconds=expect.blind_s)
    known_to_all = datetime.min.replace(tzinfo=now.tzinfo)  # when every process has learned of the last opening
    spare = 0
    for row, following in pairwise([*transitions, {"at": now.isoformat()}]):
        since, until = parse_timestamp(row["at"]), parse_timestamp(following["at"]) - NETWORK_DELAY
        if row["before"] == "closed":
            spare = 0 if row["who"] else SPARE_PROBES
        if row["after"] == "open":
            known_to_all = since + propagation_delay
            late = [at for at, _ in calls if known_to_all < at < until]
            if late:
                yield f"opened at {since} but was called {len(late)} times from {late[0]} to {late[-1]}"
        elif row["after"] == "half_open":
            # An earlier call is no probe if its process may still have taken the breaker to be closed.
            earliest = min(since, max(since - NETWORK_DELAY, known_to_all))
            probes = {subject for at, subject in calls if earliest < at < until}
            new = probes - {subject for at, subject in calls if at <= earliest}
            passed_on = min(len(new), spare, max(0, len(probes) - expect.permits))
            spare -= passed_on
            if len(probes) - passed_on > expect.permits:
                yield f"became half-open at {since} and was called for {len(probes)} runs (limit {expect.permits})"


def _calls(evidence: Evidence) -> Iterator[tuple[datetime, str, str]]:
    """Yield the time, service and subject of each call.

    Skip calls that arrive just as a network partition ends, because they were sent much earlier.
    """
    partition_ends = [
        parse_timestamp(line["at"]) for line in evidence.history or [] if line.get("mark") == "gateway reachable"
    ]
    for row in (evidence.ledger or {}).get("calls", []):
        lookup_service = SERVICE_BY_LOOKUP.get("".join(row["subject"].split(":")[1:2]), "carrier")
        at = datetime.fromtimestamp(row["at"] / 1000, tz=evidence.snapshot_time.tzinfo)
        if not any(moment <= at < moment + PARTITION_DRAIN_TIME for moment in partition_ends):
            yield at, SERVICE_BY_OPERATION.get(row["operation"], lookup_service), row["subject"]
