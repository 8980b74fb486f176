"""The behavior that `Client.submit_many` and `OrderProducer.submit_many` share."""

from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import TypeVar

from orderwright.application.pipeline.intake.outcomes import Outcome
from orderwright.application.pipeline.submission.input_types import Document
from orderwright.domain.errors import CommandRefused, Transient

Batch = TypeVar("Batch")


def submit_batches(
    orders: Iterable[Document],
    *,
    split: Callable[[Iterable[Document]], Iterable[Batch]],
    send: Callable[[Batch], Sequence[Outcome]],
) -> list[Outcome]:
    """Send one batch after another, and return all outcomes. The error of a failed batch says how to continue."""
    if isinstance(orders, Mapping | str | bytes):
        raise CommandRefused("must be a list of orders; call `submit` for a single order", field="orders")
    outcomes: list[Outcome] = []
    for batch in split(orders):
        try:
            outcomes += send(batch)
        except Transient as error:
            error.reason += (
                f"; submit_many stopped after {len(outcomes):,} order(s), and later ones may not be stored. "
                "Submit all the orders again: no order is stored twice"
            )
            error.args = (error.reason,)
            raise
    return outcomes
