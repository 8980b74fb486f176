"""The trace of a simulation run, and its fingerprint.

A seed must produce the same fingerprint in every process. A failing run prints the end of its trace.
"""

import sys
from collections import Counter
from collections.abc import Callable
from hashlib import blake2b


def print_line(text: str) -> None:
    sys.stdout.write(f"{text}\n")


class Trace:
    """Collects trace lines and passes each to `on_line`, if given."""

    def __init__(self, clock: Callable[[], float], on_line: Callable[[str], None] | None = None) -> None:
        self.counts: Counter[str] = Counter()
        self.lines: list[str] = []
        self._clock = clock
        self._on_line = on_line

    def note(self, subject: str, description: str) -> None:
        line = f"{self._clock():12.3f}  {subject:12} {description}"
        self.lines.append(line)
        if self._on_line is not None:
            self._on_line(line)

    def fault(self, kind: str, subject: str, description: str = "") -> None:
        """Record an injected fault."""
        self.counts[kind] += 1
        self.note(subject, f"! {kind} {description}")

    def fingerprint(self) -> str:
        return blake2b("\n".join(self.lines).encode(), digest_size=12).hexdigest()
