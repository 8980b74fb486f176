"""Group dead letters by error class and normalized error message.

Mirrors the SQL functions `letter_cause`, `letter_words` and `letter_group`. A test compares the two implementations.
"""

import hashlib
import re

from orderwright.application.pipeline.dead_letters.search import normalize_reason

_CLASS = re.compile(r"^([A-Z][A-Za-z]+): ")


def cause_of(reason: str) -> str:
    """Return the error class at the start of `reason`, or an empty string."""
    match = _CLASS.match(reason)
    return match[1] if match else ""


def group_of(place: str, reason: str) -> str:
    """Return the group ID: eight hex digits of a hash of the step or queue and the normalized reason."""
    text = f"{place} {normalize_reason(reason)}".replace("\\", "/")
    return hashlib.sha256(text.encode()).hexdigest()[:8]
