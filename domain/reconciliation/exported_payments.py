"""Payments as a gateway's dashboard exports them, one line a payment, against our events.

Such a line has no idempotency key, so a payment is known by the reference that the gateway gave us. What was given back there stands in one sum,
be it the part that was never captured or a refund by hand: what we captured must lie between the amount with and without it.
"""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from datetime import datetime

from orderwright.domain import payment as payments
from orderwright.domain.reconciliation.ledgers import Difference, difference, in_units, in_utc
from orderwright.domain.values import Money


@dataclass(frozen=True, slots=True, kw_only=True)
class ExportedPayment:
    """`references`: by any of them the gateway may have told us of it. `took`: money was captured; `holds`: it is still authorized."""

    references: tuple[str, ...]
    amount: Money
    returned: int
    took: bool
    holds: bool
    at: datetime
    words: str = ""

    def has_money(self) -> bool:
        """Some of the customer's is there, or held for us."""
        return (self.took or self.holds) and self.returned < self.amount.amount

    def told(self) -> str:
        """What the other side says."""
        state = "captured" if self.took else "authorized" if self.holds else "not paid"
        back = f", {self.returned} given back" if self.returned else ""
        words = f", {self.words}" if self.words else ""
        return f"{in_units(self.amount)} {state}{back}, of {in_utc(self.at)} ({self.references[0]}{words})"


@dataclass(slots=True)
class Held:
    """One authorization of ours; `captures` with the moments when we heard of them."""

    authorized: payments.Authorized
    captures: list[payments.Captured] = field(default_factory=list)

    def references(self) -> Iterator[str]:
        yield self.authorized.reference
        yield from (capture.reference for capture in self.captures)

    def captured(self, until: datetime | None = None) -> int:
        return sum(one.amount.amount for one in self.captures if until is None or one.at <= until)

    def told(self) -> str:
        """What we say."""
        of = in_units(self.authorized.amount)
        return (
            f"{self.captured()} of {of} captured, authorized {in_utc(self.authorized.at)} ({self.authorized.reference})"
        )


def held_by(events: Iterable[payments.PaymentEvent]) -> list[Held]:
    """The authorizations of one payment that the gateway knows of."""
    found: list[Held] = []
    for event in events:
        if isinstance(event, payments.Authorized):
            found.append(Held(event))
        elif isinstance(event, payments.Captured) and found:
            found[-1].captures.append(event)
    return [held for held in found if held.authorized.reference]


def judge(exported: ExportedPayment, held: Held, *, newest: datetime) -> Difference | None:
    """What we captured after the newest line of the export may be missing there."""
    fits = exported.amount.currency == held.authorized.amount.currency and any(
        exported.amount.amount - exported.returned <= captured <= exported.amount.amount
        if exported.took
        else captured == 0
        for captured in (held.captured(), held.captured(newest))
    )
    return None if fits else difference("another amount", held.authorized.key, held.told(), exported.told())


def unheard(held: Held) -> Difference:
    """The export should have it, by its time, and does not."""
    return difference("unknown there", held.authorized.key, held.told(), "nothing under this reference")


def unknown(exported: ExportedPayment) -> Difference:
    """Money that no event of ours tells of."""
    here = "no payment has this reference"
    return Difference(
        kind="unknown here", order_id="", subject=exported.references[0], here=here, there=exported.told()
    )
