"""An entry of the needs-attention list. Each subject finds its own entries in its `attention.py`."""

from enum import StrEnum

from msgspec import Struct

from orderwright.domain.process.core.actions import Action, ActionName
from orderwright.domain.process.core.events import Debt
from orderwright.domain.process.core.order_view import OrderView
from orderwright.domain.values import Money


class Kind(StrEnum):
    """The kinds of problem. The last seven come from the stock, shops, job queue and breakers, not from events."""

    MONEY_OWED = "money_owed"
    UNPAID = "unpaid"
    SHIPPED_AFTER_CANCEL = "shipped_after_cancel"
    PARCEL_CHECK = "parcel_check"
    STOCK_CHECK = "stock_check"
    SHORTFALL = "shortfall"
    DISPUTE = "dispute"
    PAYMENT_CHECK = "payment_check"
    UNDELIVERED = "undelivered"
    VOIDED_LABEL = "voided_label"
    SHOP_CHANGE = "shop_change"
    RETURN = "return"
    RETURN_LABEL = "return_label"
    EDIT = "edit"
    CUSTOM_STEP = "custom_step"
    HOLD = "hold"
    FAILED_EMAIL = "failed_email"
    UNKNOWN_SKU = "unknown_sku"
    OVERDUE_DELIVERY = "overdue_delivery"
    SHOP_SYNC = "shop_sync"
    DEAD_LETTER = "dead_letter"
    DISCARDED = "discarded"
    STALLED = "stalled"
    BREAKER = "breaker"

    @property
    def label(self) -> str:
        return _LABELS.get(self) or self.replace("_", " ").capitalize()


_LABELS = {
    Kind.UNPAID: "Shipped, not paid",
    Kind.SHIPPED_AFTER_CANCEL: "Shipped after cancellation",
    Kind.UNDELIVERED: "Lost or returned",
    Kind.SHOP_CHANGE: "Changed in the shop",
    Kind.SHOP_SYNC: "Not synchronized",
    Kind.EDIT: "Edit not applied",
    Kind.HOLD: "On hold",
    Kind.UNKNOWN_SKU: "Not stocked",
    Kind.DISCARDED: "Discarded dead letter",
    Kind.BREAKER: "Circuit breaker",
}


class Item(Struct, frozen=True, kw_only=True):
    """One problem of an order. The texts contain no personal data.

    `key` identifies the occurrence within the order. Dismissals store it, so its format must never change. `tag` is the
    short form for order lists. `action` is the next step in words, and `actions` are the ways to take it. For money
    owed, `debt` is its source, or the number of the failed refund.
    """

    kind: Kind
    key: str
    tag: str
    problem: str
    action: str
    actions: tuple[Action, ...]
    amount: Money | None = None
    debt: Debt | int | None = None

    @property
    def command(self) -> str:
        """The CLI command of the recommended action."""
        return self.actions[0].command

    @property
    def dismissible(self) -> bool:
        """Whether an operator may dismiss the item instead of resolving it."""
        return any(action.name is ActionName.DISMISS for action in self.actions)


def dismiss_action(view: OrderView, key: str) -> Action:
    return Action(ActionName.DISMISS, view.order_id, item=key)
