"""The ten-step order workflow, written for a conventional task queue: call a service, then store the step's events.

It writes the same events as Orderwright to a similar table. Each step is one statement and one commit, and a repeated
step writes nothing. It does less than Orderwright, which always favors the other systems. It records a request with
its response instead of before the call, knows versions and order contents without reading them, and does no event
replay, fencing, validation, encryption or projection. A service call is a sleep, so it costs no CPU time for HTTP.
"""

import json
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime
from typing import Any

from orderwright.domain.outside import (
    AssessRisk,
    AuthorizePayment,
    BuyLabel,
    CapturePayment,
    HandOverParcel,
    NotifyCustomer,
    TrackParcel,
)
from orderwright.domain.personal import Person
from orderwright.domain.values import Address, Money
from orderwright.infrastructure.gateways.inprocess import StatelessServices

SKUS = 50
SCHEMA = """
    CREATE TABLE events (
        position bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
        stream text COLLATE "C" NOT NULL, version integer NOT NULL,
        type text COLLATE "C" NOT NULL, data jsonb NOT NULL, meta jsonb NOT NULL,
        recorded_at timestamptz NOT NULL DEFAULT clock_timestamp(), UNIQUE (stream, version));
    CREATE TABLE stock (
        sku text PRIMARY KEY, available integer NOT NULL CHECK (available >= 0), version integer NOT NULL);
    INSERT INTO stock SELECT 'SKU' || n, 10000000, 1 FROM generate_series(0, 49) AS n"""
APPEND = """
    INSERT INTO events (stream, version, type, data, meta)
    SELECT stream, version, type, data, %(meta)s::jsonb
    FROM unnest(%(streams)s::text[], %(versions)s::integer[], %(types)s::text[], %(data)s::jsonb[])
        AS e(stream, version, type, data)
    ON CONFLICT DO NOTHING"""
APPEND_WITH_STOCK = f"""
    WITH new AS ({APPEND} RETURNING 1),
    changed AS (
        UPDATE stock SET available = available - %(taken)s, version = version + 1
        WHERE sku = %(sku)s AND EXISTS (SELECT FROM new) RETURNING version)
    INSERT INTO events (stream, version, type, data, meta)
    SELECT 'stock-MAIN+' || %(sku)s, version, %(stock_type)s, %(stock_data)s::jsonb, %(meta)s::jsonb
    FROM changed"""  # noqa: S608 - built from constants
Order = dict[str, Any]
Event = tuple[str, int, str, dict[str, Any]]
Statement = tuple[str, dict[str, Any]]
ADDRESS = {"name": "Ada Example", "street": "Main Street 1", "city": "Berlin", "country": "DE", "postal_code": "10115"}
PRICE = {"amount": 5480, "currency": "EUR"}


def submit_all(submit: Callable[[int], object], orders: int, clients: int) -> None:
    """Submit the orders from `clients` threads. Each thread waits for one submission before it starts the next."""
    with ThreadPoolExecutor(clients) as threads:
        list(threads.map(submit, range(orders)))


def make_order(number: int) -> Order:
    """Build an order from its number, so that tasks need no database read."""
    line = {"number": 1, "sku": f"SKU{number % SKUS}", "name": "", "quantity": 2, "amount": 4990}
    money = {"shipping": {"amount": 490, "currency": "EUR"}, "total": PRICE}
    rest = {"ship_to": ADDRESS, "payment_token": "tok_ok", "policy": "ship-partial", "content_hash": f"{number:x}"}
    return {"order_id": f"B{number:07d}", "customer_id": f"C{number % 1000}", "lines": [line], **money, **rest}


class Job:
    """The workflow steps. Each step returns the SQL statement that stores its events."""

    def __init__(self, latency_ms: int) -> None:
        self._latency_s = latency_ms / 1000
        self._services = StatelessServices()

    def place(self, order: Order) -> Statement:
        order_id = order["order_id"]
        return self._append(
            order_id, "place", [(f"order-{order_id}", 1, "OrderPlaced", {**order, "placed_at": _now()})]
        )

    def risk(self, order: Order) -> Statement:
        order_id, total = order["order_id"], Money(**order["total"])
        request = AssessRisk(
            key=f"{order_id}:risk", order_id=order_id, person=_person(order), total=total, country="DE"
        )
        assessment = self._call().assess(request)
        data = {"at": _now(), "decision": assessment.decision, "score": assessment.score, "reasons": []}
        return self._append(order_id, "risk", [(f"order-{order_id}", 2, "RiskAssessed", data)])

    def authorize(self, order: Order) -> Statement:
        order_id, key = order["order_id"], f"{order['order_id']}:auth:1"
        request = AuthorizePayment(key=key, order_id=order_id, amount=Money(**PRICE), token=order["payment_token"])
        response, stream = self._call().authorize(request), f"payment-{order_id}"
        started = {"at": _now(), "key": key, "amount": PRICE, "ordinal": 1}
        authorized = {"at": _now(), "key": key, "amount": PRICE, "reference": response.reference}
        authorized["expires_at"] = response.expires_at.isoformat()
        return self._append(
            order_id, "authorize", [(stream, 1, "AuthorizationStarted", started), (stream, 2, "Authorized", authorized)]
        )

    def allocate(self, order: Order) -> Statement:
        order_id, parcel, line = order["order_id"], f"{order['order_id']}+1", order["lines"][0]
        units = [{"sku": line["sku"], "line": 1, "quantity": line["quantity"]}]
        assignment = {"units": units, "warehouse": "MAIN", "fulfillment_id": parcel}
        planned = {"at": _now(), "backorders": [], "assignments": [assignment]}
        events: list[Event] = [
            (f"order-{order_id}", 3, "FulfillmentPlanned", planned),
            (f"fulfillment-{parcel}", 1, "FulfillmentCreated", {"at": _now(), "order_id": order_id, **assignment}),
        ]
        allocated = {"order_id": order_id, "quantity": line["quantity"], "fulfillment_id": parcel}
        return self._append_with_stock(
            order_id, "allocate", events, line["sku"], ("StockAllocated", allocated, line["quantity"])
        )

    def label(self, order: Order) -> Statement:
        order_id, parcel = order["order_id"], f"{order['order_id']}+1"
        key = f"{parcel}:label:1"
        request = BuyLabel(key=key, fulfillment_id=parcel, warehouse="MAIN", person=_person(order), units=2)
        response, stream = self._call().buy_label(request), f"fulfillment-{parcel}"
        cost = {"amount": response.cost.amount, "currency": response.cost.currency}
        bought = {"at": _now(), "key": key, "cost": cost, "carrier": response.carrier, "tracking": response.tracking}
        started = {"at": _now(), "key": key, "ordinal": 1}
        return self._append(
            order_id, "label", [(stream, 2, "LabelStarted", started), (stream, 3, "LabelPurchased", bought)]
        )

    def hand_over(self, order: Order) -> Statement:
        order_id, parcel, line = order["order_id"], f"{order['order_id']}+1", order["lines"][0]
        key, stream = f"{parcel}:scan:1", f"fulfillment-{parcel}"
        response = self._call().hand_over(HandOverParcel(key=key, tracking=f"trk_{parcel}:label:1"))
        events: list[Event] = [
            (stream, 4, "HandOverStarted", {"at": _now(), "key": key, "ordinal": 1}),
            (stream, 5, "HandedOver", {"at": _now(), "key": key, "scan_id": response.scan_id}),
        ]
        shipped = {"quantity": line["quantity"], "fulfillment_id": parcel}
        return self._append_with_stock(order_id, "hand_over", events, line["sku"], ("StockShipped", shipped, 0))

    def capture(self, order: Order) -> Statement:
        order_id, parcel = order["order_id"], f"{order['order_id']}+1"
        key, stream = f"{parcel}:capture:1", f"payment-{order_id}"
        response = self._call().capture(
            CapturePayment(key=key, authorization=f"auth_{order_id}:auth:1", amount=Money(**PRICE))
        )
        fields = {"at": _now(), "key": key, "amount": PRICE, "fulfillment_id": parcel}
        events: list[Event] = [
            (stream, 3, "CaptureStarted", {**fields, "ordinal": 1}),
            (stream, 4, "Captured", {**fields, "reference": response.reference}),
        ]
        return self._append(order_id, "capture", events)

    def deliver(self, order: Order) -> Statement:
        order_id, parcel = order["order_id"], f"{order['order_id']}+1"
        response = self._call().track(TrackParcel(tracking=f"trk_{parcel}:label:1"))
        return self._append(
            order_id, "deliver", [(f"fulfillment-{parcel}", 6, "Delivered", {"at": response.at.isoformat()})]
        )

    def notify(self, order: Order) -> Statement:
        order_id = order["order_id"]
        request = NotifyCustomer(
            key=f"{order_id}:notify:1:1", order_id=order_id, person=_person(order), template="parcel_shipped"
        )
        detail = self._call().notify(request).message_id
        data = {"at": _now(), "part": 1, "step": "notify", "detail": detail, "ordinal": 1}
        return self._append(order_id, "notify", [(f"process-{order_id}", 1, "StepSucceeded", data)])

    def close(self, order: Order) -> Statement:
        order_id = order["order_id"]
        return self._append(
            order_id, "close", [(f"order-{order_id}", 4, "OrderClosed", {"at": _now(), "outcome": "delivered"})]
        )

    def _call(self) -> StatelessServices:
        """Wait for the service's latency, then return the fake that responds."""
        if self._latency_s:
            time.sleep(self._latency_s)
        return self._services

    def _append(self, order_id: str, step: str, events: list[Event]) -> Statement:
        return APPEND, _columns(order_id, step, events)

    def _append_with_stock(
        self, order_id: str, step: str, events: list[Event], sku: str, stock: tuple[str, dict[str, Any], int]
    ) -> Statement:
        kind, data, taken = stock
        fields = {"sku": sku, "taken": taken, "stock_type": kind, "stock_data": json.dumps(data)}
        return APPEND_WITH_STOCK, _columns(order_id, step, events) | fields


STEPS: tuple[Callable[[Job, Order], Statement], ...] = (
    Job.risk,
    Job.authorize,
    Job.allocate,
    Job.label,
    Job.hand_over,
    Job.capture,
    Job.deliver,
    Job.notify,
    Job.close,
)
"""The steps that follow `Job.place`."""
DATABASE_ONLY_STEPS = (Job.allocate, Job.close)


def _person(order: Order) -> Person:
    return Person(customer_id=order["customer_id"], ship_to=Address(**order["ship_to"]))


def _columns(order_id: str, step: str, events: list[Event]) -> dict[str, Any]:
    streams, versions, types, data = zip(*events, strict=True)
    run = f"{order_id}/{step}/0/1"
    meta = {"actor": "worker@host:4711", "command_id": f"{run}@1", "causation_id": run, "correlation_id": order_id}
    columns = {"streams": list(streams), "versions": list(versions), "types": list(types)}
    return columns | {"data": [json.dumps(payload) for payload in data], "meta": json.dumps(meta)}


def _now() -> str:
    return datetime.now(UTC).isoformat()
