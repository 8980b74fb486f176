"""The public Python API of Orderwright.

    from orderwright import Client

    with Client.connect() as client:
        client.submit({...})
        order = client.get_order("SHOP-1")

Exports are loaded on first use, so importing this package is fast.
"""

# Type checkers treat this name as true. Defining it here avoids the cost of importing `typing`.
TYPE_CHECKING = False

if TYPE_CHECKING:
    from orderwright.application.business_rules import RuleOrder
    from orderwright.application.custom_steps.definition import CustomStep, StepResult
    from orderwright.application.custom_steps.step_order import StepLine, StepOrder
    from orderwright.application.intake.accept import Accepted, AlreadyKnown, Outcome, Refused
    from orderwright.application.projections.projection import Projection, handles
    from orderwright.application.projections.table import Table
    from orderwright.application.projections.write_batch import Batch
    from orderwright.application.submission import FieldError, Refusal
    from orderwright.application.submission.input_types import OrderInput
    from orderwright.domain.errors import (
        BrokerUnavailable,
        CommandRefused,
        IntakeClosed,
        Misconfigured,
        NotFound,
        OrderwrightError,
        OutcomeUnknown,
        PermissionDenied,
        StoreUnavailable,
        Transient,
    )
    from orderwright.entrypoints.client.async_client import AsyncClient
    from orderwright.entrypoints.client.client import Client
    from orderwright.entrypoints.client.order_command_client import OrderDesk
    from orderwright.entrypoints.client.order_producer import OrderProducer
    from orderwright.entrypoints.client.subscription import Subscription

__all__ = [
    "Accepted",
    "AlreadyKnown",
    "AsyncClient",
    "Batch",
    "BrokerUnavailable",
    "Client",
    "CommandRefused",
    "CustomStep",
    "FieldError",
    "IntakeClosed",
    "Misconfigured",
    "NotFound",
    "OrderDesk",
    "OrderInput",
    "OrderProducer",
    "OrderwrightError",
    "Outcome",
    "OutcomeUnknown",
    "PermissionDenied",
    "Projection",
    "Refusal",
    "Refused",
    "RuleOrder",
    "StepLine",
    "StepOrder",
    "StepResult",
    "StoreUnavailable",
    "Subscription",
    "Table",
    "Transient",
    "handles",
]

_EXPORTS_BY_MODULE = {
    "domain.errors": (
        *("BrokerUnavailable", "CommandRefused", "IntakeClosed", "Misconfigured", "OrderwrightError", "OutcomeUnknown"),
        *("NotFound", "PermissionDenied", "StoreUnavailable", "Transient"),
    ),
    "application.business_rules": ("RuleOrder",),
    "application.custom_steps.definition": ("CustomStep", "StepResult"),
    "application.custom_steps.step_order": ("StepLine", "StepOrder"),
    "application.projections.write_batch": ("Batch",),
    "application.projections.projection": ("Projection", "handles"),
    "application.projections.table": ("Table",),
    "application.submission": ("FieldError", "Refusal"),
    "application.submission.input_types": ("OrderInput",),
    "application.intake.accept": ("Accepted", "AlreadyKnown", "Outcome", "Refused"),
    "entrypoints.client.async_client": ("AsyncClient",),
    "entrypoints.client.client": ("Client",),
    "entrypoints.client.order_command_client": ("OrderDesk",),
    "entrypoints.client.order_producer": ("OrderProducer",),
    "entrypoints.client.subscription": ("Subscription",),
}


def __getattr__(name: str) -> object:
    from importlib import import_module

    for module, names in _EXPORTS_BY_MODULE.items():
        if name in names:
            value = globals()[name] = getattr(import_module(f"{__name__}.{module}"), name)
            return value
    raise AttributeError(f"module {__name__!r} has no attribute {name!r}")


def __dir__() -> list[str]:
    return sorted({*globals(), *__all__})
