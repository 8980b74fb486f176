"""Tests of the read model rebuild loop: paging, progress, cancellation and the final switch."""

from dataclasses import dataclass, field
from types import TracebackType
from typing import Self

from orderwright.workers.projector.replay import replay


@dataclass
class FakeRebuild:
    """A rebuild of `total` events. `grows` simulates events appended during the rebuild."""

    total: int
    grows: int = 0
    done: int = 0
    history: list[str] = field(default_factory=list)

    def __enter__(self) -> Self:
        self.history.append("enter")
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.history.append("exit")

    def fill(self) -> tuple[int, int]:
        self.total, self.grows = self.total + self.grows, max(0, self.grows - 1)
        self.done = min(self.done + 10, self.total)
        return self.done, self.total

    def switch(self) -> list[str]:
        self.history.append("switch")
        return ["orders"]


def test_replay_applies_all_pages_and_switches_once() -> None:
    progress = list[tuple[int, int]]()
    rebuild = FakeRebuild(total=25)
    assert replay(rebuild, on_progress=lambda done, total: progress.append((done, total))) == ["orders"]
    assert progress == [(10, 25), (20, 25), (25, 25)]
    assert rebuild.history == ["enter", "switch", "exit"]


def test_replay_includes_events_appended_during_rebuild() -> None:
    rebuild = FakeRebuild(total=10, grows=4)
    replay(rebuild)
    assert (rebuild.done, rebuild.total) == (17, 17)


def test_an_empty_store_is_switched_too() -> None:
    assert replay(FakeRebuild(total=0)) == ["orders"]


def test_cancelled_replay_does_not_switch() -> None:
    rebuild = FakeRebuild(total=100)
    assert replay(rebuild, stopping=lambda: rebuild.done >= 30) is None
    assert rebuild.history == ["enter", "exit"]
