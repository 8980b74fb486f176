"""Email plain-text alerts to staff. Alerts use the same SMTP server and From address as emails to customers."""

from orderwright.domain.errors import Misconfigured, Transient
from orderwright.infrastructure.gateways.mail.addresses import Mailbox, Sender, mailbox
from orderwright.infrastructure.gateways.mail.addresses import sender as parse_sender
from orderwright.infrastructure.gateways.mail.message import compose
from orderwright.infrastructure.gateways.mail.rendering import ENGLISH, RenderedEmail
from orderwright.infrastructure.gateways.mail.smtp_config import mail_server
from orderwright.infrastructure.gateways.mail.smtp_pool import SmtpPool


class AlertMailer:
    """Sends alert emails to a single address."""

    def __init__(self, pool: SmtpPool, sender: Sender, to: Mailbox) -> None:
        self._pool = pool
        self._sender = sender
        self._to = to

    def send(self, subject: str, text: str, *, key: str) -> None:
        """Send an alert. Raise `Transient` unless the server accepts it.

        The Message-ID is derived from `key`, so that receivers can detect duplicates.
        """
        email = RenderedEmail(subject=subject, text=text, html=None, language=ENGLISH)
        refused = self._pool.send(compose(email, key=key, sender=self._sender, to=self._to))
        if refused is not None:
            raise Transient(f"the mail server rejected the email to {self._to} ({refused.code})")

    def close(self) -> None:
        self._pool.close()


def create_alert_mailer(url: str, *, password: str = "", sender: str, to: str, deadline_s: float) -> AlertMailer:
    """Create the alert mailer. Raise `Misconfigured` for invalid server settings or addresses."""
    from_address, address = parse_sender(sender), mailbox(to)
    if address is None:
        raise Misconfigured(f"the setting alert_mail must be an email address such as staff@shop.example, got {to!r}")
    server = mail_server(url, password=password, client=from_address.mailbox.domain)
    return AlertMailer(SmtpPool(server, threads=1, deadline_s=deadline_s), from_address, address)
