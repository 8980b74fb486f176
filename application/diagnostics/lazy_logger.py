"""A logger that imports structlog with its first message. Use it in the modules that the Python client imports.

structlog imports rich, and together they would take a tenth of a database client's startup time.
"""

from functools import cached_property
from typing import TYPE_CHECKING, cast

if TYPE_CHECKING:
    from structlog.typing import FilteringBoundLogger


def get_logger() -> "FilteringBoundLogger":
    """Return the equivalent of `structlog.get_logger()`."""
    return cast("FilteringBoundLogger", _LazyLogger())


class _LazyLogger:
    @cached_property
    def _logger(self) -> object:
        import structlog

        return structlog.get_logger()

    def __getattr__(self, name: str) -> object:
        return getattr(self._logger, name)
