"""Send emails to customers over SMTP.

An email counts as sent when the mail server accepts it. Delivery can still fail later, in which case the bounce message
goes to the shop's sender address.

If the server's reply is lost, Orderwright cannot find out whether the server accepted the email. Orderwright then sends
the email once more, so the customer may receive it twice.
"""

import ssl
from collections.abc import Mapping
from pathlib import Path

from orderwright.domain import id_encoding
from orderwright.domain.errors import Misconfigured
from orderwright.domain.outside import CustomerNotified, NotifyCustomer, Refused
from orderwright.domain.personal import require_decrypted
from orderwright.domain.values import Address
from orderwright.infrastructure.gateways.mail.addresses import Sender, mailbox
from orderwright.infrastructure.gateways.mail.addresses import sender as parse_sender
from orderwright.infrastructure.gateways.mail.message import LABEL_EXTENSIONS, compose
from orderwright.infrastructure.gateways.mail.rendering import ENGLISH, EmailRenderer
from orderwright.infrastructure.gateways.mail.smtp_config import mail_server
from orderwright.infrastructure.gateways.mail.smtp_pool import SmtpPool
from orderwright.infrastructure.gateways.mail.template_files import template_files
from orderwright.infrastructure.gateways.mail.template_validation import find_problems
from orderwright.infrastructure.gateways.tracking_links import TrackingLinks


class SmtpNotifier:
    """Renders and sends customer emails. Thread-safe."""

    def __init__(
        self, pool: SmtpPool, renderer: EmailRenderer, sender: Sender, warehouses: Mapping[str, Address] | None = None
    ) -> None:
        self._pool = pool
        self._renderer = renderer
        self._sender = sender
        self._warehouses = warehouses or {}

    def notify(self, request: NotifyCustomer) -> CustomerNotified | Refused:
        person = require_decrypted(request.person)
        if not person.email:
            return Refused(code="no_address")
        to = mailbox(person.email)
        if to is None:
            return Refused(code="bad_address")
        if request.label_key and not (request.label and request.label.media_type in LABEL_EXTENSIONS):
            return Refused(code="no_printable_label")
        facts = dict(request.facts)
        if address := self._warehouses.get(facts.get("warehouse", "")):
            facts["return_address"] = _format_address(address)
        customer = (person.bill_to or person.ship_to).name  # greet the buyer, since the order may be a gift
        email = self._renderer.render(
            request.template, facts, order=id_encoding.decode_id(request.order_id), to=customer
        )
        message = compose(email, key=request.key, sender=self._sender, to=to, label=request.label)
        return self._pool.send(message) or CustomerNotified(message_id=message.message_id)

    def check(self) -> str | None:
        """Test the connection and login without sending. Return the error message, or None on success."""
        return self._pool.check()

    def close(self) -> None:
        self._pool.close()


def smtp_notifier(  # noqa: PLR0913 - one parameter per setting
    url: str,
    *,
    password: str = "",
    sender: str,
    templates: Path | None = None,
    language: str = ENGLISH,
    tracking_url: str = "",
    tracking_urls: Mapping[str, str] | None = None,
    warehouses: Mapping[str, Address] | None = None,
    threads: int,
    deadline_s: float,
    tls: ssl.SSLContext | None = None,
) -> SmtpNotifier:
    """Create a notifier. `threads=0` means a single caller. Raise `Misconfigured` for invalid settings or templates."""
    from_address = parse_sender(sender)
    server = mail_server(url, password=password, client=from_address.mailbox.domain, tls=tls)
    return SmtpNotifier(
        SmtpPool(server, threads=max(1, threads), deadline_s=deadline_s),
        _create_renderer(
            templates, shop=from_address.name, language=language, links=TrackingLinks(tracking_url, tracking_urls)
        ),
        from_address,
        warehouses,
    )


def _format_address(address: Address) -> str:
    city = " ".join(filter(None, (address.postal_code, address.city)))
    parts = (address.company, address.name, address.street, address.street2, city, address.region, address.country)
    return ", ".join(filter(None, parts))


def _create_renderer(directory: Path | None, *, shop: str, language: str, links: TrackingLinks) -> EmailRenderer:
    templates = template_files(directory)
    renderer = EmailRenderer(templates, shop=shop, language=language, links=links)
    problems = (*templates.problems, *find_problems(renderer))
    if problems:
        raise Misconfigured("invalid email templates:\n" + "\n".join(map(str, problems)))
    return renderer
