"""What lets a role sleep while nothing happens: it is woken when events are appended. Without it the role looks again and again."""

from collections.abc import Callable
from typing import Protocol

SLEEP_S = 5.0  # at most: a ring may be lost


class AppendListener(Protocol):
    """Rings soon after events were appended, by whichever process."""

    def listen(self, heard: Callable[[], None]) -> None:
        """Call this, in a thread of the bell, whenever the quiet ends."""
        ...

    def is_quiet(self) -> bool:
        """Whoever finds nothing now may sleep: he will be woken for what comes."""
        ...

    def close(self) -> None:
        """Ring no more."""
        ...


class NullAppendListener:
    """Nothing is heard."""

    def listen(self, heard: Callable[[], None]) -> None:
        """Never calls."""

    def is_quiet(self) -> bool:
        """Nobody would be woken."""
        return False

    def close(self) -> None:
        """Nothing to end."""
