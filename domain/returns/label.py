"""Events and state of the prepaid shipping label that a customer uses to return goods."""

from datetime import datetime
from typing import Literal, assert_never

from msgspec import Struct
from msgspec.structs import replace

from orderwright.domain.event import TimelineEvent
from orderwright.domain.shipping import describe_cost
from orderwright.domain.values import Money


class ReturnLabelRequested(TimelineEvent, frozen=True, kw_only=True):
    """A return label was requested. A worker buys it once the return is approved."""

    number: int
    by: str
    at: datetime

    def summary(self) -> str:
        return f"return {self.number} gets a label if it is approved"


class ReturnLabelCallStarted(TimelineEvent, frozen=True, kw_only=True):
    """A worker is about to buy a return label or request a refund for one.

    `address` identifies the customer's address: 0 is the original shipping address, 1 the first change, and so on.
    """

    number: int
    operation: Literal["buy", "refund"]
    key: str
    address: int
    at: datetime

    def summary(self) -> str:
        return f"request to {self.operation} the label for return {self.number}, key {self.key}"


class ReturnLabelPurchased(TimelineEvent, frozen=True, kw_only=True):
    """A return label was purchased. Its file is stored under `key`."""

    number: int
    key: str
    tracking: str
    carrier: str
    tracking_url: str
    cost: Money
    at: datetime

    def summary(self) -> str:
        return f"label for return {self.number}: {self.carrier} {self.tracking}, {describe_cost(self.cost)}"


class ReturnLabelRefunded(TimelineEvent, frozen=True, kw_only=True):
    """The carrier refunded the label of a cancelled return."""

    number: int
    key: str
    at: datetime

    def summary(self) -> str:
        return f"label for return {self.number} refunded"


class ReturnLabelFailed(TimelineEvent, frozen=True, kw_only=True):
    """The carrier rejected the purchase or the refund of a return label with the error `code`."""

    number: int
    key: str
    code: str
    at: datetime

    def summary(self) -> str:
        return f"label request for return {self.number} rejected ({self.code})"


class ReturnLabelCallNotDone(TimelineEvent, frozen=True, kw_only=True):
    """An operator confirmed that a return label request had no effect. The next request uses a new idempotency key."""

    number: int
    key: str
    at: datetime

    def summary(self) -> str:
        return f"an operator confirmed that the call had no effect, key {self.key}"


LabelEvent = (
    ReturnLabelRequested
    | ReturnLabelCallStarted
    | ReturnLabelPurchased
    | ReturnLabelRefunded
    | ReturnLabelFailed
    | ReturnLabelCallNotDone
)


class ReturnLabel(Struct, frozen=True, kw_only=True):
    """A return's label. `calls` counts the carrier calls, `open` is pending, and `error` is the latest rejection."""

    requested: bool = False
    calls: int = 0
    open: ReturnLabelCallStarted | None = None
    purchased: ReturnLabelPurchased | None = None
    refunded: bool = False
    error: str = ""


def evolve_label(label: ReturnLabel, event: LabelEvent) -> ReturnLabel:
    match event:
        case ReturnLabelRequested():
            return replace(label, requested=True, error="")
        case ReturnLabelCallStarted():
            return replace(label, open=event, calls=label.calls + 1)
        case ReturnLabelPurchased():
            return replace(label, open=None, purchased=event)
        case ReturnLabelRefunded():
            return replace(label, open=None, refunded=True)
        case ReturnLabelFailed():
            return replace(label, open=None, error=event.code)
        case ReturnLabelCallNotDone():
            return replace(label, open=None)
        case _:
            assert_never(event)
