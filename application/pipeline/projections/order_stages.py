"""Declare the statuses of an order and its pipeline stages.

The API, the CLI, the dashboard and the queries all take their lists of statuses from here.
"""

from typing import Literal, TypeAlias, get_args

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
    "awaiting_payment",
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
