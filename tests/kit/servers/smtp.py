"""An SMTP server on 127.0.0.1 that records accepted emails and fails on demand."""

import asyncio
import email
import json
import logging
import ssl
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from email.message import EmailMessage  # noqa: TC003 - an annotation of a field
from email.policy import default
from math import inf
from typing import Any

from aiosmtpd import controller, smtp

from tests.kit.servers.ports import reserve_port

logging.getLogger("mail.log").setLevel(logging.ERROR)  # aiosmtpd logs a warning about its own code at each login

_ADDRESS = {"name": "Shop", "street": "Weg 1", "postal_code": "10115", "city": "Berlin", "country": "DE"}
SHIP_FROM = json.dumps(dict.fromkeys(("MAIN", "EAST", "WEST"), _ADDRESS))
"""The return addresses that a worker needs to send emails."""
SHIP_FROM_TOML = "".join(f'ship_from.MAIN.{name} = "{value}"\n' for name, value in _ADDRESS.items())

USER, PASSWORD = "orders@shop.example", "geheim: schön"
DROP, SILENCE, GONE = "drop", "silence", "gone"


class SmtpServer:
    """An aiosmtpd handler with scripted replies.

    `replies` maps an SMTP command to a reply, or to `DROP` (disconnect), `SILENCE` (never reply) or `GONE` (accept,
    then disconnect). Each connection sends EHLO once, or twice with STARTTLS.

    `replies` also maps a recipient's address to the reply to its RCPT command. `replies_after_limit` replaces `replies`
    on a connection that has sent `emails_per_connection` emails.
    """

    def __init__(self, replies: dict[str, str]) -> None:
        self.replies = replies
        self.replies_after_limit: dict[str, str] = {}
        self.emails_per_connection = inf
        self.messages: list[EmailMessage] = []
        self.recipients: list[str] = []
        self.ehlo_hostnames: list[str] = []
        self.port = 0
        self.delay_s = 0.0  # between accepting an email and confirming it
        self.peak_connections = 0
        self._connections: set[smtp.SMTP] = set()
        self._accepted: Counter[smtp.SMTP] = Counter()

    @property
    def open_connections(self) -> int:
        """The number of clients that have sent EHLO and are still connected."""
        return sum(connection.transport is not None for connection in self._connections.copy())

    async def handle_EHLO(  # noqa: N802
        self, server: Any, session: Any, envelope: Any, hostname: str, responses: list[str]
    ) -> list[str]:
        session.host_name = hostname
        self.ehlo_hostnames.append(hostname)
        self._connections.add(server)
        self.peak_connections = max(self.peak_connections, self.open_connections)
        return responses

    async def handle_MAIL(self, server: Any, session: Any, envelope: Any, address: str, options: list[str]) -> str:  # noqa: N802
        envelope.mail_from = address
        envelope.mail_options.extend(options)
        return await self._reply("MAIL", server)

    async def handle_RCPT(self, server: Any, session: Any, envelope: Any, address: str, options: list[str]) -> str:  # noqa: N802
        envelope.rcpt_tos.append(address)
        return await self._reply(address if address in self.replies else "RCPT", server)

    async def handle_DATA(self, server: Any, session: Any, envelope: Any) -> str:  # noqa: N802
        reply = await self._reply("DATA", server)
        if reply.startswith("250"):
            self._accepted[server] += 1
            self.recipients += envelope.rcpt_tos
            self.messages.append(email.message_from_bytes(envelope.content, policy=default))
            if self.delay_s:
                await asyncio.sleep(self.delay_s)
        return reply

    async def _reply(self, command: str, server: Any) -> str:
        replies = self.replies if self._accepted[server] < self.emails_per_connection else self.replies_after_limit
        reply = replies.get(command, "250 OK")
        if reply == DROP:
            server.transport.abort()
        if reply == SILENCE:
            await asyncio.sleep(3600)
        if reply == GONE:
            asyncio.get_running_loop().call_soon(server.transport.abort)
            return "250 OK"
        return reply


class _Controller(controller.Controller):
    """Abort the connections when stopping. A TLS shutdown outlasts the loop, and its leaked socket fails a later test."""

    def __init__(self, *arguments: Any, **options: Any) -> None:
        super().__init__(*arguments, **options)
        self._connections: list[smtp.SMTP] = []

    def factory(self) -> smtp.SMTP:
        connection = super().factory()
        self._connections.append(connection)
        return connection

    def cancel_tasks(self) -> None:
        for connection in self._connections:
            if connection.transport:
                with suppress(AttributeError):  # a TLS transport that was closed twice
                    connection.transport.abort()
        super().cancel_tasks()


def _authenticate(server: Any, session: Any, envelope: Any, mechanism: str, login: Any) -> Any:
    valid = login.login == USER.encode() and login.password == PASSWORD.encode()
    return smtp.AuthResult(success=valid, handled=False)


@contextmanager
def smtp_server(
    replies: dict[str, str] | None = None,
    *,
    tls: ssl.SSLContext | None = None,
    starttls: ssl.SSLContext | None = None,
    login: bool = False,
    **options: Any,
) -> Iterator[SmtpServer]:
    handler = SmtpServer(replies or {})
    handler.port = reserve_port()
    has_tls = starttls is not None
    auth_options = {"authenticator": _authenticate, "auth_required": has_tls, "auth_require_tls": has_tls}
    server = _Controller(
        handler,
        hostname="127.0.0.1",
        port=handler.port,
        ssl_context=tls,
        tls_context=starttls,
        enable_SMTPUTF8=options.pop("utf8", True),
        **(auth_options if login else {}),
        **options,
    )
    server.start()
    try:
        yield handler
    finally:
        server.stop()
