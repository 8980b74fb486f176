"""Apply one action, such as a retry, to all dead letters (failed jobs and rejected messages) that match a filter.

The action runs in rate-limited batches. Processed dead letters no longer match the filter, so an operator can resume an
interrupted command by running it again.

The command processes only jobs and messages that failed before the command started. Otherwise, a retried job could fail
again, match the filter again and keep the command running forever.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from time import monotonic

from orderwright.application.pipeline.dead_letters.decisions import Outcome
from orderwright.application.pipeline.dead_letters.manager import DeadLetterManager
from orderwright.application.pipeline.ports.dead_letters import Filter, FilterTerm

PAGE_SIZE = 200
BATCH_INTERVAL_S = 0.25
MAX_REPORTED = 1_000
_MAY_REPEAT = "this refund may repeat an earlier one; decide on it separately, by its ID or its order"

Decide = Callable[[Sequence[int]], list[Outcome]]


@dataclass(slots=True)
class RedriveProgress:
    """Progress of a bulk action. `refused` holds the first `MAX_REPORTED` rejections."""

    total: int
    done: int = 0
    not_done: int = 0
    stopped: bool = False
    refused: list[Outcome] = field(default_factory=list)

    def add(self, outcomes: Sequence[Outcome]) -> None:
        refused = [outcome for outcome in outcomes if not outcome.done]
        self.done += len(outcomes) - len(refused)
        self.not_done += len(refused)
        self.refused += refused[: MAX_REPORTED - len(self.refused)]


@dataclass(frozen=True, slots=True, kw_only=True)
class Redrive:
    """A bulk action.

    `rate` is in dead letters per second, or None for no limit. `wait` sleeps and returns whether a stop was requested.
    """

    source: DeadLetterManager
    decide: Decide
    wait: Callable[[float], bool]
    rate: float | None = None
    limit: int | None = None
    on_progress: Callable[[int, int], object] = lambda _done, _total: None
    clock: Callable[[], float] = monotonic

    def run(self, criteria: Filter, now: datetime) -> RedriveProgress:
        """Apply the action to the matching dead letters that failed before `now`."""
        matching = Filter((*criteria.terms, FilterTerm("until", (now,))))
        total = self.source.count(matching)
        tally = RedriveProgress(total if self.limit is None else min(total, self.limit))
        batch_size = PAGE_SIZE if self.rate is None else max(1, min(PAGE_SIZE, int(self.rate * BATCH_INTERVAL_S)))
        names_orders = any(
            term.field in {"order", "id"} and not (term.negated or term.within) for term in criteria.terms
        )
        after = 0
        started_at = self.clock()
        while tally.done + tally.not_done < tally.total:
            remaining = tally.total - tally.done - tally.not_done
            page = self.source.page(matching, after=after, limit=min(batch_size, remaining))
            if not page:
                break
            next_batch_at = started_at + (tally.done + tally.not_done) / self.rate if self.rate else started_at
            tally.stopped = self.wait(max(0.0, next_batch_at - self.clock()))
            if tally.stopped:
                break
            skipped = set() if names_orders else self.source.possibly_repeated_refunds(page)
            tally.add([Outcome(letter=key, done=False, message=_MAY_REPEAT) for key in sorted(skipped)])
            tally.add(self.decide([record.id for record in page if record.id not in skipped]))
            self.on_progress(tally.done + tally.not_done, tally.total)
            after = page[-1].id
        return tally
