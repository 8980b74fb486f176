"""API operations for custom steps. `get_order` returns the state of an order's steps."""

from orderwright.application.back_office.api.commands import command_operation
from orderwright.application.back_office.api.scopes import Scope
from orderwright.application.back_office.custom_steps.commands import CompleteStep, RetryStep, SkipStep

OPERATIONS = (
    command_operation(CompleteStep, "/orders/{order_id}/complete-step", Scope.ORDERS),
    command_operation(SkipStep, "/orders/{order_id}/skip-step", Scope.ORDERS),
    command_operation(RetryStep, "/orders/{order_id}/retry-step", Scope.ORDERS),
)
