"""Interface for notifying an idle process of newly stored events, so that the process does not have to poll."""

from collections.abc import Callable
from typing import Protocol

MAX_SLEEP_S = 5.0  # maximum sleep, because a notification can be lost


class AppendListener(Protocol):
    """Receives a notification shortly after any process appends events. The roles of a process share one listener."""

    def listen(self, on_append: Callable[[], None]) -> None:
        """Call `on_append` from the listener's thread whenever an idle period ends."""

    def can_sleep(self) -> bool:
        """Return True if a caller that finds no work may sleep, because the next append will wake it."""


class NullAppendListener:
    """A listener that receives no notifications, so its caller keeps polling."""

    def listen(self, on_append: Callable[[], None]) -> None:
        """Ignore the callback."""

    def can_sleep(self) -> bool:
        return False
