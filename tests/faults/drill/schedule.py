"""Seeded fault schedule that covers every node and every kind of fault.

Losing a leader is the most disruptive case, so leaders are preferred among the nodes with the fewest faults so far.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from itertools import cycle
from random import Random

from tests.faults.drill.targets import Kind, Target

KINDS: tuple[Kind, ...] = ("kill", "freeze", "cut")
LEADER = "leader"


@dataclass(frozen=True, slots=True, kw_only=True)
class Fault:
    """A kind of fault and its candidate targets."""

    kind: Kind
    candidates: tuple[Target, ...]


def faults_for_each(targets: Sequence[Target], kinds: Sequence[Kind] = KINDS) -> list[Fault]:
    """Return enough faults to cover every target and every kind."""
    times = max(len(targets), len(kinds)) if targets else 0
    return [Fault(kind=kind, candidates=tuple(targets)) for kind, _ in zip(cycle(kinds), range(times), strict=False)]


def shuffled(faults: Sequence[Fault], rng: Random) -> list[Fault]:
    result = list(faults)
    rng.shuffle(result)
    return result


class TargetSelector:
    """Spread faults evenly over their candidate targets."""

    def __init__(self) -> None:
        self._chosen: list[Target] = []

    def choose(self, fault: Fault) -> Target:
        """Choose among the targets with the fewest faults so far, preferring a leader."""
        fewest = min(map(self._chosen.count, fault.candidates))
        eligible = [target for target in fault.candidates if self._chosen.count(target) == fewest]
        leaders = [target for target in eligible if LEADER in target.cluster_role()]
        self._chosen.append((leaders or eligible)[0])
        return self._chosen[-1]
