"""Fake listener for new events that appears connected but drops every notification."""

from collections.abc import Callable


class SilentAppendListener:
    """An `AppendListener` that never notifies."""

    def listen(self, heard: Callable[[], None]) -> None:
        """Ignore the callback."""

    def can_sleep(self) -> bool:
        return True
