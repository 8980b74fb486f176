"""Find orders by what customers tell support staff: a tracking number, or the numeric part of an order ID."""

import re
from typing import NamedTuple
from unicodedata import normalize
from urllib.parse import unquote

from orderwright.application.files.text_files import strip_invisible
from orderwright.application.projections.query_interface import ReadModels

MAX_MATCHES = 200
MAX_TEXT_LENGTH = 1_000
_MIN_EMBEDDED_LENGTH = 8
"""A shorter word of a link or a sentence is unlikely to be a tracking number."""


class Matches(NamedTuple):
    """The encoded IDs of the matching orders. `is_complete` is false if there are more than `MAX_MATCHES` matches.

    `term` is a search text with the same result. It omits the words that matched nothing, which may be personal data.
    """

    order_ids: list[str]
    is_complete: bool
    term: str


def search_orders(models: ReadModels, text: str) -> Matches:
    """Return the newest matches. The search reads indexes of the events, so it does not lag."""
    text = strip_invisible(normalize("NFKC", text[:MAX_TEXT_LENGTH])).strip()
    number = re.fullmatch(r"#?\s*([0-9]+)\.?", text)
    found = models.search(number[1] if number else None, _tracking_numbers(text), limit=MAX_MATCHES + 1)
    order_ids = list(dict.fromkeys(order_id for order_id, _ in found[:MAX_MATCHES]))
    term = number[1] if number else " ".join(sorted({tracking for _, tracking in found}))
    return Matches(order_ids, len(found) <= MAX_MATCHES, term)


def _tracking_numbers(text: str) -> list[str]:
    """Return the possible tracking numbers: the whole text, the part after a colon, and the long words of a link."""
    parts = [text.rpartition(":")[2], *re.split(r"[\s/?&=#:,;+]", unquote(text))]
    embedded = [word for word in map(_normalized, parts) if len(word) >= _MIN_EMBEDDED_LENGTH and not word.isalpha()]
    return sorted({_normalized(text), *embedded} - {""})


def _normalized(text: str) -> str:
    return "".join(filter(str.isalnum, text)).upper()
