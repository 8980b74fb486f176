"""Test the lazy construction of shared objects."""

from concurrent.futures import ThreadPoolExecutor
from threading import Event

import pytest

from orderwright.application.support.concurrency.once import once


class Factory:
    def __init__(self) -> None:
        self.builds = 0
        self.started, self.may_finish = Event(), Event()

    @once
    def named(self, name: str, *, dry_run: bool = False) -> list[object]:
        return [name, dry_run]

    @once
    def slow(self) -> object:
        self.builds += 1
        self.started.set()
        assert self.may_finish.wait(30)
        return object()

    @once
    def fails_first(self) -> int:
        self.builds += 1
        if self.builds == 1:
            raise OSError("not yet")
        return self.builds


def test_each_instance_and_argument_has_its_own_result() -> None:
    factory = Factory()
    assert factory.named("a") is factory.named("a")
    assert factory.named("a") is not Factory().named("a")
    assert (factory.named("b"), factory.named("a", dry_run=True)) == (["b", False], ["a", True])


def test_concurrent_first_calls_share_one_result_and_do_not_block_other_methods() -> None:
    factory = Factory()
    with ThreadPoolExecutor(4) as threads:
        calls = [threads.submit(factory.slow) for _ in range(4)]
        assert factory.started.wait(30)
        assert factory.named("a") == ["a", False]
        factory.may_finish.set()
    assert (len({call.result() for call in calls}), factory.builds) == (1, 1)


def test_failure_is_not_cached() -> None:
    factory = Factory()
    with pytest.raises(OSError, match="not yet"):
        factory.fails_first()
    assert (factory.fails_first(), factory.fails_first()) == (2, 2)
