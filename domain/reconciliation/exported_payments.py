"""Reconcile Orderwright's payment events with a file exported from the payment provider's dashboard.

The file has one row per payment. The rows contain no idempotency keys, so they are matched by the provider's payment
ID. They also omit the captured amount, so this module can check only that the recorded amount is plausible.
"""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from datetime import datetime

from orderwright.domain import payment as payments
from orderwright.domain.payment.surcharge import edit_of
from orderwright.domain.reconciliation.ledgers import Difference, difference, format_utc
from orderwright.domain.values import Money, format_money


@dataclass(frozen=True, slots=True, kw_only=True)
class ExportedPayment:
    """One row of the export. `references` are all gateway IDs that may identify the payment in the events."""

    references: tuple[str, ...]
    amount: Money
    returned: int  # the row's refunded amount, in minor units
    is_captured: bool
    is_authorized: bool
    at: datetime
    description: str = ""

    def has_money(self) -> bool:
        """Return whether any money is still captured or authorized."""
        return (self.is_captured or self.is_authorized) and self.returned < self.amount.amount

    def describe(self) -> str:
        if self.is_captured:
            state = "captured"
        elif self.is_authorized:
            state = "authorized"
        else:
            state = "not paid"
        if self.returned:
            returned = Money(amount=self.returned, currency=self.amount.currency)
            state += f", {format_money(returned)} returned"
        description = f", {self.description}" if self.description else ""
        return f"{format_money(self.amount)} {state}, dated {format_utc(self.at)} ({self.references[0]}{description})"


@dataclass(slots=True)
class RecordedAuthorization:
    authorized: payments.Authorized
    captures: list[payments.Captured] = field(default_factory=list)
    external: list[payments.CapturedExternally] = field(default_factory=list)  # captures made directly at the provider

    def references(self) -> Iterator[str]:
        yield self.authorized.reference
        yield from (capture.reference for capture in self.captures)

    def captured(self, until: datetime | None = None) -> int:
        """Return the amount captured by `until`, in minor units. A prepayment does not count again per parcel."""
        captures: list[payments.Authorized | payments.Captured | payments.CapturedExternally] = [*self.external]
        if self.authorized.taken:  # a prepayment: the checkout captured the whole amount
            captures.append(self.authorized)
        else:
            captures.extend(self.captures)
        return sum(capture.amount.amount for capture in captures if until is None or capture.at <= until)

    def describe(self) -> str:
        captured = Money(amount=self.captured(), currency=self.authorized.amount.currency)
        return (
            f"{format_money(captured)} of {format_money(self.authorized.amount)} captured, "
            f"authorized {format_utc(self.authorized.at)} ({self.authorized.reference})"
        )


def recorded_authorizations(events: Iterable[payments.PaymentEvent]) -> list[RecordedAuthorization]:
    """Return a payment's authorizations that have a gateway reference."""
    authorizations: list[RecordedAuthorization] = []
    for event in events:
        if isinstance(event, payments.Authorized):
            authorizations.append(RecordedAuthorization(event))
        elif isinstance(event, payments.Captured):  # each edit has its own payment; `edit_of` is 0 for the order's own
            of_same_payment = [item for item in authorizations if edit_of(item.authorized) == edit_of(event)]
            if of_same_payment:
                of_same_payment[-1].captures.append(event)
        elif isinstance(event, payments.CapturedExternally):
            for recorded in authorizations:
                if recorded.authorized.reference == event.payment:
                    recorded.external.append(event)
    return [recorded for recorded in authorizations if recorded.authorized.reference]


def compare_payment(
    exported: ExportedPayment, recorded: RecordedAuthorization, *, newest: datetime
) -> Difference | None:
    """Compare amounts, allowing for captures made after the export's `newest` row. Return None if they match.

    Before Stripe API version 2025-03-31, a row's refunded amount included money that was authorized but never captured,
    which gives a lower bound for the captured amount. Later versions give no such bound, so any partial capture is
    accepted if the authorized amounts agree.
    """
    minimum = exported.amount.amount - exported.returned
    if exported.amount == recorded.authorized.amount:
        minimum = min(minimum, 1)  # one minor unit, which any partial capture reaches
    totals = (recorded.captured(), recorded.captured(newest))
    if exported.is_captured:
        is_plausible = any(minimum <= total <= exported.amount.amount for total in totals)
    else:
        is_plausible = 0 in totals
    if is_plausible and exported.amount.currency == recorded.authorized.amount.currency:
        return None
    return difference("another amount", recorded.authorized.key, recorded.describe(), exported.describe())


def missing_from_export(recorded: RecordedAuthorization) -> Difference:
    """Report a payment that falls in the export's period but is missing from it."""
    return difference("unknown there", recorded.authorized.key, recorded.describe(), "no record with this reference")


def missing_from_events(exported: ExportedPayment) -> Difference:
    here = "no payment has this reference"
    return Difference(kind="unknown here", subject=exported.references[0], here=here, there=exported.describe())
