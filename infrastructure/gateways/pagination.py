"""Stop reading a provider's list that does not end. The caller gets an error, never a part of the list as the whole."""

from collections import Counter
from collections.abc import Hashable

from orderwright.domain.errors import Transient

MAX_PAGES = 1_000_000
MAX_EMPTY_PAGES = 10_000
"""The limit for consecutive empty pages. A provider may filter its pages after it has divided the list."""
MAX_VISITS = 3
"""How often one page may appear. A list that changes while it is read can repeat a page."""


class PageLimit:
    """The limits of one pass over one list. `name` describes the list in errors."""

    def __init__(self, name: str, *, max_pages: int = MAX_PAGES) -> None:
        self._name = name
        self._max_pages = max_pages
        self._pages = 0
        self._empty_pages = 0
        self._visits = Counter[int]()

    def count(self, position: Hashable, *, is_empty: bool = False) -> None:
        """Count a page, or raise `Transient`. `position` identifies it, and is None if nothing does."""
        self._pages += 1
        self._empty_pages = self._empty_pages + 1 if is_empty else 0
        if position is not None:
            self._visits[hash(position)] += 1
        if self._visits[hash(position)] > MAX_VISITS:
            raise Transient(f"{self._name} does not end: it keeps repeating a page")
        if self._empty_pages > MAX_EMPTY_PAGES:
            raise Transient(f"{self._name} does not end: it has over {MAX_EMPTY_PAGES} empty pages in a row")
        if self._pages > self._max_pages:
            raise Transient(f"{self._name} does not end: it has over {self._max_pages} pages")
