"""The part of the reference model that covers order edits and their second payments."""

from collections import Counter
from dataclasses import dataclass, field
from typing import Any

_NEXT_STATE = {
    ("new", "AuthorizationStarted"): "authorizing",
    ("authorizing", "Authorized"): "authorized",
    ("authorizing", "AuthorizationDeclined"): "failed",
    ("authorizing", "OperationNotDone"): "failed",
    ("authorized", "CaptureStarted"): "capturing",
    ("prepaid", "CaptureStarted"): "capturing",
    ("authorized", "VoidStarted"): "voiding",
    ("capturing", "Captured"): "captured",
    ("capturing", "CaptureFailed"): "uncapturable",
    ("capturing", "OperationNotDone"): "uncapturable",
    ("uncapturable", "VoidStarted"): "voiding",
    ("voiding", "Voided"): "failed",
    ("voiding", "VoidFailed"): "unvoidable",
    ("voiding", "OperationNotDone"): "unvoidable",
    **{(state, "OutcomeUnknown"): state for state in ("authorizing", "capturing", "voiding")},
}


@dataclass(slots=True)
class Surcharge:
    """The payment for one edit. `key` is the idempotency key of its latest call."""

    state: str = "new"
    key: str = ""
    amount: int = 0


@dataclass(slots=True)
class Edits:
    """The edits of one order, and what is needed to check that the customer pays for exactly the goods kept.

    `approved`: the original total. `paid_by_shop`: what the shop collected itself. `cancelled`: quantities by line.
    `settled`: the value of parcels that were paid elsewhere or written off. `returned`: the automatic refunds.
    `was_refunded`: finance staff have issued or withdrawn a refund, so the amount kept is theirs to decide.
    """

    pending: Any = None
    count: int = 0
    surcharges: dict[int, Surcharge] = field(default_factory=dict)
    approved: int = 0
    paid_by_shop: int = 0
    cancelled: Counter[int] = field(default_factory=Counter)
    settled: int = 0
    returned: int = 0
    was_refunded: bool = False

    def captured(self, order_id: str) -> dict[str, int]:
        """Return the captured surcharges by the ID that their refunds name."""
        return {f"{order_id}+s{n}+0": item.amount for n, item in self.surcharges.items() if item.state == "captured"}

    def price(self, placed: Any) -> int:
        """Return what the gateway must collect for the units that are not cancelled."""
        kept = {line: line.quantity - self.cancelled[line.number] for line in placed.lines}
        goods = sum(line.amount * quantity // line.quantity for line, quantity in kept.items())
        return max(0, goods + placed.shipping.amount - self.paid_by_shop) if any(kept.values()) else 0

    def observe(self, name: str, event: Any) -> None:
        """Note the amounts of an event that is not part of a surcharge."""
        if name == "OrderPlaced":
            self.approved = event.total.amount
        elif name in ("LinesCancelled", "OrderEdited"):
            self.cancelled.update(units.line for units in event.units for _ in range(units.quantity))
        elif name == "ParcelSettled":
            self.settled += event.amount.amount
        elif name == "RefundPromised" and event.reason == "not_sent":
            self.returned += sum(share.amount.amount for share in event.shares)
        elif name == "RefundPromised" or (name == "RefundSettled" and event.how == "withdrawn"):
            self.was_refunded = True

    def apply_surcharge(self, number: int, name: str, event: Any) -> str:
        """Apply an event of a surcharge. Return the rule that it breaks, or an empty string."""
        surcharge = self.surcharges.setdefault(number, Surcharge())
        if (state := _NEXT_STATE.get((surcharge.state, name))) is None:
            return f"the surcharge is {surcharge.state}"
        if name in ("AuthorizationStarted", "CaptureStarted"):
            if self.pending is None or self.pending.number != number or event.amount.amount > self.pending.due:
                return "the customer has not approved this surcharge"
            surcharge.amount = event.amount.amount
        surcharge.state, surcharge.key = "prepaid" if getattr(event, "taken", "") else state, event.key
        return ""


def surcharge_number(key: str) -> int:
    """Return the number of the edit whose payment has this idempotency key, or 0."""
    return int(key.split(":")[1].removeprefix("surcharge-")) if ":surcharge-" in key else 0
