"""Fake append listener that appears connected but drops every notification."""

from collections.abc import Callable


class Deaf:
    """An `AppendListener` that never notifies."""

    def listen(self, heard: Callable[[], None]) -> None:
        """Ignore the callback."""

    def is_quiet(self) -> bool:
        return True

    def close(self) -> None:
        """Do nothing."""
