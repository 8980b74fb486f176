"""A fake clock for the in-memory adapters."""

from datetime import datetime, timedelta

from tests.kit.contracts.store_helpers import AT


class Clock:
    """A clock that moves only when `advance` is called."""

    def __init__(self) -> None:
        self.now = AT

    def __call__(self) -> datetime:
        return self.now

    def advance(self, time: timedelta) -> None:
        self.now += time
