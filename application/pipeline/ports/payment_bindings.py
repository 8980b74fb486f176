"""Interface for payment bindings. A binding links a payment at the payment provider to the order that it pays for.

When an event refers to a payment for the first time, the event store saves the event and the binding in one
transaction. A binding never changes.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Protocol


@dataclass(frozen=True, slots=True, kw_only=True)
class InstallationRecord:
    """The installation's ID, and payment data recorded during an upgrade. It does not change at runtime.

    `legacy_keys` are the idempotency keys of the operations that were open during the upgrade. `shared_payments` gives
    the owner of each payment that several orders were already using.
    """

    id: str = ""
    legacy_keys: Sequence[str] = ()
    shared_payments: Mapping[str, str] = field(default_factory=dict)


class PaymentBindings(Protocol):
    """Maps payments to encoded order IDs. All methods are thread-safe and may raise `StoreUnavailable`."""

    def orders_of(self, payments: Sequence[str]) -> Mapping[str, str]:
        """Return the order of each payment that is bound."""

    def bind(self, payment: str, order_id: str) -> str:
        """Bind the payment to the order unless it is already bound. Return the order that owns it."""

    def has_only_reusable_tokens(self) -> bool:
        """Return whether there are authorizations, and none of the latest ones used a checkout payment."""

    def installation(self) -> InstallationRecord:
        """Return the installation's record."""
