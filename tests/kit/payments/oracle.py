"""Check the payment properties against the fake Stripe's objects and a price list. This module imports no product code.

Each assertion message starts with the name of the property.
"""

from collections import Counter
from dataclasses import dataclass
from datetime import datetime, timedelta

PRICES = {"cup": 500, "pot": 3000, "ebook": 700, "lid": 650, "vase": 3800, "mug": 350, "saucer": 75}
SHIPPING = 499
NOTICE_WITHIN = timedelta(hours=2)
"""Even without a webhook, an older loss must stop the goods."""


def price(parcels):
    return price_of_units([item for parcel in parcels for item in parcel.units])


def price_of_units(units):
    return sum(PRICES[item.sku] * item.quantity for item in units) + SHIPPING * any(u.sku != "ebook" for u in units)


@dataclass
class Loss:
    """A refund, dispute or released authorization that the product did not cause. `events` are Stripe's event IDs."""

    object_id: str
    amount: int
    at: datetime
    events: set[str]
    known: bool
    accepted: bool = False


class Oracle:
    def __init__(self, account, total):
        self.account, self.total = account, total
        self.losses = []
        self.alerts = []  # reviews and early fraud warnings
        self.resolutions = {}  # the ID of each resolved dispute that Stripe also lists as a refund, by refund ID
        self.approved_refunds = self.written_off = 0
        self.approved_outside = 0  # refunds that staff have approved of money that Stripe did not collect
        self.deducted = 0  # refunds at Stripe and lost disputes that staff have counted toward lost goods
        self.collected = 0  # the part of `written_off` that the customer has paid in another way
        self.returned = 0  # refunds of a wrong amount before the order had a valid payment, which may be charged again
        self.paid_again = 0  # replacement payments that the customer's own checkout or staff captured
        self.known_captures = Counter()
        self.outside = 0  # paid by gift card, or collected by the shop for an applied edit
        self.surcharges = 0  # what the customer has approved for edits
        self.repaid = Counter()  # what a clerk has paid outside Stripe, by the first word of the item's key
        self.has_appeal = False
        self.step = 1

    def due(self, parcels):
        """Return what Stripe is to collect for these parcels."""
        return max(0, price(parcels) - self.outside) // self.step * self.step

    def captures(self):
        return Counter({intent["id"]: intent["amount_received"] for intent in self.account.all("payment_intent")})

    def _capturable(self):
        return sum(intent["amount_capturable"] for intent in self.account.all("payment_intent"))

    def _refunds(self):
        return [refund for refund in self.account.all("refund") if refund["status"] != "failed"]

    def _disputes(self):
        """Return the disputes that take money. The customer may have it even if the resolving refund has failed."""
        counted = {self.resolutions.get(refund["id"]) for refund in self._refunds()}
        return [item for item in self.account.all("dispute") if item["status"] != "won" and item["id"] not in counted]

    def _taken_back(self):
        external = [refund for refund in self._refunds() if not refund["metadata"]]
        return sum(item["amount"] for item in external + self._disputes())

    def deduct(self, value, refunded):
        """Note that staff have refunded this value, less the money that the customer had already got back."""
        at_stripe = sum(loss.amount for loss in self.losses if not loss.object_id.startswith("pi_"))
        self.deducted = min(at_stripe, self.deducted + max(0, value - refunded))

    def check_refund_of_cup(self, refunded, answer):
        """Check a refund that is already counted as approved. It can omit only money that went back earlier."""
        earlier = 0
        if answer == "deduct":
            earlier = (
                self.approved_refunds + self.approved_outside - refunded + sum(loss.amount for loss in self.losses)
            )
            self.deduct(PRICES["cup"], refunded)
        assert PRICES["cup"] - earlier <= refunded <= PRICES["cup"], f"amount: {refunded} refunded for a cup"

    def check_no_alert(self, processed_events):
        """Check that no known review or warning applies while goods may leave, unless an operator accepted it."""
        reviews = {review["id"]: review for review in self.account.all("review")}
        for alert in self.alerts:
            known = alert.known or alert.events & processed_events or self.account.now() - alert.at >= NOTICE_WITHIN
            # A review that closed unseen can leave no trace. Its refund, dispute or void then counts as a loss.
            review = reviews.get(alert.object_id)
            assert not known or alert.accepted or (review and not review["open"]), (
                f"fraud: {alert.object_id} is ignored"
            )

    def check_capture_in_review(self, intent_id, known_alerts):
        """Check that the product captures during a known review only to keep the authorization from expiring."""
        accepted = {alert.object_id for alert in self.alerts if alert.accepted}
        for review in self.account.all("review"):
            if review["open"] and review["payment_intent"] == intent_id and review["id"] in known_alerts - accepted:
                age_s = self.account.now().timestamp() - self.account.get(f"charges/{review['charge']}")["created"]
                assert age_s > timedelta(days=6).total_seconds(), "fraud: captured during a review"

    def check_charge(self, intent_id):
        """Check a capture that the product has just made. Captures that it could not know of are not its fault."""
        self.known_captures[intent_id] = self.captures()[intent_id]
        charged = self.known_captures.total() - self.returned
        if self.known_captures[intent_id] <= self.surcharges:
            # A payment that only replaces money that the customer got back leaves the price of an edit unpaid.
            got_back = sum(item["amount"] for item in self._refunds() + self._disputes()) - self.returned
            charged -= min(self.paid_again, max(0, got_back))
        approved = self.total + self.surcharges
        assert charged <= approved, f"overcharge: {charged} captured, but the customer approved {approved}"

    def check_release(self, parcels, processed_events):
        """Check that money covers all released parcels, as far as the product can know."""
        cover = self.captures().total() + self._capturable() + self.written_off
        in_effect = {item["id"] for item in self._refunds() + self._disputes()}
        for loss in self.losses:
            known = loss.known or loss.events & processed_events or self.account.now() - loss.at >= NOTICE_WITHIN
            if loss.object_id.startswith("pi_"):
                cover += 0 if known else loss.amount
            elif known and loss.object_id in in_effect and not loss.accepted:
                cover -= loss.amount
        assert self.due(parcels) <= cover, f"release: goods worth {self.due(parcels)} against {cover}"

    def check_ledger(self, payment):
        for intent, captured in self.captures().items():
            refunded = sum(refund["amount"] for refund in self._refunds() if refund["payment_intent"] == intent)
            ours = payment.captured_on(intent), payment.refunded_on(intent)
            assert ours == (captured, refunded), f"ledger: captured and refunded {ours}, not {captured, refunded}"
        lost = {"lost": True, "won": False, "prevented": True}
        theirs = {item["id"]: (item["amount"], lost.get(item["status"])) for item in self.account.all("dispute")}
        ours = {reference: (item.amount.amount, item.lost) for reference, item in payment.disputes.items()}
        assert ours == theirs, f"ledger: disputes {list(ours.values())}, not {list(theirs.values())}"

    def check_money_owed(self, wanted, items):
        """Check that money beyond the price of the `wanted` units is on its way back or listed, and only once."""
        paid = self.captures().total() + self.outside
        value = price_of_units(wanted)
        returned = sum(item["amount"] for item in self._refunds() + self._disputes()) + self.repaid.total()
        listed = _listed(items, "money_owed")
        listed += sum(item.amount.amount for item in items if item.key.startswith("settled-refund-"))
        approved = self.approved_refunds + self.approved_outside
        state = f"{paid} paid, {returned} returned, {approved} approved and {listed} listed for goods worth {value}"
        assert returned + listed >= max(paid - value, approved), f"owed: {state}"
        outside = _listed([item for item in items if item.key.startswith("outside-")], "money_owed")
        sent = sum(refund["amount"] for refund in self._refunds() if refund["metadata"]) + self.repaid["outside"]
        assert sent + outside <= paid + self.collected, f"holds: {state}"

        # Refunds at Stripe and disputes can repeat a refund. `check_balance` requires that the product lists those.
        payable = max(paid, self.total + self.surcharges + self.outside) + self.step - 1
        assert sent <= approved + max(0, payable - value), f"refunded twice: {state}"

    def check_unlisted_loss(self, units):
        """Check that money which has gone back can explain why a lost parcel is not listed."""
        returned = self.approved_refunds + self.approved_outside + self.repaid["external_refund"] + self._taken_back()
        assert returned >= price_of_units(units) - SHIPPING, f"owed: {units} are lost, and only {returned} went back"

    def check_recorded_balance(self, balance):
        paid = self.captures().total() + self.outside + self.collected
        lost = [dispute for dispute in self._disputes() if dispute["status"] in {"lost", "prevented"}]
        returned = sum(item["amount"] for item in self._refunds() + lost) + self.repaid.total()
        assert balance.paid == paid, f"balance: {balance.paid} paid, not {paid}"
        # If an appeal reverses a dispute that had paid a settled refund, only staff know whether they paid it too.
        is_unknown = self.has_appeal and "refund" in self.repaid
        assert is_unknown or balance.returned == returned, f"balance: {balance.returned} returned, not {returned}"

    def check_closed_order(self):
        assert not self._capturable(), "authorization: the order is closed and money is still on hold"

    def check_open_order(self, items, *, closed, has_dead_refund):
        """Check an order that has had all the stock and time it needs. A cancellation waits for a refund in doubt."""
        causes = {"hold", "unpaid", "payment_check", *(["money_owed"] if has_dead_refund else [])}
        assert closed or {item.kind for item in items} & causes, "stuck: the order is open and not listed"
        disputed = sum(item["amount"] for item in self._disputes() if item["status"] not in {"lost", "prevented"})
        assert _listed(items, "dispute") == disputed, f"unlisted: open disputes of {disputed}"

    def check_balance(self, shipped, items):
        """Check an order with nothing left to ship and no open dispute.

        A refund by amount first returns an overpayment, and only the rest is goodwill, so it widens the acceptable range.
        See "Refund a payment" in docs/how-to/manage-orders.md.
        """
        kept = self.captures().total() - sum(item["amount"] for item in self._refunds() + self._disputes())
        paid_by_hand = self.repaid.total() - self.repaid["outside"]
        kept -= paid_by_hand
        outside = [item for item in items if item.key.startswith("outside-")]
        approved = self.approved_outside
        if all(item.sku == "ebook" for parcel in shipped for item in parcel.units):
            approved = max(0, approved - SHIPPING)  # the unused money includes the shipping
        store_credit = max(0, self.approved_outside - self.outside)  # its money stays at Stripe
        held = self.outside + min(store_credit, max(0, kept))  # a dispute or a refund at Stripe can take that money
        unused = min(max(0, self.outside - price(shipped)) + approved, held)
        unused -= self.repaid["outside"]
        assert _listed(outside, "money_owed") >= unused, f"unlisted: {unused} paid outside Stripe buys no goods"
        items = [item for item in items if item not in outside]
        value, owed, missing = self.due(shipped), _listed(items, "money_owed"), _listed(items, "unpaid", "shortfall")
        owed += sum(item.amount.amount for item in items if item.key.startswith("settled-refund-"))
        state = f"{kept} kept for goods worth {value}, with {owed} listed as owed and {missing} as missing"
        minimum = value - self.approved_refunds - self.deducted - self.written_off
        if any(item.key.startswith("refund-") and item.actions[0].earlier_refunds for item in items):
            minimum -= max(0, self._taken_back() - missing)  # that question lists this money in place of a shortfall
        maximum = max(value, store_credit)
        assert kept - owed <= maximum, f"unlisted: surplus, {state}"
        assert kept + missing >= minimum - self.repaid["external_refund"], f"unlisted: deficit, {state}"
        assert kept - owed + missing <= maximum, f"overstated: too much is listed as missing, {state}"
        # A failed Dashboard refund was promised to the customer too.
        failures = [refund for refund in self.account.all("refund") if refund["status"] == "failed"]
        failed = sum(r["amount"] for r in failures if not r["metadata"] and r["id"] not in self.resolutions)
        assert kept - owed + missing >= minimum - failed, f"overstated: too much is listed as owed, {state}"
        checks = " ".join(item.problem for item in items if item.kind == "payment_check")
        for refund in failures:
            assert refund["id"] in checks or refund["id"] not in self.resolutions, "unlisted: a resolution has failed"
        # Dashboard refunds and lost disputes can replace a failed refund that is listed for an operator to confirm.
        listed = "refund" in self.repaid or any(item.key.startswith("refund-") for item in items)
        paid = sum(refund["amount"] for refund in self._refunds() if refund["metadata"] or listed)
        paid += sum(dispute["amount"] for dispute in self._disputes() if listed)
        assert paid + paid_by_hand + owed >= self.approved_refunds, (
            f"unlisted: an approved refund was not paid, {state}"
        )


def _listed(items, *kinds):
    return sum(item.amount.amount for item in items if item.kind in kinds)
