"""Build orders with random options, finish them, and check their final state."""

from datetime import timedelta
from random import Random
from typing import Any

from msgspec.structs import replace

from orderwright.domain import order as orders
from orderwright.domain.process import fulfillment_id, mark_shipped, stock_stream
from orderwright.domain.values import Money, OrderLine
from tests.kit.domain.simulation import SKUS, WAREHOUSES, Pipeline
from tests.kit.orders import an_order

STREAMS = [stock_stream(warehouse.id, sku) for warehouse in WAREHOUSES for sku in SKUS]


def new_order(
    number: int, lines: list[tuple[str, int, int]], shipping: int, policy: orders.ShippingPolicy, country: str, at: Any
) -> orders.OrderPlaced:
    placed = tuple(
        OrderLine(number=place, sku=sku, quantity=quantity, amount=amount)
        for place, (sku, quantity, amount) in enumerate(lines, start=1)
    )
    return an_order(
        *placed,
        order_id=f"o{number}",
        shipping=shipping,
        policy=policy,
        content_hash=f"h{number}",
        country=country,
        placed_at=at,
    )


def with_random_options(placed: orders.OrderPlaced, rng: Random) -> orders.OrderPlaced:
    """Randomly add digital lines, a fee, an external payment or a preorder date to the order."""
    lines = [replace(line, digital=rng.random() < 0.25) for line in placed.lines]
    fee = rng.choice([0, 0, 300])
    total = placed.total.amount + fee
    settled = int(total * rng.choice([0, 0, 0.4, 1]))
    days = rng.choice([None, None, None, 0, 2, 20])
    return replace(
        placed,
        lines=tuple(lines),
        total=Money(amount=total, currency="EUR"),
        fees=(orders.Fee(name="wrapping", amount=fee),) if fee else (),
        settled=(orders.SettledElsewhere(by="voucher", amount=settled),) if settled else (),
        not_before=None if days is None else placed.placed_at + timedelta(days=days),
    )


COLLECTION_ATTEMPTS = 5


def finish(pipeline: Pipeline) -> None:
    """Stop injecting faults, release or cancel the remaining orders, and check their final state."""
    pipeline.services.random_faults = False
    pipeline.kill()
    _settle(pipeline)
    _ship_pick_list(pipeline)
    for end in (pipeline.release, pipeline.cancel, pipeline.release):
        for order_id in pipeline.views:
            end(order_id)
        _settle(pipeline)
    write_off = ["written_off"] if pipeline.services.one_use else []  # a single-use token cannot be charged again
    for how in [*[None] * COLLECTION_ATTEMPTS, *write_off]:
        for order_id in pipeline.views:
            pipeline.collect(order_id, how)
        _settle(pipeline)
    for order_id in pipeline.views:
        check_final_state(pipeline, order_id)


def _ship_pick_list(pipeline: Pipeline) -> None:
    """Report every manually picked parcel as shipped."""
    for order_id, view in list(pipeline.views.items()):
        for number, parcel in view.fulfillments.items():
            if parcel.picking and not parcel.pick:
                pipeline.report(order_id, number, mark_shipped.report_shipment)
    _settle(pipeline)


def _settle(pipeline: Pipeline) -> None:
    """Run until there is no due work and no dead letter."""
    pipeline.run_until_idle()
    while pipeline.dead:
        pipeline.resolve_dead_letters()
        pipeline.run_until_idle()


def check_final_state(pipeline: Pipeline, order_id: str) -> None:
    """Check that the order is closed with no remaining runs, authorization, stock allocation or unused label."""
    view = pipeline.views[order_id]
    assert view.order.closed, f"{order_id} did not close; scheduled: {pipeline.desired_jobs(order_id)}"
    assert not pipeline.desired_jobs(order_id)
    assert view.payment.remainder() == 0 or view.payment.void_failed
    for number, parcel in view.fulfillments.items():
        assert parcel.open is None
        if parcel.stood_down:
            is_used = parcel.sent_report is not None and parcel.sent_report.tracking == parcel.tracking
            assert parcel.label_refund or not parcel.tracking or is_used, "an unused label was not refunded"
        else:
            assert parcel.delivered or parcel.undelivered
            assert view.payment.is_paid(fulfillment_id(order_id, number))
    placed = view.order.placed
    assert placed
    if view.order.closed == "delivered":
        settled = sum(money.amount for money in view.payment.settled.values())
        assert view.payment.captured_total() + settled == placed.total.amount - placed.settled_elsewhere()
    by_gateway = sum(
        amount for (amount,) in pipeline.services.sql("SELECT amount FROM captures WHERE order_id = ?", order_id)
    )
    assert by_gateway == view.payment.captured_total(), "the gateway's ledger differs from the events"
    for stream in STREAMS:
        stock = pipeline.stock(stream)
        assert order_id not in stock.backorders
        assert not any(key.startswith(f"{order_id}+") for key in stock.allocations)
