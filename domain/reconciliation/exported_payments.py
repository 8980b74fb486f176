"""Reconcile payment events with an export from the payment provider's dashboard (one row per payment).

The rows have no idempotency keys, so payments are matched by gateway reference. The export combines uncaptured and
refunded money in one `returned` amount, so the recorded captures must lie between `amount - returned` and `amount`.
"""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from datetime import datetime

from orderwright.domain import payment as payments
from orderwright.domain.amounts import money
from orderwright.domain.reconciliation.ledgers import Difference, difference, in_utc
from orderwright.domain.values import Money


@dataclass(frozen=True, slots=True, kw_only=True)
class ExportedPayment:
    """One row of the export. `references` are all gateway IDs that may identify the payment in the events."""

    references: tuple[str, ...]
    amount: Money
    returned: int
    took: bool
    holds: bool
    at: datetime
    words: str = ""

    def has_money(self) -> bool:
        """Return whether any money is still captured or authorized."""
        return (self.took or self.holds) and self.returned < self.amount.amount

    def told(self) -> str:
        """Describe the payment as the export reports it."""
        state = "captured" if self.took else "authorized" if self.holds else "not paid"
        returned = (
            f", {money(Money(amount=self.returned, currency=self.amount.currency))} returned" if self.returned else ""
        )
        description = f", {self.words}" if self.words else ""
        return f"{money(self.amount)} {state}{returned}, dated {in_utc(self.at)} ({self.references[0]}{description})"


@dataclass(slots=True)
class Held:
    """A recorded authorization and its captures."""

    authorized: payments.Authorized
    captures: list[payments.Captured] = field(default_factory=list)

    def references(self) -> Iterator[str]:
        yield self.authorized.reference
        yield from (capture.reference for capture in self.captures)

    def captured(self, until: datetime | None = None) -> int:
        return sum(capture.amount.amount for capture in self.captures if until is None or capture.at <= until)

    def told(self) -> str:
        """Describe the payment as the events record it."""
        captured = Money(amount=self.captured(), currency=self.authorized.amount.currency)
        return (
            f"{money(captured)} of {money(self.authorized.amount)} captured, "
            f"authorized {in_utc(self.authorized.at)} ({self.authorized.reference})"
        )


def held_by(events: Iterable[payments.PaymentEvent]) -> list[Held]:
    """Return a payment's authorizations that have a gateway reference."""
    authorizations: list[Held] = []
    for event in events:
        if isinstance(event, payments.Authorized):
            authorizations.append(Held(event))
        elif isinstance(event, payments.Captured) and authorizations:
            authorizations[-1].captures.append(event)
    return [recorded for recorded in authorizations if recorded.authorized.reference]


def judge(exported: ExportedPayment, recorded: Held, *, newest: datetime) -> Difference | None:
    """Compare amounts, allowing for captures made after the export's `newest` row. Return None if they match."""
    matches = exported.amount.currency == recorded.authorized.amount.currency and any(
        exported.amount.amount - exported.returned <= captured <= exported.amount.amount
        if exported.took
        else captured == 0
        for captured in (recorded.captured(), recorded.captured(newest))
    )
    return None if matches else difference("another amount", recorded.authorized.key, recorded.told(), exported.told())


def unheard(recorded: Held) -> Difference:
    """Report a payment that falls in the export's period but is missing from it."""
    return difference("unknown there", recorded.authorized.key, recorded.told(), "no record with this reference")


def unknown(exported: ExportedPayment) -> Difference:
    """Report an exported payment that has no matching events."""
    here = "no payment has this reference"
    return Difference(
        kind="unknown here", order_id="", subject=exported.references[0], here=here, there=exported.told()
    )
