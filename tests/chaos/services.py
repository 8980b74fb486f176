"""Real services instead of the simulator's: payments by the stand-in of Stripe, which also tells of them, and mail by SMTP.

customers ─► Stripe ─► post ─► `orderwright web` ─► the order is looked at again
               ▲
            workers ─► mail server
"""

import json
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import replace
from threading import Event, Thread
from typing import Any
from urllib.error import HTTPError, URLError
from urllib.parse import quote
from urllib.request import Request, urlopen

from tests.chaos.load import Order
from tests.checker.evidence import Evidence
from tests.checker.services import books_of_mail, books_of_stripe
from tests.servers.ports import lasting_port
from tests.servers.postbox import PASSWORD, USER, Postbox, postbox
from tests.servers.stripe import SECRET_KEY, WEBHOOK_SECRET, StripeAccount, signed

Thing = dict[str, Any]
LEAST = 100
"""No bank is asked for less."""
LOOK_S = 0.02
USUAL = {"fault": "none", "share": 1.0, "slow_s": 0.0, "late_s": 0.0, "ahead_s": 0.0}


class Post:
    """Takes Stripe's events to the shop's door. What is not taken there is brought again."""

    def __init__(self, stripe: StripeAccount, port: int) -> None:
        self._stripe = stripe
        self._url = f"http://127.0.0.1:{port}/webhooks/stripe"
        self._taken: set[str] = set()

    def waiting(self) -> list[Thing]:
        """Events that were not taken yet, the oldest first."""
        return [event for event in self._stripe.all("event") if event["id"] not in self._taken]

    def bring(self, events: Sequence[Thing]) -> None:
        """In this order; those that are refused, or find nobody, go on waiting."""
        self._taken |= {event["id"] for event in events if self.knock(event) == 200}

    def knock(self, event: Thing, secret: str = WEBHOOK_SECRET, **more: Any) -> int:
        """The answer's status to one event; 0: nobody is there. `more` goes to the signature."""
        body = json.dumps(event).encode()
        headers = {"content-type": "application/json", "stripe-signature": signed(body, secret, **more)}
        try:
            with urlopen(Request(self._url, body, headers), timeout=10) as answer:
                return int(answer.status)
        except HTTPError as refusal:
            with refusal:
                return refusal.code
        except (URLError, OSError):
            return 0

    @contextmanager
    def at_once(self) -> Iterator[None]:
        """Events are brought as soon as they arise."""
        over = Event()

        def carry() -> None:
            while not over.wait(LOOK_S):
                self.bring(self.waiting())

        carrier = Thread(target=carry, name="post", daemon=True)
        carrier.start()
        try:
            yield
        finally:
            over.set()
            carrier.join(30)


class Services:
    """Those of one shop."""

    def __init__(self, stripe: StripeAccount, mail: Postbox) -> None:
        self.stripe = stripe
        self.mail = mail
        self.web_port = lasting_port()
        self.post = Post(stripe, self.web_port)

    def settings(self) -> dict[str, str]:
        """By which the program finds them."""
        return {
            "ORDERWRIGHT_PAYMENT_SERVICE": "stripe",
            "ORDERWRIGHT_STRIPE_SECRET_KEY": SECRET_KEY,
            "ORDERWRIGHT_STRIPE_URL": self.stripe.url,
            "ORDERWRIGHT_STRIPE_WEBHOOK_SECRET": WEBHOOK_SECRET,
            "ORDERWRIGHT_MAIL_SERVICE": f"smtp://{quote(USER)}@127.0.0.1:{self.mail.port}",
            "ORDERWRIGHT_MAIL_PASSWORD": PASSWORD,
            "ORDERWRIGHT_MAIL_FROM": "The shop <orders@shop.example>",
        }

    def check_out(self, orders: Sequence[Order], card: str = "pm_card_visa") -> None:
        """Their customers pay in the shop's checkout, which stores their cards, and leave an address for letters."""
        for order in orders:
            if order["total"] < LEAST:
                order["shipping"] += LEAST
                order["total"] += LEAST
            keep = {"customer": self.stripe.customer(), "setup_future_usage": "off_session"}
            payment = self.stripe.paid(order["total"], card, currency=order["currency"].lower(), **keep)
            order["payment"] = {"token": payment}
            order["email"] = f"{order['customer_id']}@customers.example"

    def heal(self) -> None:
        """No faults any more, and Stripe's post arrives."""
        self.stripe.behave(**USUAL)
        self.mail.replies.clear()
        self.post.bring(self.post.waiting())

    def with_books(self, evidence: Evidence) -> Evidence:
        """With what they have written down, beside the books of the simulator."""
        payments = books_of_stripe(*map(self.stripe.all, ("payment_intent", "refund", "event")))
        letters = books_of_mail(self.mail.taken, evidence)
        return replace(evidence, ledger={**(evidence.ledger or {}), **payments, "mails": letters})


@contextmanager
def real_services() -> Iterator[Services]:
    stripe = StripeAccount()
    try:
        with postbox(login=True) as mail:
            yield Services(stripe, mail)
    finally:
        stripe.close()
