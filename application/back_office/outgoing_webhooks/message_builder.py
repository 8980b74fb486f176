"""Build outgoing webhook messages from a batch of stored events."""

from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from contextlib import suppress
from datetime import UTC, datetime
from hashlib import blake2b
from secrets import token_hex
from typing import Any, NamedTuple

import msgspec

from orderwright.application.back_office.outgoing_webhooks.actors import actor_of
from orderwright.application.back_office.outgoing_webhooks.debt_changes import debt_changes
from orderwright.application.back_office.outgoing_webhooks.events.base import ActorPayload, EventType
from orderwright.application.back_office.outgoing_webhooks.events.orders import BackorderedOrder
from orderwright.application.back_office.outgoing_webhooks.events.payments import OWED
from orderwright.application.back_office.returns.queries import replacement_links
from orderwright.application.pipeline.damaged_orders import DamagedOrder
from orderwright.application.pipeline.engine.promise_reader import PromiseReader
from orderwright.application.pipeline.engine.stock_cache import StockCache
from orderwright.application.pipeline.feed.envelope import from_recorded
from orderwright.application.pipeline.order_views import read_histories, view_of
from orderwright.application.pipeline.ports.outgoing_webhooks import Message
from orderwright.application.pipeline.ports.store import EventStore, RecordedEvent, StockStore
from orderwright.domain.errors import OrderwrightError
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.order import FulfillmentPlanned, OrderPlaced
from orderwright.domain.order.state import has_backordered_units
from orderwright.domain.process.core.order_view import OrderView
from orderwright.domain.process.stock.promise_dates import PromiseRules
from orderwright.domain.streams import is_reservation_stream, is_stock_stream, order_id_of, order_stream
from orderwright.domain.text import encode_text
from orderwright.domain.values import by_line

VERSION = 1


class _Occurrence(NamedTuple):
    """An event with the state of its order or stock, and the types of message that it may send."""

    recorded: RecordedEvent
    state: Any
    types: Sequence[EventType]
    actor: str = ""


class MessageBuilder:
    """Builds webhook messages. It loads the orders and stock for a whole page of events at once."""

    def __init__(self, events: EventStore, stock: StockStore, rules: PromiseRules | None = None) -> None:
        self._events = events
        self._stock = stock
        self._promises = PromiseReader(events, stock, rules or PromiseRules())

    def build(
        self, page: Sequence[RecordedEvent], types: Sequence[EventType], sequence_offset: int
    ) -> Iterator[Message]:
        """Yield the messages of these types, in order for each subject. An event always gets the same webhook ID."""
        per_event = [kind for kind in types if kind is not OWED]
        sources = {source for kind in per_event for source in kind.sources}
        selected = [recorded for recorded in page if type(recorded.event) in sources]
        occurrences = [*self._with_orders(selected, per_event), *self._with_stock(selected, per_event)]
        occurrences += [_Occurrence(row, None, per_event) for row in selected if is_reservation_stream(row.stream)]
        plans = {
            recorded.position: view
            for recorded, view, *_ in occurrences
            if isinstance(recorded.event, FulfillmentPlanned)
        }
        promises = dict(zip(plans, self._promises.promises(list(plans.values())), strict=True)) if plans else {}
        if OWED in types:
            occurrences += self._with_debts(page)
        occurrences.sort(key=lambda occurrence: occurrence.recorded.position)
        for recorded, state, kinds, actor in occurrences:
            envelope = from_recorded(recorded)
            subject = f"{envelope.warehouse} {envelope.sku}" if envelope.sku else envelope.order_id or ""
            if is_reservation_stream(recorded.stream):
                subject = f"reservation {envelope.event.reservation}"
            for kind in kinds:
                if type(recorded.event) in kind.sources and (data := kind.build(envelope, state)) is not None:
                    if isinstance(state, OrderView) and state.returns.link:
                        data = msgspec.structs.replace(data, original_order_id=decode_id(state.paid_order_id()))
                    if isinstance(data, ActorPayload):
                        data = msgspec.structs.replace(data, actor=actor)
                    if isinstance(data, BackorderedOrder) and (promise := promises.get(recorded.position)):
                        data = msgspec.structs.replace(data, expected_on=promise.expected_on)
                    # The time distinguishes events that get the same position after a restore from backup.
                    identity = f"{kind.name} {recorded.position} {recorded.recorded_at.timestamp()}"
                    digest = blake2b(identity.encode(), digest_size=16).hexdigest()
                    body = _body(kind.name, recorded.recorded_at, recorded.position + sequence_offset, data)
                    yield Message(f"msg_{digest}", kind.name, subject, body)

    def build_each(
        self, page: Sequence[RecordedEvent], types: Sequence[EventType], sequence_offset: int
    ) -> tuple[list[Message], dict[str, str]]:
        """Return the messages of stock, reservations and the intact orders, and the failure of each other order by its ID."""
        with suppress(Exception):  # the loop below finds the cause
            return list(self.build(page, types, sequence_offset)), {}
        by_order = defaultdict[str, list[RecordedEvent]](list)
        for recorded in page:
            by_order[_order_id(recorded)].append(recorded)
        messages = list(self.build(by_order.pop("", []), types, sequence_offset))
        failures = {}
        for order_id, events in by_order.items():
            try:
                messages += list(self.build(events, types, sequence_offset))
            except DamagedOrder as error:
                failures[order_id] = str(error)
            except OrderwrightError:
                raise
            except Exception as error:  # noqa: BLE001 - its message can quote event data
                failures[order_id] = str(
                    DamagedOrder(order_id, f"its webhooks cannot be built ({type(error).__name__})")
                )
        return messages, failures

    def _with_debts(self, page: Sequence[RecordedEvent]) -> Iterator[_Occurrence]:
        """Yield the changes of what the shop owes outside the gateway."""
        positions = {recorded.position for recorded in page}
        order_ids = sorted({_order_id(recorded) for recorded in page} - {""})
        for order_id, history in read_histories(self._events, order_ids).items() if order_ids else ():
            history.sort(key=lambda recorded: recorded.position)
            for cause, view in debt_changes(order_id, history, positions):
                yield _Occurrence(cause, view, [OWED], actor_of(cause, history))

    def _with_orders(self, page: Sequence[RecordedEvent], types: Sequence[EventType]) -> Iterator[_Occurrence]:
        """Pair each event of an order with the order's state just after it. Skip plans that add no backorder."""
        events = [recorded for recorded in page if _order_id(recorded) and not _plans_no_backorder(recorded)]
        if not events:
            return
        histories = defaultdict(list)
        for past in self._events.read({stream: 0 for recorded in events for stream in _streams(recorded)}):
            histories[past.stream].append(past)
        first_events = (history[0].event for history in histories.values())
        links = replacement_links(self._events, (event for event in first_events if isinstance(event, OrderPlaced)))
        for recorded in events:
            order_id, streams = _order_id(recorded), _streams(recorded)
            history = [past for stream in streams for past in histories[stream] if past.position <= recorded.position]
            if (link := links.get(order_id)) and link.stream not in streams:
                history.append(link)  # regardless of its position, because it is stored just after `OrderPlaced`
            view = view_of(order_id, history)
            if isinstance(recorded.event, FulfillmentPlanned):
                before = view_of(order_id, [past for past in history if past.position != recorded.position])
                if _backordered(view) <= _backordered(before):
                    continue
            yield _Occurrence(recorded, view, types, actor_of(recorded, history))

    def _with_stock(self, page: Sequence[RecordedEvent], types: Sequence[EventType]) -> Iterator[_Occurrence]:
        """Pair the last event of each stock stream with the current stock."""
        latest = {recorded.stream: recorded for recorded in page if is_stock_stream(recorded.stream)}
        if not latest:
            return
        cache = StockCache(self._stock, self._events.now, save_snapshots=False)  # a reused cache could be stale
        cache.read(latest)
        for stream, (stock, _) in cache.book(latest).entries().items():
            yield _Occurrence(latest[stream], stock, types)


def build_test_message() -> Message:
    """Build a `webhook.test` message, which has no data."""
    return Message(f"msg_{token_hex(16)}", "webhook.test", "", _body("webhook.test", datetime.now(UTC), 0, {}))


def _body(name: str, at: datetime, sequence: int, data: object) -> str:
    body = {"type": name, "version": VERSION, "timestamp": at.astimezone(UTC), "sequence": sequence, "data": data}
    return msgspec.json.encode(body, enc_hook=encode_text).decode()


def _plans_no_backorder(recorded: RecordedEvent) -> bool:
    return isinstance(recorded.event, FulfillmentPlanned) and not has_backordered_units(recorded.event.backorders)


def _backordered(view: OrderView) -> Counter[int]:
    return by_line([backorder.units for backorder in view.order.backorders])


def _streams(recorded: RecordedEvent) -> list[str]:
    return list(dict.fromkeys([order_stream(_order_id(recorded)), recorded.stream]))


def _order_id(recorded: RecordedEvent) -> str:
    return order_id_of(recorded.stream) or ""
