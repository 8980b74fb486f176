"""Derive the `MoneyMoved` events of a projection's pages.

A movement depends on the payment's history, which is too slow to read for every order. A routine capture depends only on
its authorization, which a replay has usually seen shortly before.
"""

from collections.abc import Iterable, Iterator, Sequence
from itertools import islice
from typing import Protocol

from orderwright.application.pipeline.projections.envelope import EventEnvelope
from orderwright.domain.payment.events import Authorized, Captured
from orderwright.domain.payment.movements import CAUSES, MoneyMoved, movements, routine_movement
from orderwright.domain.payment.surcharge import edit_of_key

MAX_AUTHORIZATIONS = 100_000
"""How many a replay remembers. That takes about 60 MB."""


class HistoryReader(Protocol):
    def read_streams(self, streams: list[str], *, up_to: int) -> Iterable[tuple[str, object, int]]:
        """Return the stream, the event and the position of these streams' events up to a position, oldest first."""
        ...


class MovementFinder:
    """It must get the pages in sequence and without gaps, starting at any position."""

    def __init__(self) -> None:
        self._authorizations: dict[str, Authorized] = {}

    def find(self, store: HistoryReader, page: Sequence[EventEnvelope]) -> Iterator[tuple[EventEnvelope, MoneyMoved]]:
        """Yield each movement with the event that caused it, in no particular sequence."""
        known = self._authorizations
        others = {}
        for envelope in page:
            kind, event = envelope.kind, envelope.event
            is_own = (kind is Authorized or kind is Captured) and not edit_of_key(event.key)
            if is_own and kind is Authorized:
                known[envelope.stream] = event
            if is_own and envelope.stream in known:
                if moved := routine_movement(known[envelope.stream], event):
                    yield envelope, moved
            elif kind in CAUSES:
                others[envelope.position] = envelope
        if len(known) > MAX_AUTHORIZATIONS:
            self._authorizations = dict(islice(known.items(), len(known) // 2, None))
        if others:
            streams = sorted({envelope.stream for envelope in others.values()})
            for position, moved in movements(store.read_streams(streams, up_to=max(others))):
                if position in others:
                    yield others[position], moved
