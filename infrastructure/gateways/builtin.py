"""Services that a shop does without, and those that it can be itself: nobody is called.

Where people buy the labels, the parcel goes by its own name until somebody says under which number it has left.
"""

from collections.abc import Collection
from dataclasses import dataclass

from orderwright.domain.errors import Poison
from orderwright.domain.keys import decode_id
from orderwright.domain.outside import (
    AssessRisk,
    BuyLabel,
    CustomerNotified,
    HandOverParcel,
    LabelBought,
    LabelRefunded,
    NotifyCustomer,
    ParcelAccepted,
    ParcelRequest,
    ParcelStatus,
    RefundLabel,
    RiskVerdict,
    TrackParcel,
)
from orderwright.domain.personal import opened
from orderwright.domain.values import Money


class NoMail:
    """The shop writes to its customers itself."""

    def notify(self, request: NotifyCustomer) -> CustomerNotified:
        """Nothing is sent."""
        return CustomerNotified(message_id=f"none:{request.key}")


@dataclass(frozen=True, slots=True, kw_only=True)
class RiskRules:
    """A person looks at orders `above` an amount (minor units), to these `countries`, or billed to another country than they go to.

    Without any rule everything is approved.
    """

    above: int | None = None
    countries: Collection[str] = ()
    other_country: bool = False

    def assess(self, request: AssessRisk) -> RiskVerdict:
        """Each rule that strikes is a reason."""
        person = opened(request.person)
        billed = person.bill_to.country if person.bill_to else request.country
        struck = [
            reason
            for reason, strikes in (
                ("amount", self.above is not None and request.total.amount > self.above),
                ("country", request.country in self.countries),
                ("billed elsewhere", self.other_country and billed != request.country),
            )
            if strikes
        ]
        return RiskVerdict(decision="review" if struck else "approve", score=len(struck), reasons=tuple(struck))


class ManualWarehouseWithLabels:
    """Somebody in the warehouse buys labels at a counter or a website."""

    def buy_label(self, request: BuyLabel) -> LabelBought:
        """A name to find the parcel by, which costs nothing yet."""
        name = decode_id(request.fulfillment_id).replace("+", "-")
        return LabelBought(tracking=name, carrier="", cost=Money(amount=0, currency="XXX"), followed=False)

    def refund_label(self, request: RefundLabel) -> LabelRefunded:
        """There was none."""
        return LabelRefunded(tracking=request.tracking)

    def hand_over(self, request: HandOverParcel) -> ParcelAccepted:
        raise Poison("nobody can ask for a hand-over where people buy the labels: set warehouse_service to manual")

    def track(self, request: TrackParcel) -> ParcelStatus:
        raise Poison("nobody follows parcels where people buy the labels")

    def inquire(self, request: ParcelRequest) -> None:
        """Nothing was asked of anybody."""
