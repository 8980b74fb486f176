"""Fake Stripe and SMTP servers that let chaos tests exercise the production adapters and the webhook endpoint."""

import json
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import replace
from threading import Event, Thread
from typing import Any
from urllib.error import HTTPError, URLError
from urllib.parse import quote
from urllib.request import Request, urlopen

from tests.kit.checker.evidence import Evidence
from tests.kit.checker.provider_ledgers import email_ledger, stripe_ledger
from tests.kit.deployment.load import Order
from tests.kit.servers.ports import reserve_port
from tests.kit.servers.smtp import PASSWORD, SHIP_FROM, USER, SmtpServer, smtp_server
from tests.kit.servers.stripe import SECRET_KEY, WEBHOOK_SECRET, StripeAccount, signed

StripeObject = dict[str, Any]
MINIMUM_CHARGE = 100
"""The smallest order total to charge, in minor units."""
POLL_INTERVAL_S = 0.02
NO_FAULTS = {"fault": "none", "share": 1.0, "slow_s": 0.0, "late_s": 0.0, "ahead_s": 0.0}


class WebhookSender:
    """Deliver Stripe events to the webhook endpoint and track which ones were accepted."""

    def __init__(self, stripe: StripeAccount, port: int) -> None:
        self._stripe = stripe
        self._url = f"http://127.0.0.1:{port}/webhooks/stripe"
        self._delivered: set[str] = set()

    def pending(self) -> list[StripeObject]:
        """Return the undelivered events, oldest first."""
        return [event for event in self._stripe.all("event") if event["id"] not in self._delivered]

    def deliver(self, events: Sequence[StripeObject]) -> None:
        """Send the events in order. Those that do not get HTTP 200 stay pending."""
        self._delivered |= {event["id"] for event in events if self.send(event) == 200}

    def send(self, event: StripeObject, secret: str = WEBHOOK_SECRET, **signature_options: Any) -> int:
        """Send one signed event and return the HTTP status, or 0 if the connection fails."""
        body = json.dumps(event).encode()
        headers = {"content-type": "application/json", "stripe-signature": signed(body, secret, **signature_options)}
        try:
            with urlopen(Request(self._url, body, headers), timeout=10) as response:
                return int(response.status)
        except HTTPError as error:
            with error:
                return error.code
        except (URLError, OSError):
            return 0

    @contextmanager
    def delivering(self) -> Iterator[None]:
        """Deliver new events from a background thread while the block runs."""
        stopped = Event()

        def poll() -> None:
            while not stopped.wait(POLL_INTERVAL_S):
                self.deliver(self.pending())

        thread = Thread(target=poll, name="webhooks", daemon=True)
        thread.start()
        try:
            yield
        finally:
            stopped.set()
            thread.join(30)


class FakeProviders:
    """The fake Stripe and SMTP servers of one deployment."""

    def __init__(self, stripe: StripeAccount, mail: SmtpServer) -> None:
        self.stripe = stripe
        self.mail = mail
        self.web_port = reserve_port()
        self.webhooks = WebhookSender(stripe, self.web_port)

    def settings(self) -> dict[str, str]:
        """Return the environment variables that point Orderwright at these servers."""
        return {
            "ORDERWRIGHT_PAYMENT_SERVICE": "stripe",
            "ORDERWRIGHT_STRIPE_SECRET_KEY": SECRET_KEY,
            "ORDERWRIGHT_STRIPE_URL": self.stripe.url,
            "ORDERWRIGHT_STRIPE_WEBHOOK_SECRET": WEBHOOK_SECRET,
            "ORDERWRIGHT_MAIL_SERVICE": f"smtp://{quote(USER)}@127.0.0.1:{self.mail.port}",
            "ORDERWRIGHT_MAIL_PASSWORD": PASSWORD,
            "ORDERWRIGHT_MAIL_FROM": "The shop <orders@shop.example>",
            "ORDERWRIGHT_SHIP_FROM": SHIP_FROM,
        }

    def check_out(self, orders: Sequence[Order], card: str = "pm_card_visa") -> None:
        """Simulate checkout: give each order a payment with a saved card, and an email address."""
        for order in orders:
            if order["total"] < MINIMUM_CHARGE:
                order["shipping"] += MINIMUM_CHARGE
                order["total"] += MINIMUM_CHARGE
            save_card = {"customer": self.stripe.customer(), "setup_future_usage": "off_session"}
            payment = self.stripe.paid(order["total"], card, currency=order["currency"].lower(), **save_card)
            order["payment"] = {"token": payment}
            order["email"] = f"{order['customer_id']}@customers.example"

    def heal(self) -> None:
        """Remove all faults and deliver the pending webhooks."""
        self.stripe.behave(**NO_FAULTS)
        self.mail.replies.clear()
        self.webhooks.deliver(self.webhooks.pending())

    def with_ledgers(self, evidence: Evidence) -> Evidence:
        """Add the Stripe and SMTP records to the simulator's ledger in `evidence`."""
        payments = stripe_ledger(*map(self.stripe.all, ("payment_intent", "refund", "event")))
        emails = email_ledger(self.mail.messages, evidence)
        return replace(evidence, ledger={**(evidence.ledger or {}), **payments, "mails": emails})


@contextmanager
def fake_providers() -> Iterator[FakeProviders]:
    stripe = StripeAccount()
    try:
        with smtp_server(login=True) as mail:
            yield FakeProviders(stripe, mail)
    finally:
        stripe.close()
