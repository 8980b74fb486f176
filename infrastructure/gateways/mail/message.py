"""A letter as mail: the same key makes the same Message-ID, by which servers and mail programs know a repeat.

The key itself would not do: an id ends at the first colon, so all letters of an order would share one. Some relays write an id of their
own, so the hash is in a header of ours too.
"""

from dataclasses import dataclass
from datetime import UTC, datetime
from email.headerregistry import Address
from email.message import EmailMessage
from email.policy import SMTP, SMTPUTF8
from hashlib import sha256

from orderwright.infrastructure.gateways.mail.addresses import Mailbox, Sender
from orderwright.infrastructure.gateways.mail.rendering import RenderedEmail


@dataclass(frozen=True, slots=True, kw_only=True)
class Message:
    """`data` ends with a line end. `needs_utf8`: only a server with SMTPUTF8 can take it."""

    message_id: str
    sender: str
    recipient: str
    data: bytes
    needs_utf8: bool


def compose(letter: RenderedEmail, *, key: str, sender: Sender, to: Mailbox) -> Message:
    mark = sha256(key.encode()).hexdigest()[:40]
    needs_utf8 = not to.local_part.isascii()
    mail = EmailMessage(policy=SMTPUTF8 if needs_utf8 else SMTP)
    mail["From"] = Address(sender.name, sender.mailbox.local_part, sender.mailbox.domain)
    mail["To"] = Address("", to.local_part, to.domain)
    mail["Subject"] = letter.subject
    mail["Date"] = datetime.now(UTC)
    mail["Message-ID"] = message_id = f"<{mark}@{sender.mailbox.domain}>"
    mail["X-Order-Key"] = mark
    mail["Auto-Submitted"] = "auto-generated"  # so that no absent customer answers
    mail["Content-Language"] = letter.language
    mail.set_content(letter.text, cte="quoted-printable")
    if letter.html is not None:
        mail.add_alternative(letter.html, subtype="html", cte="quoted-printable")
    return Message(
        message_id=message_id,
        sender=str(sender.mailbox),
        recipient=str(to),
        data=mail.as_bytes().removesuffix(b"\r\n") + b"\r\n",
        needs_utf8=needs_utf8,
    )
