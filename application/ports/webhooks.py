"""What outside services tell us by themselves.

A hint decides nothing. It says where to look again, now instead of later; whoever loses one loses time.
"""

from datetime import datetime
from typing import NamedTuple

from msgspec import Struct

from orderwright.domain.values import Money

SERVICES = "services"
"""The `service` of webhooks that use Orderwright's own service protocol."""
KEY_OF_A_REQUEST = r"^[A-Za-z0-9._%-]+(\+[0-9]{1,9})?:[!-~]+$"
"""An order, perhaps one of its parcels, and what was asked for."""


class WebhookEvent(Struct, frozen=True, kw_only=True):
    """Known by its `id`, however often it comes. `about`: what the service calls the thing, or our key of what it was asked for.

    `payment`: what to look at again at the payment gateway, if anything. `order_id`: whose it is, as far as the hint says so.
    """

    service: str
    id: str
    kind: str
    about: str
    payment: str = ""
    order_id: str = ""


class DisputeStatus(Struct, frozen=True, kw_only=True):
    """A dispute as it is now; `lost` None: the bank has not decided."""

    amount: Money
    reason: str
    lost: bool | None


class PaymentStatus(Struct, frozen=True, kw_only=True):
    """What the payment gateway shows when it is asked again.

    `paid`: the customer has done his part, and no authorization of ours knows of it. `bounced`: why a refund of ours has failed.
    """

    order_id: str = ""
    paid: bool = False
    bounced: str = ""
    dispute: DisputeStatus | None = None


class Tally(NamedTuple):
    """Webhook counts: received (`lately`) and abandoned (`given_up`) in the last day, and overdue (`waiting`)."""

    lately: int
    waiting: int
    given_up: int
    trouble: str
    newest: datetime | None
