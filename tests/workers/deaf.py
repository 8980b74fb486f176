"""A bell that is never heard, though it seems that it would be: every ring is lost."""

from collections.abc import Callable


class Deaf:
    """`application.ports.append_listener.AppendListener`."""

    def listen(self, heard: Callable[[], None]) -> None:
        """Never calls."""

    def is_quiet(self) -> bool:
        return True

    def close(self) -> None:
        """Nothing to end."""
