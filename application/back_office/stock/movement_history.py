"""Explain a SKU's stock on hand: list its movements, newest first, each with the level after it.

The query starts at each warehouse's current level and subtracts the movements as it reads the stream backward. A cursor
stores where that stopped, with the levels, so the cost of a page does not depend on the number of newer movements. The
query cannot recompute those levels cheaply, so it signs the cursor with a key that is stored in the database.
"""

import hmac
from base64 import urlsafe_b64decode, urlsafe_b64encode
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, fields, replace
from datetime import datetime, tzinfo
from itertools import chain, pairwise
from typing import NamedTuple

from msgspec import msgpack

from orderwright.application.back_office.stock.models import StockMovement
from orderwright.application.pipeline.engine.stock_cache import StockCache
from orderwright.application.pipeline.feed.envelope import has_typed_reason
from orderwright.application.pipeline.ports.store import Meta, RecordedEvent, StockStore
from orderwright.domain import stock as stocks
from orderwright.domain.errors import CommandRefused
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.stock.corrections import SHIPPED_BEFORE_COUNT
from orderwright.domain.streams import split_fulfillment_id, stock_stream, warehouse_and_sku

EVENTS_PER_READ = 200
SIGNATURE_BYTES = 16
EXPORT_COLUMNS = ("sku", *(field.name for field in fields(StockMovement)))


class MovementPage(NamedTuple):
    items: tuple[StockMovement, ...]
    next_cursor: str | None


class _Start(NamedTuple):
    """A warehouse's next movement, as a cursor stores it. After a restore, another event can have the same version."""

    warehouse: str
    version: int
    on_hand: int
    recorded_at: datetime


class _Row(NamedTuple):
    position: int
    start: _Start
    movement: StockMovement


@dataclass(frozen=True, slots=True, kw_only=True)
class StockHistoryQuery:
    """Reads the stock events, so it does not wait for the projector. Each `sku` argument is encoded."""

    store: StockStore
    now: Callable[[], datetime]

    def current(self, sku: str, warehouse: str | None = None) -> dict[str, stocks.Ledger]:
        """Return the SKU's stock at each warehouse that has events of it."""
        streams = {name: stock_stream(name, sku) for name in self.store.warehouses() if warehouse in {None, name}}
        cache = StockCache(self.store, self.now, save_snapshots=False)
        cache.read(streams.values())
        book = cache.book(streams.values())
        return {
            name: stocks.Ledger(book[stream], book.version(stream))
            for name, stream in streams.items()
            if book.version(stream)
        }

    def page(
        self,
        sku: str,
        *,
        warehouse: str | None = None,
        limit: int,
        cursor: str | None = None,
        personal_data: bool = False,
    ) -> MovementPage:
        """Return a page of movements. Raises `CommandRefused` unless an equal query returned the cursor."""
        starts = self._decode(cursor, sku, warehouse) if cursor else []
        if cursor:
            levels = {start.warehouse: (start.version, start.on_hand) for start in starts}
        else:
            ledgers = self.current(sku, warehouse)
            levels = {name: (ledger.version, ledger.stock().on_hand) for name, ledger in ledgers.items()}
        readers = {
            name: self._rows(stock_stream(name, sku), version, on_hand, personal_data=personal_data)
            for name, (version, on_hand) in levels.items()
        }
        heads = [row for reader in readers.values() if (row := next(reader, None))]
        if cursor and [row.start for row in heads] != starts:
            raise _invalid_cursor()
        items: list[StockMovement] = []
        while heads and len(items) < limit:
            newest = max(heads, key=lambda row: row.position)
            heads.remove(newest)
            items.append(newest.movement)
            if older := next(readers[newest.start.warehouse], None):
                heads.append(older)
        next_cursor = self._encode([row.start for row in heads], sku, warehouse) if heads else None
        return MovementPage(items=tuple(items), next_cursor=next_cursor)

    def all(self, sku: str, *, warehouse: str | None = None, personal_data: bool = False) -> Iterator[StockMovement]:
        """Yield every movement, with constant memory."""
        cursor = None
        while True:
            page = self.page(sku, warehouse=warehouse, limit=1_000, cursor=cursor, personal_data=personal_data)
            yield from page.items
            cursor = page.next_cursor
            if cursor is None:
                return

    def _rows(self, stream: str, version: int, on_hand: int, *, personal_data: bool) -> Iterator[_Row]:
        """Yield one stream's movements, backward from `version`, after which `on_hand` units were on hand."""
        pairs = pairwise(chain(self._read_backward(stream, version), [None]))
        for recorded, previous in pairs:
            if recorded is None or not (movement := _movement(recorded, on_hand, personal_data=personal_data)):
                continue
            if previous and _includes(recorded, previous):
                next(pairs)
                movement = replace(movement, change=movement.change + previous.event.quantity)
                if movement.cause == "shipment":
                    movement = replace(movement, reason=previous.event.reason)
            start = _Start(movement.warehouse, recorded.version, on_hand, recorded.recorded_at)
            yield _Row(recorded.position, start, movement)
            on_hand -= movement.change

    def _read_backward(self, stream: str, version: int) -> Iterator[RecordedEvent]:
        for last in range(version, 0, -EVENTS_PER_READ):
            count = min(last, EVENTS_PER_READ)
            yield from reversed(self.store.recorded_events(stream, after=last - count, limit=count))

    def _encode(self, starts: Sequence[_Start], sku: str, warehouse: str | None) -> str:
        data = msgpack.encode(starts)
        return urlsafe_b64encode(self._sign(data, sku, warehouse) + data).decode().rstrip("=")

    def _decode(self, cursor: str, sku: str, warehouse: str | None) -> list[_Start]:
        try:
            signed = urlsafe_b64decode(cursor + "==")
        except ValueError as error:
            raise _invalid_cursor() from error
        data = signed[SIGNATURE_BYTES:]
        if not hmac.compare_digest(signed[:SIGNATURE_BYTES], self._sign(data, sku, warehouse)):
            raise _invalid_cursor()
        return msgpack.decode(data, type=list[_Start])

    def _sign(self, data: bytes, sku: str, warehouse: str | None) -> bytes:
        message = msgpack.encode((sku, warehouse, data))
        return hmac.digest(self.store.cursor_key(), message, "sha256")[:SIGNATURE_BYTES]


def export_row(sku: str, movement: StockMovement, zone: tzinfo) -> list[object]:
    """Return the values of `EXPORT_COLUMNS`, with the times in the shop's time zone."""
    values = [decode_id(sku), *(getattr(movement, name) for name in EXPORT_COLUMNS[1:])]
    return [each.astimezone(zone).isoformat("T", "seconds") if isinstance(each, datetime) else each for each in values]


def _movement(recorded: RecordedEvent, on_hand: int, *, personal_data: bool) -> StockMovement | None:  # noqa: PLR0911
    """Describe an event, or return None if it neither moves nor counts units."""
    event = recorded.event
    moved = stocks.movements(event)
    if not moved and not isinstance(event, stocks.StockCounted):
        return None
    base = StockMovement(
        recorded_at=recorded.recorded_at,
        at=event.at or recorded.recorded_at,
        warehouse=warehouse_and_sku(recorded.stream)[0],
        cause="adjustment",
        change=sum(moved.values()),
        on_hand=on_hand,
        actor=getattr(event, "by", "") or _actor(recorded.meta),
        order_id=decode_id(recorded.meta.correlation_id) or None,
    )
    match event:
        case stocks.StockReceived() if base.order_id:
            return replace(base, cause="return", reference=event.delivery)
        case stocks.StockReceived():
            return replace(base, cause="transfer" if event.transferred else "receipt", reference=event.delivery)
        case stocks.StockTransferred():
            return replace(base, cause="transfer", reference=event.delivery, destination=event.destination)
        case stocks.StockShipped():
            order_id, parcel = split_fulfillment_id(event.fulfillment_id)
            return replace(base, cause="shipment", order_id=decode_id(order_id), parcel=parcel or None)
        case stocks.StockSold():
            return replace(base, cause="sale", reference=decode_id(event.reservation))
        case stocks.StockCounted():
            return replace(base, cause="count", at=event.counted_at, counted=event.quantity + event.packed)
        case _ if has_typed_reason(recorded) and not personal_data:
            return replace(base, is_reason_hidden=True)
        case _:
            return replace(base, reason=event.reason)


def _includes(recorded: RecordedEvent, previous: RecordedEvent) -> bool:
    """Return whether the previous event is an adjustment that belongs to this one, so that both are one movement.

    A count books its difference that way. So does a parcel that left before a count: the count has already deducted
    its 2 units, and the stream has +2 and -2, although the shelf never had them again.
    """
    if not isinstance(previous.event, stocks.StockAdjusted):
        return False
    if isinstance(recorded.event, stocks.StockCounted):
        return recorded.event.difference != 0
    is_correction = previous.event.reason == SHIPPED_BEFORE_COUNT and not has_typed_reason(previous)
    return is_correction and isinstance(recorded.event, stocks.StockShipped)


def _actor(meta: Meta) -> str:
    """Return who sent the command. A job's metadata has the name of a process instead, which tells staff nothing."""
    is_job = meta.command_id.startswith(f"{meta.causation_id}@")  # the job's key and its fencing token
    return "Orderwright" if is_job else meta.actor


def _invalid_cursor() -> CommandRefused:
    return CommandRefused("must come from the previous page of this history; start at the first page", field="cursor")
