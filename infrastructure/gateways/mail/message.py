"""Parse the sender of an email and build its MIME message.

The Message-ID header contains a hash of the email's idempotency key. A resent email therefore has the same Message-ID,
which lets mail servers and clients detect the duplicate. Some mail servers overwrite the Message-ID, so the
`X-Order-Key` header carries the same hash.
"""

import re
from dataclasses import dataclass
from datetime import UTC, datetime
from email.header import Header
from email.headerregistry import Address
from email.message import EmailMessage
from email.policy import SMTP, SMTPUTF8
from hashlib import sha256

from orderwright.application.support.email_addresses import Mailbox, mailbox
from orderwright.domain.errors import Misconfigured
from orderwright.domain.redaction import redact_repr
from orderwright.domain.shipping import LabelDocument
from orderwright.infrastructure.gateways.mail.rendering import LOGO_CONTENT_ID, RenderedEmail

_NAME_AND_ADDRESS = re.compile(r"(.*)<([^<>]*)>", re.DOTALL)

LABEL_EXTENSIONS = {"application/pdf": "pdf", "image/png": "png", "image/svg+xml": "svg"}
"""The label formats that a customer can print without a label printer."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Sender:
    """The display name and address in the From header."""

    name: str
    mailbox: Mailbox


def parse_sender(text: str) -> Sender:
    """Parse `Shop <orders@shop.example>`, or a bare address whose domain becomes the display name.

    Raises `Misconfigured` if the value is invalid.
    """
    match = _NAME_AND_ADDRESS.fullmatch(text.strip())
    name, address = (match[1].strip().strip('"').strip(), match[2]) if match else ("", text)
    parsed = mailbox(address)
    if parsed is None or not parsed.local_part.isascii() or not name.isprintable():
        raise Misconfigured(f"invalid email sender {text!r}: use the form `Shop <orders@shop.example>`")
    return Sender(name=name or address.rpartition("@")[2].strip(), mailbox=parsed)


@redact_repr("recipient", "data")
@dataclass(frozen=True, slots=True, kw_only=True)
class Message:
    """A serialized email and its envelope. `data` ends with CRLF; `needs_utf8` means that SMTPUTF8 is required."""

    message_id: str
    sender: str
    recipient: str
    data: bytes
    needs_utf8: bool


def compose(
    email: RenderedEmail, *, key: str, sender: Sender, to: Mailbox, label: LabelDocument | None = None
) -> Message:
    # The raw key has a colon after the order ID, and a header parser truncates a Message-ID at a colon. Without the
    # hash, all emails of an order would therefore share one Message-ID.
    key_hash = sha256(key.encode()).hexdigest()[:40]
    needs_utf8 = not to.local_part.isascii()
    mail = EmailMessage(policy=SMTPUTF8 if needs_utf8 else SMTP)
    mail["From"] = Address(sender.name, sender.mailbox.local_part, sender.mailbox.domain)
    mail["To"] = Address("", to.local_part, to.domain)
    if "=?" in email.subject:  # encode it, or the library and mail clients decode it as an RFC 2047 encoded word
        mail.set_raw("Subject", Header(email.subject, "utf-8", maxlinelen=76, header_name="Subject").encode())
    else:
        mail["Subject"] = email.subject
    mail["Date"] = datetime.now(UTC)
    mail["Message-ID"] = message_id = f"<{key_hash}@{sender.mailbox.domain}>"
    mail["X-Order-Key"] = key_hash
    mail["Auto-Submitted"] = "auto-generated"  # suppresses out-of-office replies
    mail["Content-Language"] = email.language
    mail.set_content(email.text, cte="quoted-printable")
    if email.html is not None:
        mail.add_alternative(email.html, subtype="html", cte="quoted-printable")
    if email.logo:
        *_, html = mail.iter_parts()
        maintype, subtype = email.logo.media_type.split("/")
        cid = f"<{LOGO_CONTENT_ID}>"
        html.add_related(
            email.logo.content, maintype, subtype, cid=cid, disposition="inline", filename=f"logo.{subtype}"
        )
    if label:
        maintype, subtype = label.media_type.split("/")
        filename = f"return-label.{LABEL_EXTENSIONS[label.media_type]}"
        mail.add_attachment(label.content, maintype=maintype, subtype=subtype, filename=filename)
    return Message(
        message_id=message_id,
        sender=str(sender.mailbox),
        recipient=str(to),
        data=mail.as_bytes().removesuffix(b"\r\n") + b"\r\n",
        needs_utf8=needs_utf8,
    )
