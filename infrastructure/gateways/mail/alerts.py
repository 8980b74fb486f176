"""Email plain-text alerts to staff. Alerts use the same SMTP server and From address as emails to customers."""

from orderwright.domain.errors import Misconfigured, Transient
from orderwright.infrastructure.gateways.mail.message import compose, mailbox, parse_sender
from orderwright.infrastructure.gateways.mail.rendering import ENGLISH, RenderedEmail
from orderwright.infrastructure.gateways.mail.smtp_client import SmtpPool, mail_server


class AlertMailer:
    """Sends alert emails to a single address. Raises `Misconfigured` for invalid server settings or addresses."""

    def __init__(self, url: str, *, password: str, sender: str, to: str, deadline_s: float) -> None:
        self._sender = parse_sender(sender)
        address = mailbox(to)
        if address is None:
            raise Misconfigured(
                f"the setting alert_mail must be an email address such as staff@shop.example, got {to!r}"
            )
        self._to = address
        server = mail_server(url, password=password, client=self._sender.mailbox.domain)
        self._pool = SmtpPool(server, threads=1, deadline_s=deadline_s)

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
