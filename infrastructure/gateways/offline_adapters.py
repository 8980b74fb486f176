"""Built-in adapters that call no external service.

- The email adapter sends nothing.
- The fraud check adapter evaluates rules locally.
- The carrier adapter is for shops whose staff buy shipping labels outside Orderwright.
"""

from collections.abc import Collection
from dataclasses import dataclass

from orderwright.domain import outside
from orderwright.domain.errors import Poison
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.personal import require_decrypted
from orderwright.domain.values import Money


class NoMail:
    """No-op notifier for shops that send their own customer emails."""

    def notify(self, request: outside.NotifyCustomer) -> outside.CustomerNotified:
        """Report success without sending anything."""
        return outside.CustomerNotified(message_id=f"none:{request.key}")


@dataclass(frozen=True, slots=True, kw_only=True)
class RiskRules:
    """Rule-based risk assessment. With no rules configured, every order is approved.

    An order needs manual review if its total exceeds `above` (minor units), if it ships to one of `countries`, or if
    `other_country` is set and its billing and shipping countries differ.
    """

    above: int | None = None
    countries: Collection[str] = ()
    other_country: bool = False

    def assess(self, request: outside.AssessRisk) -> outside.RiskVerdict:
        """Return a verdict with one reason for each matching rule."""
        person = require_decrypted(request.person)
        billing_country = person.bill_to.country if person.bill_to else request.country
        rules = {
            "amount": self.above is not None and request.total.amount > self.above,
            "country": request.country in self.countries,
            "billed elsewhere": self.other_country and billing_country != request.country,
        }
        reasons = tuple(reason for reason, matches in rules.items() if matches)
        return outside.RiskVerdict(decision="review" if reasons else "approve", score=len(reasons), reasons=reasons)


class ManualLabelCarrier:
    """Carrier adapter for shops whose warehouse staff buy shipping labels manually.

    A parcel is identified by its fulfillment ID until an operator enters the tracking number.
    """

    def buy_label(self, request: outside.BuyLabel) -> outside.LabelBought:
        """Return a free placeholder label named after the fulfillment."""
        name = decode_id(request.fulfillment_id).replace("+", "-")
        return outside.LabelBought(tracking=name, carrier="", cost=Money(amount=0, currency="XXX"), followed=False)

    def refund_label(self, request: outside.RefundLabel) -> outside.LabelRefunded:
        """Report success; a placeholder label has no cost to refund."""
        return outside.LabelRefunded(tracking=request.tracking)

    def track(self, request: outside.TrackParcel) -> outside.ParcelStatus:
        raise Poison("parcel tracking is not available with manual labels")

    def inquire(self, request: outside.ParcelRequest) -> None:
        """Return None; there is no external service to query."""
