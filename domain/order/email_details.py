"""What the built-in emails need besides the template variables in `NotifyCustomer.facts`.

`facts` is a message format, and a service may reject a retry whose `facts` differ. These values never reach an HTTP
service, so they may describe the order as it is at each attempt.
"""

from typing import Literal

from msgspec import Struct

from orderwright.domain.order.prices import PricedItem, Totals
from orderwright.domain.values import Money


class EmailDetails(Struct, frozen=True, kw_only=True):
    """The items of an email, and those that an edit `removed`. Without `currency`, the email shows no prices.

    `approval` lets a notifier send a return's approval and its label as one email:

    - `may_wait`: this is the approval, and the label's email is expected soon. The notifier may respond with `Pending`.
    - `is_unsent`: this is the label, and the approval is not sent yet. The notifier may respond with `ApprovalIncluded`.
    """

    items: tuple[PricedItem, ...] = ()
    removed: tuple[PricedItem, ...] = ()
    totals: Totals | None = None
    currency: str = ""
    return_fee: Money | None = None
    approval: Literal["", "may_wait", "is_unsent"] = ""
