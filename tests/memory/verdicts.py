"""What becomes of each unit of one append, decided before anything is written.

Units that build on one another stand or fall together: a unit that looks at a stream which an earlier unit of the call writes
belongs to the earlier one's group, and one refused unit takes its group with it. A command that comes twice in one call is done
once; its repeat belongs to no group.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass

from orderwright.application.ports.store import AppendRequest, AppendResult, RunDisposition, repeats_among

APPENDED = AppendResult(outcome="appended")


@dataclass(frozen=True, slots=True, kw_only=True)
class Facts:
    """What the judge asks the store."""

    version: Callable[[str], int]
    is_done: Callable[[str], bool]
    is_ours: Callable[[RunDisposition], bool]


def judge(units: Sequence[AppendRequest], facts: Facts) -> list[AppendResult]:
    """One verdict a unit. Fences come first: a run that is not ours forbids everything, whatever the versions are."""
    repeats = repeats_among(units)
    firsts = [(place, unit) for place, unit in enumerate(units) if place not in repeats]
    written: dict[str, int] = {}
    verdicts = {place: _judge_alone(unit, written, facts) for place, unit in firsts}
    _refuse_groups(firsts, verdicts)
    for place, first in repeats.items():
        verdicts[place] = AppendResult(outcome="repeated") if verdicts[first] == APPENDED else verdicts[first]
    return [verdicts[place] for place in range(len(units))]


def _judge_alone(unit: AppendRequest, written: dict[str, int], facts: Facts) -> AppendResult:
    """The verdict if nobody else is refused; adds to `written` the versions after this unit."""
    stale = [
        AppendResult(outcome="conflict", stream=stream, expected=expected, current=current)
        for stream, expected in unit.expected.items()
        if (current := written.get(stream, facts.version(stream))) != expected
    ]
    for stream, _ in unit.events:
        written[stream] = written.get(stream, unit.expected[stream]) + 1
    if not all(map(facts.is_ours, unit.settled)):
        return AppendResult(outcome="fenced")
    if not unit.settled and facts.is_done(unit.meta.command_id):
        return AppendResult(outcome="repeated")
    return stale[0] if stale else APPENDED


def _refuse_groups(units: Sequence[tuple[int, AppendRequest]], verdicts: dict[int, AppendResult]) -> None:
    groups = _groups(units)
    refused = {groups[place] for place, verdict in verdicts.items() if verdict != APPENDED}
    for place, verdict in verdicts.items():
        if verdict == APPENDED and groups[place] in refused:
            verdicts[place] = AppendResult(outcome="conflict")


def _groups(units: Sequence[tuple[int, AppendRequest]]) -> dict[int, int]:
    """A number for each unit, the same for units that build on one another, directly or by way of others."""
    groups: dict[int, int] = {}
    writer: dict[str, int] = {}
    for place, unit in units:
        groups[place] = place
        for earlier in {groups[writer[stream]] for stream in unit.expected if stream in writer}:
            groups = {member: groups[place] if group == earlier else group for member, group in groups.items()}
        writer.update((stream, place) for stream, _ in unit.events)
    return groups
