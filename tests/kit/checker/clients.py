"""Client invariants: read-your-writes (K27), monotonic reads (K28) and an event for every operator action (K30).

A `read` history line records one read model query: `client`, `model`, the position it `waited` for and the `position`
of the result. An `action` line records one operator command: `action`, `order_id` (or `letter`), `by` and `outcome`
(done, refused or unknown).
"""

from collections import Counter

from tests.kit.checker.evidence import Event, Evidence, Row
from tests.kit.checker.verdict import Findings

EVENTS_BY_ACTION = {
    "cancel": ("CancellationRequested",),
    "release": ("HoldReleased",),
    "hold": ("HoldPlaced",),
    "retry": ("StepRetried", "MessageRetried"),
    "discard": ("StepDiscarded", "MessageDiscarded"),
    "restore": ("StepRestored", "MessageRestored"),
}
SYSTEM_ACTORS = {"timer", "payment", "backorder", "risk", "carrier", "stock", "warehouse", "step"}


def clients_read_their_writes(evidence: Evidence) -> Findings:
    for read in evidence.history_entries("read"):
        if read.get("waited") is not None and read["position"] < read["waited"]:
            yield read["client"], f"waited for {read['waited']} and was shown {read['model']} as of {read['position']}"


def reads_are_monotonic(evidence: Evidence) -> Findings:
    last_positions: dict[tuple[str, str], int] = {}
    for read in evidence.history_entries("read"):
        key = (read["client"], read["model"])
        if read["position"] < last_positions.get(key, 0):
            yield (
                read["client"],
                f"was shown {read['model']} as of {last_positions[key]}, then as of {read['position']}",
            )
        last_positions[key] = read["position"]


def actions_are_events(evidence: Evidence) -> Findings:
    """Check that each successful action has an event and, if actions were recorded, each such event an action."""
    actions = [line for line in evidence.history_entries("action") if line["action"] in EVENTS_BY_ACTION]
    done, requested = Counter[tuple[str, str]](), Counter[tuple[str, str]]()
    for line in actions:
        key = (line["action"], str(line.get("order_id") or line.get("letter")))
        done[key] += line["outcome"] == "done"
        requested[key] += line["outcome"] != "refused"
    recorded = _operator_events(evidence)
    for key, times in done.items():
        if times and not recorded[key]:
            yield key[1], f"{key[0]} was reported as done but has no event"
    for key in recorded if actions else ():
        if not requested[key]:
            yield key[1], f"has a {key[0]} event that no operator requested"


def _operator_events(evidence: Evidence) -> Counter[tuple[str, str]]:
    """Count the events caused by operators, by action and subject."""
    names = {name: action for action, events in EVENTS_BY_ACTION.items() for name in events}
    return Counter(
        (names[event.type], _subject(event))
        for event in evidence.events
        if event.type in names and _is_by_operator(event.data)
    )


def _is_by_operator(data: Row) -> bool:
    return data.get("by") not in SYSTEM_ACTORS


def _subject(event: Event) -> str:
    return event.order_id or event.subject
