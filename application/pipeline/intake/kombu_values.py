"""Replace the objects in which kombu's JSON serializer wraps a UUID, a date or a time with plain JSON strings.

The strings are those that `Client.submit` sends for the same values. kombu's decoders never run, because any library
can register one. The rest of the document stays verbatim, so the parser still finds a repeated field. The pattern cannot
match inside a JSON string, where its quotation marks would be escaped.
"""

import re
from uuid import UUID

_WRAPPED_VALUE = re.compile(
    rb"""
    \{ \s* "__type__" \s*:\s* (?:
        "(?:datetime|date|time)" \s*,\s* "__value__" \s*:\s* (?P<time> "[0-9T:.+-]+" )
      | "uuid" \s*,\s* "__value__" \s*:\s* \{ \s* "hex" \s*:\s* "(?P<uuid> [0-9a-f]{32} )" \s* \}
    ) \s* \}
    """,
    re.VERBOSE,
)


def unwrap_values(document: bytes) -> bytes:
    """Return a UTF-8 document with its wrapped values as strings. The document need not be valid JSON."""
    return _WRAPPED_VALUE.sub(_as_string, document)


def _as_string(match: re.Match[bytes]) -> bytes:
    return match["time"] or f'"{UUID(match["uuid"].decode())}"'.encode()
