"""Linearizability checker for a versioned compare-and-set register (Wing and Gong's algorithm).

The register holds a version and a value. A change sets the value and increments the version if the current version is
the expected one; otherwise it is rejected. Each call must take effect at one instant between its request and its
response. A change whose response was lost may take effect at any time after its request, or never.

The search is depth-first. A call is a candidate if no remaining call ended before it began. Each pair of completed
calls and register state is visited once. Read-only calls that match the current state are applied immediately, so only
changes branch and thousands of reads are cheap.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from math import inf

START = (0, "{}")
State = tuple[int, str]


@dataclass(frozen=True, slots=True, kw_only=True)
class Call:
    """One call to the register.

    `kind` is read, change, refused (a version conflict) or lost (a change without a response). `version` is the version
    read, written or found, and `value` the value read or submitted. Either is None if the caller did not learn it.
    """

    client: str
    kind: str
    began: float
    ended: float = inf
    expected: int | None = None
    version: int | None = None
    value: str | None = None

    def after(self, state: State) -> State | None:
        """Return the state after this call, or None if the call is impossible in `state`."""
        version = state[0]
        match self.kind:
            case "read":
                return state if (self.version, self.value) == state else None
            case "refused":
                return state if version != self.expected and self.version in (None, version) else None
            case "change" if self.version != version + 1:
                return None
            case _:
                return (version + 1, self.value or "") if version == self.expected else None

    def __str__(self) -> str:
        verb = {"read": "read", "change": "wrote", "refused": "found", "lost": "tried to write"}[self.kind]
        version = self.version if self.kind != "lost" or self.expected is None else self.expected + 1
        until = "" if self.ended == inf else f" and {self.ended:.6f}"
        return f"{self.client} {verb} version {version} ({self.value}) after {self.began:.6f}{until}"


def linearizability_violations(calls: Sequence[Call], start: State = START) -> list[str]:
    """Return an empty list if the calls are linearizable, otherwise the calls that block the longest valid order."""
    calls = sorted(calls, key=lambda call: call.began)
    required = sum(1 << index for index, call in enumerate(calls) if call.kind != "lost")
    visited: set[tuple[int, State]] = set()
    furthest = (0, start)
    stack = [furthest]
    while stack:
        done, state = stack.pop()
        done = _apply_reads(calls, done, state)
        if done & required == required:
            return []
        if (done, state) in visited:
            continue
        visited.add((done, state))
        furthest = max(furthest, (done, state), key=lambda found: (found[0] & required).bit_count())
        stack += _successors(calls, done, state)
    done, (version, value) = furthest
    stuck = [calls[index] for index in _candidates(calls, done) if calls[index].kind != "lost"]
    return [f"at version {version} ({value}) cannot come next: {call}" for call in stuck]


def _candidates(calls: Sequence[Call], done: int) -> Iterator[int]:
    """Yield the indexes of the calls that may take effect next."""
    bound = inf
    for index, call in enumerate(calls):
        if done >> index & 1:
            continue
        if call.began > bound:
            return
        bound = min(bound, call.ended)
        yield index


def _apply_reads(calls: Sequence[Call], done: int, state: State) -> int:
    """Mark as done all read-only candidates that match the current state."""
    before = -1
    while before != done:
        before = done
        for index in list(_candidates(calls, done)):
            if calls[index].kind in ("read", "refused") and calls[index].after(state):
                done |= 1 << index
    return done


def _successors(calls: Sequence[Call], done: int, state: State) -> list[tuple[int, State]]:
    """Return the successor states. Acknowledged changes come last, so they are popped from the stack first."""
    indexes = sorted(_candidates(calls, done), key=lambda index: calls[index].kind != "lost")
    found = [(index, calls[index].after(state)) for index in indexes]
    return [(done | 1 << index, after) for index, after in found if after is not None]
