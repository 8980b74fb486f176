"""Cache the result of a function for a fixed time."""

import time
from collections.abc import Callable
from typing import Generic, TypeVar

T = TypeVar("T")


class TtlCache(Generic[T]):
    def __init__(self, ttl_s: float, load: Callable[[], T]) -> None:
        self._ttl_s = ttl_s
        self._load = load
        self._entry: tuple[float, T] | None = None

    def __call__(self) -> T:
        if self._entry is None or time.monotonic() >= self._entry[0]:
            value = self._load()  # first, so that a slow load does not store a value that has already expired
            self._entry = time.monotonic() + self._ttl_s, value
        return self._entry[1]
