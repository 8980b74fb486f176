"""Bulk actions on dead letters: batching, rate limiting, stopping and resuming."""

from collections.abc import Callable, Sequence

from orderwright.application.pipeline.dead_letters import DeadLetterManager, Outcome, Redrive, parse_filter
from orderwright.application.pipeline.ports.dead_letters import DeadLetterStore, Filter
from tests.integration.application.pipeline.dead_letters.manager import ADA


class FakeClock:
    """A clock that advances only when `wait` is called."""

    def __init__(self, stop_after_s: float = 1e9) -> None:
        self.now = 0.0
        self.stop_after_s = stop_after_s

    def __call__(self) -> float:
        return self.now

    def wait(self, time_s: float) -> bool:
        self.now += time_s
        return self.now > self.stop_after_s


def test_processes_all_matches_except_later_failures(
    manager: DeadLetterManager, store_message: Callable[..., int]
) -> None:
    ids = [store_message(b"{%d" % number) for number in range(450)]
    late: list[int] = []
    sizes: list[int] = []

    def decide(batch: Sequence[int]) -> list[Outcome]:
        late.append(store_message(b"{late %d" % len(late)))
        sizes.append(len(batch))
        return manager.discard(batch, ADA)

    criteria, clock, progress = (
        parse_filter("kind=message", now=manager.store.now()),
        FakeClock(),
        list[tuple[int, int]](),
    )
    redrive = Redrive(
        source=manager, decide=decide, wait=clock.wait, on_progress=lambda *now: progress.append(now), clock=clock
    )
    tally = redrive.run(criteria, manager.store.now())
    assert (tally.total, tally.done, tally.not_done, tally.stopped) == (450, 450, 0, False)
    assert sizes == [200, 200, 50]
    assert progress == [(200, 450), (400, 450), (450, 450)]
    assert {dead_letter.id for dead_letter in manager.page(criteria, limit=999)} == set(late)
    assert not set(ids) & set(late)


def test_respects_the_rate_and_reports_progress_when_stopped(
    manager: DeadLetterManager, store_message: Callable[..., int]
) -> None:
    for number in range(100):
        store_message(b"{%d" % number)
    clock, decided = FakeClock(stop_after_s=1.0), list[int]()

    def decide(batch: Sequence[int]) -> list[Outcome]:
        decided.extend(batch)
        return manager.discard(batch, ADA)

    redrive = Redrive(source=manager, decide=decide, wait=clock.wait, rate=40.0, clock=clock)
    tally = redrive.run(Filter(), manager.store.now())
    assert tally.stopped
    assert tally.done == len(decided) == 50  # batches of ten; the sixth would start at 1.25 s


def test_rerunning_resumes_an_interrupted_redrive(
    manager: DeadLetterManager, store_message: Callable[..., int], dead_letters: DeadLetterStore
) -> None:
    for number in range(30):
        store_message(b"{%d" % number)
    criteria, clock = parse_filter("", now=manager.store.now()), FakeClock()

    def run(limit: int | None) -> int:
        redrive = Redrive(
            source=manager, decide=lambda batch: manager.discard(batch, ADA), wait=clock.wait, limit=limit, clock=clock
        )
        return redrive.run(criteria, manager.store.now()).done

    assert (run(10), run(None), run(None)) == (10, 20, 0)
    assert dead_letters.count(criteria) == 0


def test_rejected_dead_letters_are_counted_and_not_retried(
    manager: DeadLetterManager, store_message: Callable[..., int]
) -> None:
    store_message(origin="elsewhere")
    store_message()
    clock = FakeClock()
    redrive = Redrive(source=manager, decide=lambda batch: manager.retry(batch, ADA), wait=clock.wait, clock=clock)
    tally = redrive.run(parse_filter("", now=manager.store.now()), manager.store.now())
    assert (tally.total, tally.done, tally.not_done) == (2, 1, 1)
    assert "not an Orderwright queue" in tally.refused[0].message
