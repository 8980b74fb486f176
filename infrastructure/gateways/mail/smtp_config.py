"""Parse and validate the SMTP server URL, which has one of these forms.

smtps://user@host:465       The connection uses TLS from the start.
smtp://user@host:587        The connection must switch to TLS with STARTTLS.
smtp://127.0.0.1:25         A connection to the local machine uses no TLS.
smtp+insecure://relay:25    The connection uses no TLS and no login. Use this form only on a private network.
"""

import ssl
from dataclasses import dataclass, field
from typing import Literal
from urllib.parse import SplitResult, unquote, urlsplit

from orderwright.application.loopback import is_loopback
from orderwright.domain.errors import Misconfigured

Security = Literal["tls", "starttls", "none"]

_INVALID_URL_MESSAGE = "the mail server URL must have the form smtps://user@host:465 or smtp://user@host:587"
_SECURITY_BY_SCHEME: dict[str, Security] = {"smtps": "tls", "smtp": "starttls", "smtp+insecure": "none"}
_PORTS: dict[Security, int] = {"tls": 465, "starttls": 587, "none": 25}


@dataclass(frozen=True, slots=True, kw_only=True)
class MailServer:
    """SMTP connection settings. `client` is the host name sent with EHLO."""

    host: str
    port: int
    security: Security
    tls: ssl.SSLContext
    client: str
    user: str = ""
    password: str = field(default="", repr=False)

    def __str__(self) -> str:
        return f"{self.host}:{self.port}"


def mail_server(url: str, *, password: str, client: str, tls: ssl.SSLContext | None = None) -> MailServer:
    """Parse the URL or raise `Misconfigured`. Errors omit the URL, because it may contain a password."""
    parts, port = _split(url)
    host, user = parts.hostname or "", unquote(parts.username or "")
    security = "none" if parts.scheme == "smtp" and is_loopback(host) else _SECURITY_BY_SCHEME[parts.scheme]
    if user and security == "none" and not is_loopback(host):
        raise Misconfigured(
            "logging in to the mail server requires TLS: use an smtps:// URL. If the server requires no login, "
            "remove the username from the URL"
        )
    if bool(user) != bool(password):
        raise Misconfigured(
            "the mail server credentials are incomplete. Put the username in the URL (smtps://user@host) and the "
            "password in the `mail_password` setting. If the server requires no login, omit both"
        )
    return MailServer(
        host=host,
        port=port or _PORTS[security],
        security=security,
        tls=tls or ssl.create_default_context(),
        client=client,
        user=user,
        password=password,
    )


def _split(url: str) -> tuple[SplitResult, int | None]:
    try:
        parts = urlsplit(url.strip())
        port = parts.port
    except ValueError:
        raise Misconfigured(_INVALID_URL_MESSAGE) from None
    if parts.password is not None:
        raise Misconfigured("the mail server URL must not contain a password: set `mail_password` instead")
    has_extra_parts = parts.path.strip("/") or parts.query or parts.fragment
    if parts.scheme not in _SECURITY_BY_SCHEME or not parts.hostname or has_extra_parts:
        raise Misconfigured(_INVALID_URL_MESSAGE)
    return parts, port
