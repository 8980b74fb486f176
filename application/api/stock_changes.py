"""API operations that count stock, announce deliveries and transfer stock."""

from orderwright.application.api.commands import command_operation
from orderwright.application.api.scopes import Scope
from orderwright.application.stock.count_stock import CountStock
from orderwright.application.stock.incoming_stock import CancelIncomingStock, ExpectStock, TransferStock

COMMANDS = (
    command_operation(CountStock, "/stock/{sku}/count", Scope.WAREHOUSE),
    command_operation(ExpectStock, "/stock/{sku}/expect", Scope.WAREHOUSE),
    command_operation(TransferStock, "/stock/{sku}/transfer", Scope.WAREHOUSE),
    command_operation(CancelIncomingStock, "/stock/{sku}/cancel-incoming", Scope.WAREHOUSE),
)
