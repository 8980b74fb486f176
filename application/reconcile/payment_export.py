"""Compares our payments with an export of the gateway's dashboard.

The export is kept in memory, a small record a payment; our events are read a page at a time. An export covers some days, so a payment of ours is
missed only if others of its time are there.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from itertools import groupby
from typing import Any

from orderwright.application.ports.store import Reader
from orderwright.application.reconcile.event_pages import PAGE, Progress, walk
from orderwright.domain.payment import Authorized
from orderwright.domain.process import payment_stream
from orderwright.domain.reconciliation import exported_payments as judging
from orderwright.domain.reconciliation.exported_payments import ExportedPayment, Held
from orderwright.domain.reconciliation.ledgers import Difference, order_of


@dataclass(slots=True)
class Export:
    """`compared`: how many payments of the export were looked at, once `compare` is through."""

    store: Reader
    export: Iterable[ExportedPayment]
    on_progress: Progress = lambda _done, _total: None
    compared: int = 0
    _known: set[ExportedPayment] = field(default_factory=set)

    def compare(self) -> Iterator[Difference]:
        """Every difference, ours first."""
        mark = self.store.low_water_mark()
        theirs = {reference: exported for exported in self.export for reference in exported.references}
        times = [exported.at for exported in theirs.values()]
        if not times:
            return
        for keys in self._authorized(mark):
            for held in self._held(keys):
                yield from self._judge(held, theirs, min(times), max(times))
        everything = dict.fromkeys(theirs.values())
        self.compared = len(everything)
        yield from (judging.unknown(one) for one in everything if one.has_money() and one not in self._known)

    def _judge(
        self, held: Held, theirs: Mapping[str, ExportedPayment], oldest: datetime, newest: datetime
    ) -> Iterator[Difference]:
        exported = next((theirs[reference] for reference in held.references() if reference in theirs), None)
        if exported is None:
            if oldest <= held.authorized.at <= newest:
                yield judging.unheard(held)
            return
        self._known.add(exported)
        if difference := judging.judge(exported, held, newest=newest):
            yield difference

    def _authorized(self, mark: int) -> Iterator[Sequence[str]]:
        """The keys of our authorizations, a page at a time."""
        events = enumerate(walk(self.store, mark, "payment", self.on_progress))
        for _, page in groupby(events, lambda numbered: numbered[0] // PAGE):
            yield [event.key for _, (_, event) in page if isinstance(event, Authorized)]

    def _held(self, keys: Sequence[str]) -> Iterator[Held]:
        streams = {payment_stream(order_of(key)): 0 for key in keys}
        by_stream: dict[str, list[Any]] = {}
        for recorded in self.store.read(streams) if streams else ():
            by_stream.setdefault(recorded.stream, []).append(recorded.event)
        wanted = set(keys)
        for events in by_stream.values():
            yield from (held for held in judging.held_by(events) if held.authorized.key in wanted)
