"""Group dead letters by error class and normalized error message.

Mirrors the SQL functions `letter_cause`, `letter_words` and `letter_group`. A test compares the two implementations.
"""

import hashlib
import re

_CLASS = re.compile(r"^([A-Z][A-Za-z]+): ")
_QUOTED = re.compile(r"""'[^']*'|"[^"]*\"""")
_VARYING = re.compile(
    r"(?<![A-Za-z0-9_+/-])(?![1-5][0-9][0-9](?![A-Za-z0-9_+/-]))[A-Za-z_+/-]*[0-9][A-Za-z0-9_+/-]*(?:\.[0-9][A-Za-z0-9_+/-]*)*"
)


def cause_of(reason: str) -> str:
    """Return the error class at the start of `reason`, or an empty string."""
    match = _CLASS.match(reason)
    return match[1] if match else ""


def normalize_reason(reason: str) -> str:
    """Mask quoted strings and words that contain digits. Keep three-digit status codes."""
    return _VARYING.sub("#", _QUOTED.sub("*", reason[:500]))


def group_of(place: str, reason: str) -> str:
    """Return the group ID: eight hex digits of a hash of the step or queue and the normalized reason."""
    text = f"{place} {normalize_reason(reason)}".replace("\\", "/")
    return hashlib.sha256(text.encode()).hexdigest()[:8]
