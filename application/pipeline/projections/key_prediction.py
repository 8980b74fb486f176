"""Predicts which rows a projection's handlers will look up, so that one query can read them for a page of events.

When a handler asks for a row that is not in memory, the predictor finds the key's values among the fields of the
current envelope. It then takes the same fields from the page's other envelopes. It compares values, so the names of the
key columns do not matter. A wrong prediction costs an index lookup, and never changes what a handler receives.
"""

from collections.abc import Iterator, Sequence
from typing import Any

from msgspec import Struct

from orderwright.application.pipeline.feed.envelope import Envelope

# These limit the wasted work per table and page if the keys are unpredictable.
_MAX_PATTERNS = 8
_MAX_ATTEMPTS = 50

_Path = tuple[str, ...]


class KeyPredictor:
    """Predicts the keys of one table for one page of events."""

    def __init__(self, envelopes: Sequence[Envelope[Any]]) -> None:
        self._envelopes = envelopes
        self._patterns: list[list[_Source]] = []
        self._attempts = 0

    def keys_like(self, key: tuple[Any, ...], envelope: Envelope[Any]) -> set[tuple[Any, ...]]:
        """Return the keys that relate to the page's events as `key` relates to `envelope`. Some may be invalid."""
        if len(self._patterns) == _MAX_PATTERNS or self._attempts == _MAX_ATTEMPTS:
            return set()
        self._attempts += 1
        pattern = [_find_source(value, envelope) for value in key]
        if pattern in self._patterns or all(isinstance(source, _Constant) for source in pattern):
            return set()
        self._patterns.append(pattern)
        keys: set[tuple[Any, ...]] = set()
        for other in self._envelopes:
            columns = [source.values(other) for source in pattern]
            # A single value, such as the order ID, is repeated for each of the order's lines.
            count = max(map(len, columns))
            keys.update(zip(*[values * count if len(values) == 1 else values for values in columns], strict=False))
        return keys


class _Field(Struct, frozen=True):
    """A field of the envelope. A path through a tuple, such as `event.lines.sku`, has one value per item."""

    path: _Path

    def values(self, envelope: Envelope[Any]) -> list[Any]:
        values: list[Any] = [envelope]
        for name in self.path:
            values = [item for value in values for item in _items(getattr(value, name, None))]
        return [value if isinstance(value, str | int) else None for value in values]


class _OrderIdTemplate(Struct, frozen=True):
    """Text that contains the order ID, such as `order:A-1001`."""

    prefix: str
    suffix: str

    def values(self, envelope: Envelope[Any]) -> list[Any]:
        return [self.prefix + envelope.order_id + self.suffix] if envelope.order_id else []


class _Constant(Struct, frozen=True):
    """A value that the envelope does not contain."""

    value: object

    def values(self, _envelope: Envelope[Any]) -> list[Any]:
        return [self.value]


_Source = _Field | _OrderIdTemplate | _Constant


def _find_source(value: object, envelope: Envelope[Any]) -> _Source:
    if not isinstance(value, str | int):
        return _Constant(value)
    if paths := list(_paths_to(value, envelope, ())):
        return _Field(min(paths, key=len))  # prefers the envelope's own fields, which all event types share
    if isinstance(value, str) and envelope.order_id and envelope.order_id in value:
        prefix, _, suffix = value.partition(envelope.order_id)
        return _OrderIdTemplate(prefix, suffix)
    return _Constant(value)


def _paths_to(value: object, parent: Struct, path: _Path) -> Iterator[_Path]:
    for name in parent.__struct_fields__:
        for item in _items(getattr(parent, name)):
            if isinstance(item, Struct):
                yield from _paths_to(value, item, (*path, name))
            elif item == value:
                yield (*path, name)


def _items(value: object) -> tuple[object, ...]:
    return value if isinstance(value, tuple) else (value,)
