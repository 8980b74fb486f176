"""Remove invisible formatting characters from text that was copied from a web page, a PDF or a contact list."""

import re

# Soft hyphens, zero-width spaces and direction marks. Joiners (U+200C, U+200D) stay: Persian and emoji need them.
# The right-to-left override (U+202E) stays, so that validation rejects it: removing it would reverse the visible text.
_INVISIBLE = re.compile(r"[\u00ad\u061c\u200b\u200e\u200f\u202a-\u202d\u2060\u2066-\u2069\ufeff]")


def strip_invisible(text: str) -> str:
    """Return the text without invisible formatting characters."""
    return text if text.isascii() else _INVISIBLE.sub("", text)
