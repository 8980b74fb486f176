"""Orderwright, as a shop's program uses it.

    from orderwright import OrderProducer

    with OrderProducer.connect() as producer:
        order_id = producer.submit({...})

Nothing is loaded before it is asked for, so importing this package costs next to nothing.
"""

# Type checkers know this name and take it for true; importing `typing` would cost more than all else here.
TYPE_CHECKING = False

if TYPE_CHECKING:
    from orderwright.application.intake.accept import Accepted, AlreadyKnown, Outcome, Refused
    from orderwright.application.submission import FieldError, Refusal
    from orderwright.domain.errors import (
        BrokerUnavailable,
        CommandRefused,
        IntakeClosed,
        Misconfigured,
        OrderwrightError,
        OutcomeUnknown,
        StoreUnavailable,
        Transient,
    )
    from orderwright.entrypoints.client.order_desk import OrderDesk
    from orderwright.entrypoints.client.order_producer import OrderProducer

__all__ = [
    "Accepted",
    "AlreadyKnown",
    "BrokerUnavailable",
    "CommandRefused",
    "FieldError",
    "IntakeClosed",
    "Misconfigured",
    "OrderDesk",
    "OrderProducer",
    "OrderwrightError",
    "Outcome",
    "OutcomeUnknown",
    "Refusal",
    "Refused",
    "StoreUnavailable",
    "Transient",
]

_HOMES = {
    "domain.errors": (
        *("BrokerUnavailable", "CommandRefused", "IntakeClosed", "Misconfigured", "OrderwrightError", "OutcomeUnknown"),
        *("StoreUnavailable", "Transient"),
    ),
    "application.submission": ("FieldError", "Refusal"),
    "application.intake.accept": ("Accepted", "AlreadyKnown", "Outcome", "Refused"),
    "entrypoints.client.order_desk": ("OrderDesk",),
    "entrypoints.client.order_producer": ("OrderProducer",),
}


def __getattr__(name: str) -> object:
    from importlib import import_module

    for home, names in _HOMES.items():
        if name in names:
            found = globals()[name] = getattr(import_module(f"{__name__}.{home}"), name)
            return found
    raise AttributeError(f"module {__name__!r} has no attribute {name!r}")


def __dir__() -> list[str]:
    return sorted({*globals(), *__all__})
