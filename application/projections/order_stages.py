"""Declare the statuses of an order, and compute its fulfillment status and its pipeline stage.

The API, the CLI, the dashboard and the queries all take their lists of statuses from here.
"""

from collections.abc import Sequence
from typing import Any, Literal, Protocol, TypeAlias, get_args

OrderStatus: TypeAlias = Literal[
    "placed",
    "approved",
    "held",
    "authorized",
    "planned",
    "labelled",
    "backordered",
    "shipped",
    "delivered",
    "cancelling",
    "cancelled",
    "closed",
]
PaymentStatus: TypeAlias = Literal[
    "none",
    "authorized",
    "partially_paid",
    "paid",
    "partially_refunded",
    "refunded",
    "voided",
    "overcharged",
    "unpaid",
    "written_off",
]
FulfillmentStatus: TypeAlias = Literal["unfulfilled", "backordered", "partial", "fulfilled", "delivered", "cancelled"]


PAYMENTS: tuple[str, ...] = get_args(PaymentStatus)
FULFILLMENTS: tuple[str, ...] = get_args(FulfillmentStatus)
ORDER_STATUSES: dict[str, str] = {"handed_over" if name == "shipped" else name: name for name in get_args(OrderStatus)}
"""The public status of each stored pipeline stage."""
STAGES = tuple(ORDER_STATUSES)
FINAL_STAGES = ("cancelled", "closed")
OPEN_STAGES = tuple(stage for stage in STAGES if stage not in FINAL_STAGES)


class OrderProgress(Protocol):
    """The summary fields that determine status and stage."""

    payment: str
    holds: list[str]
    outcome: str | None
    risk: str | None
    cancelling: bool
    units: int
    units_cancelled: int
    units_backordered: int
    units_shipped: int
    units_delivered: int
    parcel_details: list[dict[str, Any]]


def fulfillment_status(row: OrderProgress) -> str:
    """Return the fulfillment status, one of `FULFILLMENTS`."""
    remaining = row.units - row.units_cancelled
    if not remaining:
        return "cancelled"
    if row.units_shipped == remaining:
        return "delivered" if row.units_delivered == remaining else "fulfilled"
    if row.units_shipped:
        return "partial"
    return "backordered" if row.units_backordered else "unfulfilled"


def stage_of(row: OrderProgress) -> str:
    """Return the stage of the least advanced part of the order. The first match applies.

    - cancelled: closed with nothing delivered
    - closed: closed, fully or partly delivered
    - cancelling: a cancellation is not yet complete
    - held: an operator must release a hold
    - placed: awaiting the risk check
    - approved: awaiting payment authorization
    - planned: a parcel has no label yet
    - labelled: a parcel is waiting to be shipped
    - backordered: awaiting stock
    - authorized: awaiting allocation
    - handed_over: a parcel is in transit
    - delivered: waiting to be closed
    """
    if row.outcome is not None:
        return "cancelled" if row.outcome == "cancelled" else "closed"
    if row.cancelling or row.units_cancelled == row.units:
        return "cancelling"
    if row.holds:
        return "held"
    if row.payment == "none":
        return "placed" if row.risk is None else "approved"
    return _work_stage(row, [parcel["state"] for parcel in row.parcel_details])


def _work_stage(row: OrderProgress, states: Sequence[str]) -> str:
    if "planned" in states:
        return "planned"
    if "labelled" in states or "picking" in states:
        return "labelled"
    if row.units_backordered:
        return "backordered"
    if row.units_shipped + row.units_cancelled < row.units:
        return "authorized"
    return "handed_over" if "handed_over" in states else "delivered"
