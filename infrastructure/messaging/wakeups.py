"""Encode, validate and publish wake-up messages.

A wake-up message tells workers to check specific orders for jobs that are ready to run.
"""

from collections.abc import Iterable, Iterator
from typing import Annotated

from pydantic import BaseModel, ConfigDict, Field, StringConstraints, ValidationError

from orderwright.application.pipeline.ports.messaging import INTAKE_QUEUE, Outbound, Publisher, WakeUpBatch
from orderwright.application.support.concurrency.batches import batches
from orderwright.domain import id_encoding
from orderwright.domain.errors import CommandRefused, UndecodableMessage
from orderwright.domain.process.core.jobs import Step

MAX_ORDERS = 1_000
MAX_BYTES = 262_144
DEFAULT_ORDERS = 200

OrderId = Annotated[
    str, StringConstraints(pattern=r"^[A-Za-z0-9%][A-Za-z0-9%._-]*\z", max_length=id_encoding.MAX_ENCODED_ID_LENGTH)
]
StepName = Annotated[str, StringConstraints(pattern=r"^[a-z][a-z_]{0,31}\z")]


def queue_of(step: str) -> str:
    """Return the name of the queue that a step's workers consume."""
    return f"ow_{step}"


QUEUES = (*(queue_of(step) for step in Step), INTAKE_QUEUE)
"""All queues except the dead-letter queue."""


class WakeUps:
    """Wake-up publisher. May raise `BrokerUnavailable`; no work is lost, because jobs stay due in the database."""

    def __init__(self, publisher: Publisher) -> None:
        self._publisher = publisher

    def send(self, pairs: Iterable[tuple[str, str]]) -> None:
        """Publish wake-ups for (step, order ID) pairs in one call, batched by step."""
        by_step: dict[str, dict[str, None]] = {}
        for step, order_id in pairs:
            by_step.setdefault(step, {})[order_id] = None
        messages = [
            Outbound(queue=queue_of(step), body=encode_wakeups(batch))
            for step, orders in by_step.items()
            for batch in split_into_batches(step, orders)
        ]
        if messages:
            self._publisher.publish(messages)

    def backlog(self, step: str) -> int | None:
        """Return the number of wake-up messages queued for a step, or None if its queue is missing."""
        return self._publisher.depth(queue_of(step))


class _Payload(BaseModel):
    """The message format: `{"v":1,"step":"risk","orders":["A-1"]}`."""

    model_config = ConfigDict(strict=True, extra="forbid", frozen=True, hide_input_in_errors=True)

    v: Annotated[int, Field(ge=1, le=1)]  # Literal[1] would also accept true and 1.0
    step: StepName
    orders: Annotated[tuple[OrderId, ...], Field(min_length=1, max_length=MAX_ORDERS)]


def encode_wakeups(batch: WakeUpBatch) -> bytes:
    return _Payload(v=1, step=batch.step, orders=batch.orders).model_dump_json().encode()


def decode_wakeups(body: bytes) -> WakeUpBatch:
    """Parse a wake-up batch. Raises `UndecodableMessage`, never quoting the body."""
    if len(body) > MAX_BYTES:
        raise UndecodableMessage(
            f"the message that notifies workers of ready jobs has {len(body)} bytes, more than {MAX_BYTES}"
        )
    try:
        payload = _Payload.model_validate_json(body)
    except ValidationError as invalid:
        error = invalid.errors(include_input=False, include_url=False, include_context=False)[0]
        location = ".".join(ascii(part)[:40] for part in error["loc"]) or "document"
        raise UndecodableMessage(
            f"the message that notifies workers of ready jobs is invalid: {location}: {error['type']}"
        ) from None
    return WakeUpBatch(step=payload.step, orders=payload.orders)


def validate_wakeups(body: bytes) -> str:
    """Describe what a worker would do with a message. Raises `CommandRefused` if it is invalid."""
    try:
        batch = decode_wakeups(body)
    except UndecodableMessage as error:
        raise CommandRefused(error.reason) from None
    if batch.step not in set(Step):
        raise CommandRefused(f"step {batch.step!r} is unknown to this version of Orderwright")
    return f"would notify the workers to run the {batch.step} step for {len(batch.orders)} orders"


def split_into_batches(step: str, orders: Iterable[str], *, size: int = DEFAULT_ORDERS) -> Iterator[WakeUpBatch]:
    """Split the orders of one step into batches of at most `size`."""
    return (WakeUpBatch(step=step, orders=tuple(chunk)) for chunk in batches(orders, size))
