"""Letters to the staff of the shop, by the same server and in the same name as those to customers; the text is theirs who write it."""

from orderwright.domain.errors import Misconfigured, Transient
from orderwright.infrastructure.gateways.mail.addresses import Mailbox, Sender, mailbox
from orderwright.infrastructure.gateways.mail.addresses import sender as read_sender
from orderwright.infrastructure.gateways.mail.message import compose
from orderwright.infrastructure.gateways.mail.rendering import ENGLISH, RenderedEmail
from orderwright.infrastructure.gateways.mail.smtp_config import mail_server
from orderwright.infrastructure.gateways.mail.smtp_pool import Sessions


class StaffMail:
    """Writes to one address."""

    def __init__(self, sessions: Sessions, sender: Sender, to: Mailbox) -> None:
        self._sessions = sessions
        self._sender = sender
        self._to = to

    def send(self, subject: str, text: str, *, key: str) -> None:
        """The same key makes the same Message-ID, by which a repeat is known. Raises `Transient` unless the server has taken it."""
        letter = RenderedEmail(subject=subject, text=text, html=None, language=ENGLISH)
        refused = self._sessions.hand_over(compose(letter, key=key, sender=self._sender, to=self._to))
        if refused is not None:
            raise Transient(f"the mail server does not take letters to {self._to} ({refused.code})")

    def close(self) -> None:
        self._sessions.close()


def staff_mail(url: str, *, password: str = "", sender: str, to: str, deadline_s: float) -> StaffMail:
    """Raises `Misconfigured`."""
    who, address = read_sender(sender), mailbox(to)
    if address is None:
        raise Misconfigured(f"alert_mail is an address such as staff@shop.example, not {to!r}")
    server = mail_server(url, password=password, client=who.mailbox.domain)
    return StaffMail(Sessions(server, threads=1, deadline_s=deadline_s), who, address)
