"""API operations that submit orders."""

from collections.abc import Sequence
from typing import Annotated, Literal

from msgspec import Meta, Raw

from orderwright.application.back_office.api.context import Context
from orderwright.application.back_office.api.operation import Operation
from orderwright.application.back_office.api.scopes import Scope
from orderwright.application.pipeline import submission
from orderwright.application.pipeline.intake.outcomes import Accepted, AlreadyKnown, Outcome, Refused
from orderwright.application.pipeline.submission import MAX_BYTES, FieldError, Refusal
from orderwright.domain.public_model import PublicStruct

MAX_BATCH_ORDERS = 500
MAX_REQUEST_BYTES = MAX_BYTES + 1_024  # the largest order also fits in a batch


class OrderConflict(Refusal):
    """An order with this ID but different content already exists."""

    code = "order_conflict"


class SubmitResult(PublicStruct, frozen=True, kw_only=True):
    """The outcome for one order. `conflict` means that an order with this ID but different content exists.

    `is_reserved` says whether the order's `reservation` covered all its goods. It is null for an order without one.
    """

    order_id: str | None
    status: Literal["accepted", "already_known", "refused", "conflict"]
    errors: tuple[FieldError, ...] = ()
    is_reserved: bool | None = None

    def to_outcome(self) -> Outcome:
        if self.order_id and self.status in {"accepted", "already_known"}:
            kind = Accepted if self.status == "accepted" else AlreadyKnown
            return kind(order_id=self.order_id, is_reserved=self.is_reserved)
        return Refused(order_id=self.order_id, errors=self.errors, is_known=self.status == "conflict")


class BatchResult(PublicStruct, frozen=True, kw_only=True):
    """One result per submitted order, in the same sequence."""

    results: tuple[SubmitResult, ...]


def submit_order(context: Context, *, raw_body: bytes) -> SubmitResult:
    """Submit an order for which a customer waits. The status code is 201 for a new order and 200 for an identical repeat."""
    [outcome] = context.backend.intake(context.actor).accept([submission.parse_order(raw_body)], is_checkout=True)
    if isinstance(outcome, Refused):
        raise (OrderConflict if outcome.is_known else Refusal)(outcome.errors, order_id=outcome.order_id)
    return _result(outcome)


def submit_orders(
    context: Context, *, orders: Annotated[Sequence[Raw], Meta(min_length=1, max_length=MAX_BATCH_ORDERS)]
) -> BatchResult:
    """Submit a batch of orders, which give way to single submissions. Each order is accepted or refused separately."""
    parsed = [parse(bytes(document)) for document in orders]
    valid = [order for order in parsed if not isinstance(order, Refused)]
    outcomes = iter(context.backend.intake(context.actor).accept(valid) if valid else ())
    return BatchResult(results=tuple(_result(item if isinstance(item, Refused) else next(outcomes)) for item in parsed))


def parse(document: bytes) -> "submission.OrderSubmission | Refused":
    try:
        return submission.parse_order(document)
    except Refusal as refusal:
        return Refused(order_id=refusal.order_id, errors=refusal.errors)


def _result(outcome: Outcome) -> SubmitResult:
    order_id = outcome.order_id
    if isinstance(outcome, Refused):
        return SubmitResult(
            order_id=order_id, status="conflict" if outcome.is_known else "refused", errors=outcome.errors
        )
    return SubmitResult(
        order_id=order_id,
        status="accepted" if isinstance(outcome, Accepted) else "already_known",
        is_reserved=outcome.is_reserved,
    )


OPERATIONS = (
    Operation("POST", "/orders", Scope.SUBMIT, submit_order),
    Operation("POST", "/order-batches", Scope.SUBMIT, submit_orders),
)
