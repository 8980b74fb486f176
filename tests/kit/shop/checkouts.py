"""A `Shop` whose customers pay at a hosted checkout. Its `provider` does what people and banks do there."""

from contextlib import ExitStack, closing, contextmanager
from dataclasses import replace

from msgspec import structs

from orderwright.application.pipeline.settings.loader import load
from orderwright.infrastructure.gateways.adapter_selection import Services
from orderwright.infrastructure.gateways.provider import AdapterContext
from tests.kit.payments.storage import Bindings
from tests.kit.servers import examplepay
from tests.kit.shop.shop import STAFF_SHIP, Shop


@contextmanager
def stripe_shop():
    policy = structs.replace(STAFF_SHIP, paid_before=("pi_",), sync_payments=True)
    with closing(Shop.with_backups(policy, drop_offs=True)) as shop:
        shop.provider = _Stripe(shop)
        yield shop


@contextmanager
def examplepay_shop():
    policy = structs.replace(STAFF_SHIP, reads_encrypted_tokens=True, sync_payments=True)
    with ExitStack() as stack:
        server = stack.enter_context(examplepay.sandbox())
        settings, _ = load(examplepay.settings_for(server), environment={})
        services = Services(AdapterContext(settings, stack, Bindings()))
        gateway = services.payments()
        shop = stack.enter_context(closing(Shop.with_backups(policy, has_ledger=False, drop_offs=True)))
        shop.use(replace(shop.router, payments=gateway, checkouts=services.checkouts(gateway)))
        shop.provider = _Examplepay(server.account)
        yield shop


class _Stripe:
    def __init__(self, shop):
        self._shop = shop
        self._account = shop.stripe

    def token(self, kind, amount):
        if kind == "unpaid":
            return self._account.post("payment_intents", {"amount": amount, "currency": "eur"})["id"]
        return self._shop.token(kind, amount)

    def received(self):
        return sum(self._shop.at_stripe()[0])

    def refunds(self):
        """Return the payment and the amount of each refund that has not failed."""
        refunds = self._account.all("refund")
        return [(item["payment_intent"], item["amount"]) for item in refunds if item["status"] != "failed"]

    def refund(self, payment, amount):
        return self._account.post("refunds", {"payment_intent": payment, "amount": amount})["id"]

    def fail(self, refund):
        self._account.set_status(refund, "failed")

    def warn_of_fraud(self, payment):
        self._account.flag(payment, "fraud_warning")

    def lose_dispute(self, payment):
        self._account.set_status(self._account.dispute(payment), "lost")


class _Examplepay:
    def __init__(self, account):
        self._account = account
        self._payments = account.payments

    def token(self, kind, amount):
        return self._account.checkout(amount, captured=kind == "prepaid", paid=kind != "unpaid")["id"]

    def received(self):
        return sum(payment["captured"] for payment in self._payments.values())

    def refunds(self):
        return [
            (name, item["amount"])
            for name, payment in self._payments.items()
            for item in payment["refunds"]
            if item["status"] != "failed"
        ]

    def refund(self, payment, amount):
        return self._account.refund(self._payments[payment], amount, by_api=False)

    def fail(self, refund):
        refund["status"] = "failed"

    def warn_of_fraud(self, payment):
        self._payments[payment]["warnings"].append("warning_1")

    def lose_dispute(self, payment):
        amount = self._payments[payment]["captured"]
        dispute = {"id": "dispute_1", "amount": amount, "currency": "EUR", "reason": "fraudulent", "lost": True}
        self._payments[payment]["disputes"].append(dispute)
