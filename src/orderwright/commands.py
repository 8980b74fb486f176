"""The commands that `Client` and `OrderDesk` execute, and the types of their arguments and results."""

from orderwright.application.commands.attention import DismissItem, SettleMoneyOwed
from orderwright.application.commands.command import Command
from orderwright.application.commands.orders import CancelOrder, ChangeAddress, HoldOrder, ReleaseOrder
from orderwright.application.commands.parcels import (
    DeliveryOutcome,
    MarkCollected,
    MarkReadyForPickup,
    RecordDelivery,
    ReportShortPick,
    SetParcelDetails,
    ShipParcel,
)
from orderwright.application.commands.payments import (
    ChangePaymentToken,
    Collection,
    CollectPayment,
    RecordRefundBounced,
    RefundOrder,
    WithdrawRefund,
)
from orderwright.application.commands.result import CommandResult, Effect, KeyConflict, Status, StockChange
from orderwright.application.commands.shop_changes import FlagShopChange
from orderwright.application.commands.stock import AdjustStock, ReceiveDelivery, ReceiveStock
from orderwright.domain.order import CancelReason, HoldReason
from orderwright.domain.payment import RefundReason
from orderwright.domain.process import ShopChange
from orderwright.domain.shipping import CustomsEntry
from orderwright.domain.values import Address, Money, Units

__all__ = [
    "Address",
    "AdjustStock",
    "CancelOrder",
    "CancelReason",
    "ChangeAddress",
    "ChangePaymentToken",
    "CollectPayment",
    "Collection",
    "Command",
    "CommandResult",
    "CustomsEntry",
    "DeliveryOutcome",
    "DismissItem",
    "Effect",
    "FlagShopChange",
    "HoldOrder",
    "HoldReason",
    "KeyConflict",
    "MarkCollected",
    "MarkReadyForPickup",
    "Money",
    "ReceiveDelivery",
    "ReceiveStock",
    "RecordDelivery",
    "RecordRefundBounced",
    "RefundOrder",
    "RefundReason",
    "ReleaseOrder",
    "ReportShortPick",
    "SetParcelDetails",
    "SettleMoneyOwed",
    "ShipParcel",
    "ShopChange",
    "Status",
    "StockChange",
    "Units",
    "WithdrawRefund",
]
