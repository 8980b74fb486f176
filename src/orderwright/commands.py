"""Public exports of the commands that change orders and stock, with the types of their arguments and results."""

from orderwright.application.attention.commands import DismissItem, SettleMoneyOwed
from orderwright.application.commands.command import Command
from orderwright.application.commands.result import (
    AddedLine,
    CommandResult,
    Effect,
    IncomingChange,
    KeyConflict,
    OrderChanged,
    Status,
    StockChange,
)
from orderwright.application.custom_steps.commands import CompleteStep, RetryStep, SkipStep
from orderwright.application.orders.commands import CancelOrder, ChangeAddress, HoldOrder, ReleaseOrder
from orderwright.application.orders.edit_order import EditOrder
from orderwright.application.orders.flag_shop_change import FlagShopChange
from orderwright.application.payments.commands import (
    ChangePaymentToken,
    Collection,
    CollectPayment,
    RecordRefundBounced,
    RefundOrder,
    WithdrawRefund,
)
from orderwright.application.returns.commands import (
    ApproveReturn,
    CancelReturn,
    CreateReturn,
    ReceiveReturn,
    RejectReturn,
    RequestReturnLabel,
    SettleReturn,
)
from orderwright.application.returns.lost_and_damaged_parcels import ResolveCancelledReplacement, ResolveParcel
from orderwright.application.shipping.commands import (
    DeliveryOutcome,
    MarkCollected,
    MarkReadyForPickup,
    RecordDelivery,
    ReportShortPick,
    SetParcelDetails,
    ShipParcel,
)
from orderwright.application.shipping.packing import PackParcel, UnpackParcel
from orderwright.application.stock.commands import AdjustStock, ReceiveDelivery, ReceiveStock
from orderwright.application.stock.count_stock import CountStock
from orderwright.application.stock.incoming_stock import CancelIncomingStock, ExpectStock, TransferStock
from orderwright.domain.order import CancelReason, HoldReason
from orderwright.domain.order.editing import NewLine, Swap
from orderwright.domain.payment import RefundReason
from orderwright.domain.process import ShopChange
from orderwright.domain.returns import EarlierRefunds, ParcelProblem, Resolution, ReturnReason
from orderwright.domain.shipping import CustomsEntry
from orderwright.domain.values import Address, Money, Units

__all__ = [
    "AddedLine",
    "Address",
    "AdjustStock",
    "ApproveReturn",
    "CancelIncomingStock",
    "CancelOrder",
    "CancelReason",
    "CancelReturn",
    "ChangeAddress",
    "ChangePaymentToken",
    "CollectPayment",
    "Collection",
    "Command",
    "CommandResult",
    "CompleteStep",
    "CountStock",
    "CreateReturn",
    "CustomsEntry",
    "DeliveryOutcome",
    "DismissItem",
    "EarlierRefunds",
    "EditOrder",
    "Effect",
    "ExpectStock",
    "FlagShopChange",
    "HoldOrder",
    "HoldReason",
    "IncomingChange",
    "KeyConflict",
    "MarkCollected",
    "MarkReadyForPickup",
    "Money",
    "NewLine",
    "OrderChanged",
    "PackParcel",
    "ParcelProblem",
    "ReceiveDelivery",
    "ReceiveReturn",
    "ReceiveStock",
    "RecordDelivery",
    "RecordRefundBounced",
    "RefundOrder",
    "RefundReason",
    "RejectReturn",
    "ReleaseOrder",
    "ReportShortPick",
    "RequestReturnLabel",
    "Resolution",
    "ResolveCancelledReplacement",
    "ResolveParcel",
    "RetryStep",
    "ReturnReason",
    "SetParcelDetails",
    "SettleMoneyOwed",
    "SettleReturn",
    "ShipParcel",
    "ShopChange",
    "SkipStep",
    "Status",
    "StockChange",
    "Swap",
    "TransferStock",
    "Units",
    "UnpackParcel",
    "WithdrawRefund",
]
