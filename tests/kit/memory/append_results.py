"""Compute the result of each request in a batch append before the in-memory store writes anything.

A request depends on an earlier one if it reads a stream that the earlier one writes. Dependent requests form a group,
and one rejection rejects the group. A command repeated within a batch is applied once; the duplicate joins no group.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass

from orderwright.application.pipeline.ports.store import AppendRequest, AppendResult, JobDisposition, find_duplicates

APPENDED = AppendResult(outcome="appended")


@dataclass(frozen=True, slots=True, kw_only=True)
class StoreLookups:
    """The store lookups needed to validate requests."""

    version: Callable[[str], int]
    is_done: Callable[[str], bool]
    has_valid_token: Callable[[JobDisposition], bool]


def compute_results(requests: Sequence[AppendRequest], lookups: StoreLookups) -> list[AppendResult]:
    """Return one result per request. A stale fencing token takes precedence over a version conflict."""
    duplicates = find_duplicates(requests)
    unique = [(index, request) for index, request in enumerate(requests) if index not in duplicates]
    written: dict[str, int] = {}
    results = {index: _validate_request(request, written, lookups) for index, request in unique}
    _reject_groups(unique, results)
    for index, first in duplicates.items():
        results[index] = AppendResult(outcome="repeated") if results[first] == APPENDED else results[first]
    return [results[index] for index in range(len(requests))]


def _validate_request(request: AppendRequest, written: dict[str, int], lookups: StoreLookups) -> AppendResult:
    """Validate one request, assuming that the others succeed. Record its new stream versions in `written`."""
    stale = [
        AppendResult(outcome="conflict", stream=stream, expected=expected, current=current)
        for stream, expected in request.expected.items()
        if (current := written.get(stream, lookups.version(stream))) != expected
    ]
    for stream, _ in request.events:
        written[stream] = written.get(stream, request.expected[stream]) + 1
    if not all(map(lookups.has_valid_token, request.settled)):
        return AppendResult(outcome="fenced")
    if not request.settled and lookups.is_done(request.meta.command_id):
        return AppendResult(outcome="repeated")
    return stale[0] if stale else APPENDED


def _reject_groups(requests: Sequence[tuple[int, AppendRequest]], results: dict[int, AppendResult]) -> None:
    groups = _groups(requests)
    rejected = {groups[index] for index, result in results.items() if result != APPENDED}
    for index, result in results.items():
        if result == APPENDED and groups[index] in rejected:
            results[index] = AppendResult(outcome="conflict")


def _groups(requests: Sequence[tuple[int, AppendRequest]]) -> dict[int, int]:
    """Map each request's index to a group ID shared by all directly or transitively dependent requests."""
    groups: dict[int, int] = {}
    writer: dict[str, int] = {}
    for index, request in requests:
        groups[index] = index
        for earlier in {groups[writer[stream]] for stream in request.expected if stream in writer}:
            groups = {member: groups[index] if group == earlier else group for member, group in groups.items()}
        writer.update((stream, index) for stream, _ in request.events)
    return groups
