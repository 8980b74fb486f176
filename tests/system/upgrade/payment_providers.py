"""The two payment providers of the upgrade test, as the checkout, staff and an auditor see them. Each takes order IDs."""

import json
import shutil
from datetime import UTC, datetime

from tests.kit.servers.stripe import SECRET_KEY
from tests.system.upgrade import hosted_checkout

DECLARATION = """
from hosted_checkout import gateway
from orderwright.adapters import Provider

PROVIDER = Provider(name="hosted", service="payment", build=lambda _options: gateway(), checkout_prefixes=("paid_",))
"""


class CustomProvider:
    """The provider behind `hosted_checkout.py`."""

    def __init__(self, folder, *program_folders):
        self.settings = {"ORDERWRIGHT_PAYMENT_SERVICE": "hosted_checkout:gateway", "ORDERWRIGHT_SYNC_PAYMENTS": "true"}
        self.new_settings = {"ORDERWRIGHT_PAYMENT_SERVICE": "declaration:PROVIDER"}
        self._account = hosted_checkout.HostedCheckout(folder / "payments.db")
        self._tokens = {}
        for table in hosted_checkout.TABLES:
            self._account.sql(table)
        for program_folder in program_folders:
            program_folder.mkdir()
            shutil.copy(hosted_checkout.__file__, program_folder)
            (program_folder / "declaration.py").write_text(DECLARATION)

    def pay(self, order, amount):
        token = self._tokens[order] = f"paid_{order}"
        self._account.sql("INSERT INTO ledger VALUES (?, ?, 'capture', ?)", token, token, amount)
        return token

    def save_card(self, order):
        self._tokens[order] = f"card_{order}"
        return self._tokens[order]

    def refund(self, order, amount):
        self._account.sql(
            "INSERT INTO ledger VALUES (?, ?, 'refund', ?)", f"staff-{order}", self._tokens[order], amount
        )

    def delay(self, order, operation, kind):
        self._account.sql("INSERT INTO delays VALUES (?, ?, ?)", self._tokens[order], operation, kind)

    def end_delays(self):
        self._account.sql("DELETE FROM delays")

    def ledger(self):
        """Return the captured and the refunded amount of each order."""
        total = self._account.total
        return {order: (total(token, "capture"), total(token, "refund")) for order, token in self._tokens.items()}

    def reconcile_options(self):
        """Write the statement of the operations that Orderwright requested, and return the option that names it."""
        entries = []
        for key, token, operation, amount in self._account.sql("SELECT * FROM ledger WHERE key LIKE '%:%'"):
            entry = {"key": key, "operation": operation, "reference": key, "amount": amount}
            if operation == "authorize":
                entry |= {"reference": token, "operation": "capture" if token.startswith("paid_") else operation}
            entries.append(entry | {"currency": "EUR", "at": datetime.now(UTC).isoformat()})
        statement = self._account.file.with_name("statement.json")
        statement.write_text(json.dumps(entries))
        return f"--statement {statement}"


class Stripe:
    def __init__(self, account):
        self.settings = {
            "ORDERWRIGHT_PAYMENT_SERVICE": "stripe",
            "ORDERWRIGHT_STRIPE_SECRET_KEY": SECRET_KEY,
            "ORDERWRIGHT_STRIPE_URL": account.url,
        }
        self.new_settings = {"ORDERWRIGHT_STRIPE_MULTICAPTURE": "false"}
        self._account = account
        self._tokens = {}

    def pay(self, order, amount):
        self._tokens[order] = self._account.paid(amount, capture_method="automatic")
        return self._tokens[order]

    def refund(self, order, amount):
        self._account.post("refunds", {"payment_intent": self._tokens[order], "amount": amount})

    def ledger(self):
        """Return the captured and the refunded amount of each order."""
        refunds = self._account.all("refund")
        return {
            order: (
                self._account.get(f"payment_intents/{token}")["amount_received"],
                sum(refund["amount"] for refund in refunds if refund["payment_intent"] == token),
            )
            for order, token in self._tokens.items()
        }

    def reconcile_options(self):
        return ""
