"""The port `Notifier` on a mail server.

250 means that the server has the letter, not that the customer has: what comes back later goes to the sender's address. If nobody knows
whether a letter was taken, it is sent again with the same Message-ID, for SMTP cannot be asked: at worst it is there twice.
"""

import ssl
from collections.abc import Mapping
from pathlib import Path

from orderwright.domain import keys
from orderwright.domain.errors import Misconfigured
from orderwright.domain.outside import CustomerNotified, NotifyCustomer, Refused
from orderwright.domain.personal import opened
from orderwright.infrastructure.gateways.mail.addresses import Sender, mailbox
from orderwright.infrastructure.gateways.mail.addresses import sender as read_sender
from orderwright.infrastructure.gateways.mail.message import compose
from orderwright.infrastructure.gateways.mail.rendering import ENGLISH, EmailRenderer
from orderwright.infrastructure.gateways.mail.smtp_config import mail_server
from orderwright.infrastructure.gateways.mail.smtp_pool import Sessions
from orderwright.infrastructure.gateways.mail.template_files import template_files
from orderwright.infrastructure.gateways.mail.template_validation import flaws
from orderwright.infrastructure.gateways.mail.tracking_links import TrackingLinks


class SmtpNotifier:
    """Safe for use by many threads."""

    def __init__(self, sessions: Sessions, letters: EmailRenderer, sender: Sender) -> None:
        self._sessions = sessions
        self._letters = letters
        self._sender = sender

    def notify(self, request: NotifyCustomer) -> CustomerNotified | Refused:
        person = opened(request.person)
        if not person.email:
            return Refused(code="no_address")
        to = mailbox(person.email)
        if to is None:
            return Refused(code="bad_address")
        customer = (person.bill_to or person.ship_to).name  # a present goes to somebody else
        letter = self._letters.write(
            request.template, dict(request.facts), order=keys.decode_id(request.order_id), to=customer
        )
        message = compose(letter, key=request.key, sender=self._sender, to=to)
        return self._sessions.hand_over(message) or CustomerNotified(message_id=message.message_id)

    def check(self) -> str | None:
        """Why the server is not reached or does not take the login; None if all is well. Sends nothing."""
        return self._sessions.trouble()

    def close(self) -> None:
        self._sessions.close()


def smtp_notifier(  # noqa: PLR0913 - one parameter a setting
    url: str,
    *,
    password: str = "",
    sender: str,
    templates: Path | None = None,
    language: str = ENGLISH,
    tracking_url: str = "",
    tracking_urls: Mapping[str, str] | None = None,
    threads: int,
    deadline_s: float,
    tls: ssl.SSLContext | None = None,
) -> SmtpNotifier:
    """Raises `Misconfigured`, also for a template that cannot be filled in. 0 threads: one caller makes all calls itself."""
    who = read_sender(sender)
    server = mail_server(url, password=password, client=who.mailbox.domain, tls=tls)
    return SmtpNotifier(
        Sessions(server, threads=max(1, threads), deadline_s=deadline_s),
        _letters(templates, shop=who.name, language=language, links=TrackingLinks(tracking_url, tracking_urls)),
        who,
    )


def _letters(folder: Path | None, *, shop: str, language: str, links: TrackingLinks) -> EmailRenderer:
    templates = template_files(folder)
    letters = EmailRenderer(templates, shop=shop, language=language, links=links)
    found = (*templates.flaws, *flaws(letters))
    if found:
        raise Misconfigured("letters cannot be written:\n" + "\n".join(map(str, found)))
    return letters
