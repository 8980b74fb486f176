"""The outgoing webhook events about stock levels. The package docstring states the rules for payloads."""

from typing import get_args

from msgspec import Struct

from orderwright.application.back_office.outgoing_webhooks.events.base import EventType
from orderwright.application.pipeline.feed.envelope import Envelope
from orderwright.domain.stock import Stock, StockEvent


class StockLevel(Struct, frozen=True):
    """`available` is `on_hand` minus `allocated`, `reserved` and `backordered`, but never below 0."""

    warehouse: str
    sku: str
    on_hand: int
    allocated: int
    backordered: int
    available: int
    reserved: int


def _stock(envelope: Envelope[StockEvent], stock: Stock) -> StockLevel:
    levels = (stock.on_hand, stock.allocated, stock.backordered, max(0, stock.available()), stock.reserved)
    return StockLevel(envelope.warehouse or "", envelope.sku or "", *levels)


EVENT_TYPES = (
    EventType(
        "stock.changed",
        "A SKU's stock changed in one warehouse. Rapid changes are combined into one event with the latest levels.",
        get_args(StockEvent),
        _stock,
    ),
)
