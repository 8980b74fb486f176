"""Detect use of the real clock or of unseeded randomness during a simulation.

Other threads, such as those of the test runner, are ignored.
"""

import random
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any

WATCHED: tuple[tuple[Any, str], ...] = (
    (time, "time"),
    (time, "monotonic"),
    (time, "sleep"),
    (random, "random"),
    (random, "uniform"),
)


@contextmanager
def detect_nondeterminism(report: Callable[[str], None]) -> Iterator[None]:
    """Report every use of a real clock or of the global random generator within the block."""
    simulation_thread = threading.get_ident()
    saved = [(module, name, getattr(module, name)) for module, name in WATCHED]

    def watched(label: str, real: Callable[..., Any]) -> Callable[..., Any]:
        def wrapper(*arguments: Any) -> Any:
            if threading.get_ident() == simulation_thread:
                report(f"nondeterministic call to {label}")
            return real(*arguments)

        return wrapper

    for module, name, real in saved:
        setattr(module, name, watched(f"{module.__name__}.{name}", real))
    try:
        yield
    finally:
        for module, name, real in saved:
            setattr(module, name, real)
