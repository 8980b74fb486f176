"""Discrete-event scheduler and simulated clock.

Each entry has a time, an owner and an action. The seed orders entries with the same time. While a process waits between
two statements, `run_others` runs other processes and defers the entries of owners that are mid-action. One thread can
therefore produce any interleaving at the points where a real process blocks.

Idle polls are entries too, and a simulated week would contain millions. The scheduler skips ahead to `next_work_at`,
the earliest time at which a poll could find work. Process clocks do not count the skipped time.
"""

import heapq
from collections.abc import Callable
from dataclasses import dataclass, field
from random import Random

MAX_DEPTH = 4
MIN_SKIP_S = 0.6


@dataclass(slots=True, order=True)
class Entry:
    """A scheduled action. `idle` marks a poll that repeats indefinitely."""

    at: float
    tiebreaker: float
    owner: str = field(compare=False)
    description: str = field(compare=False)
    action: Callable[[], object] = field(compare=False)
    idle: bool = field(compare=False, default=False)


class Scheduler:
    """Runs entries in time order.

    `now` is the database time in seconds, `active_s` excludes skipped time, and `pending_work` counts non-idle entries.
    """

    def __init__(self, rng: Random, on_entry: Callable[[str, str], None]) -> None:
        self.now = 0.0
        self.skipped = 0.0
        self.steps = 0
        self.pending_work = 0
        self.next_work_at: Callable[[], float] = lambda: 0.0
        self.on_skip: Callable[[float], None] = lambda _: None
        self._rng = rng
        self._on_entry = on_entry
        self._entries: list[Entry] = []
        self._busy: list[str] = []
        self._depth = 0
        self._deferred: list[Entry] = []

    @property
    def active_s(self) -> float:
        return self.now - self.skipped

    def after(
        self, delay_s: float, owner: str, description: str, action: Callable[[], object], *, idle: bool = False
    ) -> None:
        """Schedule an action to run after `delay_s` seconds."""
        self.pending_work += not idle
        heapq.heappush(self._entries, Entry(self.now + delay_s, self._rng.random(), owner, description, action, idle))

    def step(self) -> bool:
        """Run the next entry. Return False if there is none."""
        if not self._entries:
            return False
        if self._entries[0].idle:
            self._skip()
        self._execute(heapq.heappop(self._entries))
        return True

    def run_others(self, duration_s: float) -> None:
        """Run other processes while the current one blocks for `duration_s` seconds."""
        if self._depth >= MAX_DEPTH:
            return
        until = self.now + duration_s
        self._depth += 1
        try:
            while self._entries and self._entries[0].at <= until:
                entry = heapq.heappop(self._entries)
                if entry.owner in self._busy:
                    self._deferred.append(entry)
                else:
                    self._execute(entry)
        finally:
            self._depth -= 1
        self.now = max(self.now, until)

    def _execute(self, entry: Entry) -> None:
        self.now = max(self.now, entry.at)
        self.steps += 1
        self.pending_work -= not entry.idle
        if not entry.idle:
            self._on_entry(entry.owner, entry.description)
        self._busy.append(entry.owner)
        try:
            entry.action()
        finally:
            self._busy.pop()
            if self._deferred:
                self._requeue_deferred()

    def _requeue_deferred(self) -> None:
        """Requeue deferred entries whose owner is no longer busy."""
        still_deferred = []
        for entry in self._deferred:
            if entry.owner in self._busy:
                still_deferred.append(entry)
            else:
                heapq.heappush(self._entries, entry)
        self._deferred = still_deferred

    def _skip(self) -> None:
        """Skip the interval in which no poll would find work."""
        if self._depth or self._deferred:
            return
        first = self._entries[0].at
        busy = min((entry.at for entry in self._entries if not entry.idle), default=float("inf"))
        gap = min(busy, self.next_work_at()) - first
        if not MIN_SKIP_S < gap < float("inf"):
            return
        self.now += gap
        self.skipped += gap
        for entry in self._entries:
            if entry.idle:
                entry.at += gap
        heapq.heapify(self._entries)
        self.on_skip(gap)
