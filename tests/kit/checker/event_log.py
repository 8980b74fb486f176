"""Event log invariants (K4 to K7): versions, global positions, event schemas and legal event sequences."""

from itertools import pairwise

from tests.kit.checker.event_schemas import META, SHAPES_BY_VERSION, schema_errors
from tests.kit.checker.evidence import Evidence
from tests.kit.checker.state_machines import FIRST_EVENTS, stream_violations
from tests.kit.checker.verdict import Findings

NON_ORDER_CATEGORIES = {"stock", "reservation", "letter"}  # streams that belong to no order


def versions_are_consecutive(evidence: Evidence) -> Findings:
    for stream, events in evidence.streams.items():
        versions = [event.version for event in events]
        if versions != [*range(1, len(versions) + 1)]:
            yield stream, f"has the versions {versions}"
        first = FIRST_EVENTS.get(events[0].category, [events[0].type])
        if events[0].type not in first:
            yield stream, f"begins with {events[0].type}, not with {' or '.join(first)}"
        if events[0].category not in NON_ORDER_CATEGORIES and f"order-{events[0].order_id}" not in evidence.streams:
            yield stream, "belongs to an order that was never placed"


def positions_agree(evidence: Evidence) -> Findings:
    for before, after in pairwise(evidence.events):
        if before.position == after.position:
            yield str(after.position), f"is the position of {before.stream} and of {after.stream}"
    for stream, events in evidence.streams.items():
        for before, after in pairwise(events):
            if before.position > after.position:
                yield stream, f"version {after.version} precedes version {before.version} in the global order"


def events_are_well_formed(evidence: Evidence) -> Findings:
    for event in evidence.events:
        shape = SHAPES_BY_VERSION.get(event.schema, {}).get(event.type)
        if shape is None:
            yield str(event.position), f"{event.type} of schema {event.schema} is unknown"
            continue
        meta = {**dict.fromkeys(META, ""), **event.meta}
        problem = [*schema_errors(event.data, shape), *schema_errors(meta, META, "meta")]
        if problem:
            yield f"{event.position} {event.stream}", f"{event.type}: {'; '.join(problem)}"


def streams_are_legal(evidence: Evidence) -> Findings:
    for stream, events in evidence.streams.items():
        yield from ((stream, problem) for problem in stream_violations(stream, events))
