"""Tests for health queries that span several orders."""

from orderwright.application.pipeline.ports.store import AppendRequest, Meta
from orderwright.domain import order as orders
from orderwright.domain import process as processes
from orderwright.domain.fulfillment import LabelPurchased
from orderwright.infrastructure.postgres.health_queries import HealthQueries
from orderwright.infrastructure.postgres.store import PostgresStore
from tests.kit.orders import NOON, an_order, eur


def label(tracking: str) -> LabelPurchased:
    return LabelPurchased(key="k", tracking=tracking, carrier="swift", cost=eur(490), at=NOON)


def append(store: PostgresStore, stream: str, event: orders.OrderPlaced | LabelPurchased) -> None:
    request = AppendRequest(lock=stream, expected={stream: 0}, events=[(stream, event)], meta=Meta(command_id=stream))
    assert store.append([request])[0].outcome == "appended"


def test_duplicate_tracking_number_is_found(database: str) -> None:
    store = PostgresStore(database)
    try:
        append(store, processes.order_stream("o1"), an_order())
        for parcel, tracking in ("o1+1", "T1"), ("o1+2", "T2"), ("o2+1", "T1"):
            append(store, f"fulfillment-{parcel}", label(tracking))
    finally:
        store.close()
    assert HealthQueries(database).shared_tracking() == {"T1": ["o1+1", "o2+1"]}
