"""The mail server, as its URL names it.

smtps://user@host:465       TLS from the first byte
smtp://user@host:587        TLS by STARTTLS, without which nothing is sent
smtp://127.0.0.1:25         this machine, without TLS
smtp+insecure://relay:25    said by whoever means it: a relay on a private network, without TLS, so without a login
"""

import ssl
from dataclasses import dataclass, field
from typing import Literal
from urllib.parse import SplitResult, unquote, urlsplit

from orderwright.domain.errors import Misconfigured
from orderwright.infrastructure.gateways.connection_pool import is_loopback

Security = Literal["tls", "starttls", "none"]

_FORMS = "a mail server is smtps://user@host:465 or smtp://user@host:587, with nothing else in it"
_PORTS: dict[Security, int] = {"tls": 465, "starttls": 587, "none": 25}


@dataclass(frozen=True, slots=True, kw_only=True)
class MailServer:
    """`client` is how we introduce ourselves."""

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
    """Raises `Misconfigured`, which never repeats the URL: somebody may have put the password there."""
    parts, port = _split(url)
    host, user = parts.hostname or "", unquote(parts.username or "")
    security = _security(parts.scheme, host)
    if user and security == "none" and not is_loopback(host):
        raise Misconfigured("a mail server without TLS gets no login: use smtps://, or leave the user out")
    if bool(user) != bool(password):
        raise Misconfigured("a mail server wants a user in its URL and a password beside it, or neither")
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
        raise Misconfigured(_FORMS) from None
    if parts.password is not None:
        raise Misconfigured("the password of a mail server does not belong in its URL: give it as mail_password")
    if not parts.hostname or parts.path.strip("/") or parts.query or parts.fragment:
        raise Misconfigured(_FORMS)
    return parts, port


def _security(scheme: str, host: str) -> Security:
    match scheme:
        case "smtps":
            return "tls"
        case "smtp":
            return "none" if is_loopback(host) else "starttls"
        case "smtp+insecure":
            return "none"
        case _:
            raise Misconfigured(_FORMS)
