"""The outcomes of submitting an order."""

from dataclasses import dataclass

from orderwright.application.pipeline.submission import FieldError, Refusal
from orderwright.domain.public_model import PublicModel


@dataclass(frozen=True, slots=True, kw_only=True)
class Accepted(PublicModel):
    """The order is new and stored.

    Attributes:
        order_id: The order's ID.
        is_reserved: Whether the order's `reservation` covered all its goods. None if it named no reservation.
    """

    order_id: str
    is_reserved: bool | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class AlreadyKnown(PublicModel):
    """An identical order was already accepted. Nothing changed.

    Attributes:
        order_id: The order's ID.
        is_reserved: Whether the order's `reservation` covered all its goods. None if it named no reservation.
    """

    order_id: str
    is_reserved: bool | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class Refused(PublicModel):
    """The order was rejected and nothing was stored.

    Attributes:
        order_id: The submitted ID, or None if it could not be read.
        errors: The invalid fields and the reasons.
        is_known: True if an order with this ID but different content already exists.
    """

    order_id: str | None
    errors: tuple[FieldError, ...]
    is_known: bool = False


Outcome = Accepted | AlreadyKnown | Refused


def to_refusal(outcome: Refused) -> Refusal:
    """Return the exception that a client raises for a rejected order."""
    refusal = Refusal(outcome.errors, order_id=outcome.order_id)
    if outcome.is_known:
        refusal.code = "order_conflict"
    return refusal
