"""The list of all API operations, each with its HTTP method, path and required permission.

The HTTP server, the OpenAPI document and the Python client all use this list.
"""

from orderwright.application.api import dead_letters, events, orders, printing, shipping_labels, stock, submission
from orderwright.application.api.commands import command_function
from orderwright.application.api.operation import Operation
from orderwright.application.api.returns import get_return, list_returns
from orderwright.application.api.scopes import Scope
from orderwright.application.commands import dismiss_problems, flag_shop_change, payments
from orderwright.application.commands import orders as order_commands
from orderwright.application.commands import stock as stock_commands
from orderwright.application.commands.command import Command
from orderwright.application.returns import commands as returns
from orderwright.application.returns import lost_and_damaged_parcels
from orderwright.application.shipping import commands as parcels


def _command(kind: type[Command], path: str, scope: Scope) -> Operation:
    return Operation("POST", path, scope, command_function(kind))


_TABLE = (
    Operation("POST", "/orders", Scope.SUBMIT, submission.submit_order),
    Operation("POST", "/order-batches", Scope.SUBMIT, submission.submit_orders),
    Operation("GET", "/orders", Scope.READ, orders.list_orders),
    Operation("GET", "/orders/{order_id}", Scope.READ, orders.get_order),
    Operation("GET", "/orders/{order_id}/parcels/{number}", Scope.READ, orders.get_parcel),
    Operation(
        "GET", "/orders/{order_id}/parcels/{number}/label", Scope.PERSONAL_DATA, shipping_labels.get_parcel_label
    ),
    Operation("GET", "/parcels", Scope.READ, orders.list_parcels),
    Operation("GET", "/labels", Scope.PERSONAL_DATA, printing.print_labels),
    Operation("GET", "/packing-slips", Scope.PERSONAL_DATA, printing.print_slips),
    Operation("GET", "/orders/{order_id}/returns/{number}", Scope.READ, get_return),
    Operation(
        "GET", "/orders/{order_id}/returns/{number}/label", Scope.PERSONAL_DATA, shipping_labels.get_return_label
    ),
    Operation("GET", "/returns", Scope.READ, list_returns),
    Operation("GET", "/stock", Scope.READ, stock.list_stock),
    Operation("GET", "/stock/{sku}", Scope.READ, stock.get_stock),
    Operation("GET", "/events", Scope.READ, events.list_events),
    _command(order_commands.CancelOrder, "/orders/{order_id}/cancel", Scope.ORDERS),
    _command(order_commands.HoldOrder, "/orders/{order_id}/hold", Scope.ORDERS),
    _command(order_commands.ReleaseOrder, "/orders/{order_id}/release", Scope.ORDERS),
    _command(order_commands.ChangeAddress, "/orders/{order_id}/change-address", Scope.ORDERS),
    _command(flag_shop_change.FlagShopChange, "/orders/{order_id}/flag-shop-change", Scope.ORDERS),
    _command(dismiss_problems.DismissItem, "/orders/{order_id}/dismiss-item", Scope.ORDERS),
    _command(payments.RefundOrder, "/orders/{order_id}/refund", Scope.PAYMENTS),
    _command(payments.WithdrawRefund, "/orders/{order_id}/withdraw-refund", Scope.PAYMENTS),
    _command(payments.RecordRefundBounced, "/orders/{order_id}/record-refund-bounced", Scope.PAYMENTS),
    _command(payments.ChangePaymentToken, "/orders/{order_id}/change-payment-token", Scope.PAYMENTS),
    _command(payments.CollectPayment, "/orders/{order_id}/collect-payment", Scope.PAYMENTS),
    _command(dismiss_problems.SettleMoneyOwed, "/orders/{order_id}/settle-money-owed", Scope.PAYMENTS),
    _command(returns.CreateReturn, "/orders/{order_id}/create-return", Scope.ORDERS),
    _command(returns.ApproveReturn, "/orders/{order_id}/approve-return", Scope.ORDERS),
    _command(returns.RejectReturn, "/orders/{order_id}/reject-return", Scope.ORDERS),
    _command(returns.CancelReturn, "/orders/{order_id}/cancel-return", Scope.ORDERS),
    _command(returns.RequestReturnLabel, "/orders/{order_id}/request-return-label", Scope.ORDERS),
    _command(returns.ReceiveReturn, "/orders/{order_id}/receive-return", Scope.WAREHOUSE),  # see ARGUMENT_SCOPES
    _command(returns.SettleReturn, "/orders/{order_id}/settle-return", Scope.PAYMENTS),
    _command(lost_and_damaged_parcels.ResolveParcel, "/orders/{order_id}/resolve-parcel", Scope.PAYMENTS),
    _command(
        lost_and_damaged_parcels.ResolveCancelledReplacement,
        "/orders/{order_id}/resolve-cancelled-replacement",
        Scope.PAYMENTS,
    ),
    _command(parcels.ShipParcel, "/orders/{order_id}/ship", Scope.WAREHOUSE),
    _command(parcels.ReportShortPick, "/orders/{order_id}/report-short-pick", Scope.WAREHOUSE),
    _command(parcels.MarkReadyForPickup, "/orders/{order_id}/mark-ready-for-pickup", Scope.WAREHOUSE),
    _command(parcels.MarkCollected, "/orders/{order_id}/mark-collected", Scope.WAREHOUSE),
    _command(parcels.SetParcelDetails, "/orders/{order_id}/set-parcel-details", Scope.WAREHOUSE),
    _command(parcels.RecordDelivery, "/orders/{order_id}/record-delivery", Scope.WAREHOUSE),
    _command(stock_commands.ReceiveStock, "/stock/{sku}/receive", Scope.WAREHOUSE),
    _command(stock_commands.AdjustStock, "/stock/{sku}/adjust", Scope.WAREHOUSE),
    _command(stock_commands.ReceiveDelivery, "/stock-deliveries", Scope.WAREHOUSE),
    Operation("GET", "/dead-letters", Scope.READ, dead_letters.list_dead_letters),
    Operation("GET", "/dead-letters/{dead_letter_id}", Scope.READ, dead_letters.get_dead_letter),
    Operation("POST", "/dead-letters/{dead_letter_id}/retry", Scope.DEAD_LETTERS, dead_letters.retry_dead_letter),
    Operation("POST", "/dead-letters/{dead_letter_id}/discard", Scope.DEAD_LETTERS, dead_letters.discard_dead_letter),
    Operation("POST", "/dead-letters/{dead_letter_id}/restore", Scope.DEAD_LETTERS, dead_letters.restore_dead_letter),
    Operation("POST", "/dead-letters/{dead_letter_id}/resolve", Scope.DEAD_LETTERS, dead_letters.resolve_dead_letter),
)

OPERATIONS = {operation.name: operation for operation in _TABLE}
