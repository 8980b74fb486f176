"""The ways in which the model's customers pay, and the ledgers of the two payment providers.

Both providers return captures as (idempotency key, amount). The key of an edit's payment names the edit.
"""

from collections import defaultdict
from random import Random

from tests.kit.checker.provider_ledgers import KEY
from tests.kit.servers.stripe import MULTICAPTURE


class SimulatedGateway:
    """The simulator, which authorizes a token and captures each parcel."""

    def __init__(self, shop):
        self.shop = shop
        self.ways = {"token": 3, "elsewhere": 1}

    def __str__(self):
        return "the simulator"

    def token(self, _order_id, _way, _amount):
        return "tok"

    def second_token(self, _order_id):
        return "tok_second"

    def captures(self, order_id):
        return [(row["key"], row["amount"]) for row in self.shop.ledger("captures") if row["order_id"] == order_id]

    def refunded(self, order_id):
        return sum(row["amount"] for row in self.shop.ledger("refunds") if row["order_id"] == order_id)


class Stripe:
    """The fake Stripe. Each order has its own customer, which identifies the order's payments."""

    def __init__(self, account, *, has_multicapture):
        self.account = account
        self.has_multicapture = has_multicapture
        self.ways = {"prepaid": 6, "elsewhere": 2, "authorized": 1, "authorized and saved": 1, "saved card": 1}
        self.customers = defaultdict(account.customer)
        account.behave(multicapture=has_multicapture)

    def __str__(self):
        return f"Stripe {'with' if self.has_multicapture else 'without'} multicapture"

    def token(self, order_id, way, amount):
        """Complete the shop's checkout."""
        if way == "saved card":
            return self.second_token(order_id)
        fields = {
            "amount": amount,
            "currency": "eur",
            "customer": self.customers[order_id],
            "payment_method": "pm_card_visa",
            "confirm": "true",
            "capture_method": "automatic" if way == "prepaid" else "manual",
        }
        if way == "authorized and saved":
            fields["setup_future_usage"] = "off_session"
        if self.has_multicapture and way != "prepaid" and Random(f"{order_id} {amount}").random() < 0.7:
            fields |= MULTICAPTURE
        return self.account.post("payment_intents", fields)["id"]

    def second_token(self, order_id):
        customer = self.customers[order_id]
        card = self.account.post("payment_methods/pm_card_visa/attach", {"customer": customer})
        return f"{customer}/{card['id']}"

    def captures(self, order_id):
        return [(intent["metadata"].get(KEY, ""), intent["amount_received"]) for intent in self._intents(order_id)]

    def refunded(self, order_id):
        intents = {intent["id"] for intent in self._intents(order_id)}
        return sum(refund["amount"] for refund in self.account.all("refund") if refund["payment_intent"] in intents)

    def capturable(self, order_id):
        return sum(intent["amount_capturable"] for intent in self._intents(order_id))

    def _intents(self, order_id):
        customer = self.customers[order_id]
        return [intent for intent in self.account.all("payment_intent") if intent["customer"] == customer]
