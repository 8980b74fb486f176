"""The public models of the stock history and of reservations. They are separate from the queries, which a client imports only on first use."""

from dataclasses import dataclass
from datetime import datetime
from typing import Literal

from orderwright.application.pipeline.queries.open_enum import OpenEnum
from orderwright.domain.public_model import PublicModel

ReservationStatus = Literal["open", "ordered", "consumed", "released", "expired"]


@dataclass(frozen=True, slots=True, kw_only=True)
class StockMovement(PublicModel):
    """One entry of a SKU's history at one warehouse."""

    recorded_at: datetime
    at: datetime
    """When it took place. A count, a shipment or a sale in the shop can be recorded later."""
    warehouse: str
    cause: OpenEnum[Literal["receipt", "shipment", "sale", "return", "count", "transfer", "adjustment"]]
    change: int
    """It is 0 for a count without a difference, and for a parcel that a count had already deducted."""
    on_hand: int
    """The units on hand at this warehouse once the entry was recorded."""
    actor: str
    order_id: str | None = None
    parcel: int | None = None
    reference: str | None = None
    """The ID of the delivery, transfer or return, or the reference of a sale's reservation."""
    destination: str | None = None
    """Where this warehouse sent a transfer. With a positive `change`, the units did not arrive there."""
    counted: int | None = None
    """The result of a count, including the units in packed parcels."""
    reason: str | None = None
    is_reason_hidden: bool = False
    """Whether `reason` is None because a person typed it, and the request did not ask for personal data."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ReservationLine(PublicModel):
    """The units of one SKU that the caller of `ReserveStock` asked for."""

    sku: str
    quantity: int


@dataclass(frozen=True, slots=True, kw_only=True)
class ReservedStock(PublicModel):
    """The units of one SKU that a reservation has at one warehouse."""

    warehouse: str
    sku: str
    quantity: int
    missing: int
    """The part of `quantity` that a loss of stock has taken."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Reservation(PublicModel):
    """A stock reservation."""

    reference: str
    status: OpenEnum[ReservationStatus]
    lines: tuple[ReservationLine, ...]
    units: tuple[ReservedStock, ...]
    """What is reserved now. A bundle has its components here, and what a supplier ships has nothing."""
    placed_at: datetime
    until: datetime
    updated_at: datetime
    order_id: str | None = None
    """The order that took it over. Its units then stay reserved until that order is allocated or cancelled."""
