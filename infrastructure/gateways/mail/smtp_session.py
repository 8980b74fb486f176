"""One connection to the mail server, from the greeting to the letters that it takes.

`smtplib` speaks the protocol. Its own ways to connect, log in and send are not used: they have no total deadline, check no certificate
unless told to, take no password that is not ASCII, and report the same error for a letter that was never sent and one that was accepted.
"""

import re
import smtplib
import socket
from base64 import b64encode
from select import POLLIN, poll
from time import monotonic

from orderwright.application.support.deadline import Limit
from orderwright.domain.errors import OutcomeUnknown, Transient, Unavailable
from orderwright.domain.outside import Refused
from orderwright.infrastructure.gateways.connection import Endpoint, open_socket
from orderwright.infrastructure.gateways.mail.message import Message
from orderwright.infrastructure.gateways.mail.smtp_config import MailServer
from orderwright.infrastructure.gateways.mail.smtp_replies import Reply, agreed, refusal

_LEADING_DOT = re.compile(rb"^\.", re.MULTILINE)


class Session:
    """Used by one thread at a time."""

    def __init__(self, client: smtplib.SMTP, sock: socket.socket) -> None:
        self._client = client
        self._socket = sock
        self._readable = poll()
        self._readable.register(sock, POLLIN)
        self.letters = 0
        self.used_at = monotonic()

    @property
    def is_quiet(self) -> bool:
        """Nothing to read: who says something unasked is saying goodbye."""
        return not self._readable.poll(0)

    def hand_over(self, message: Message, limit: Limit) -> Refused | None:
        """None: the server has taken it. A letter counts from the dot behind it on; what breaks before was never sent."""
        limit.watch(self._socket)
        try:
            refused = self._offer(message)
        except OSError as error:
            raise Unavailable(f"the letter was not sent: {_why(error, limit)}") from error
        return refused or self._finish(limit)

    def close(self) -> None:
        """The reply to a goodbye changes nothing, so nobody waits for it."""
        try:
            self._socket.settimeout(0)
            self._socket.send(b"QUIT\r\n")
        except OSError:
            pass
        finally:
            self._client.close()

    def _offer(self, message: Message) -> Refused | None:
        if message.needs_utf8 and not self._client.has_extn("smtputf8"):
            return Refused(code="address_not_supported")
        agreed(self._client.mail(message.sender, ["SMTPUTF8"] if message.needs_utf8 else []))
        refused = refusal(self._client.rcpt(message.recipient))
        if refused is None:
            agreed(self._client.docmd("DATA"))
            self._socket.sendall(_LEADING_DOT.sub(b"..", message.data))
        return refused

    def _finish(self, limit: Limit) -> Refused | None:
        try:
            self._socket.sendall(b".\r\n")
            reply = self._client.getreply()
        except OSError as error:
            raise OutcomeUnknown(f"the letter may have been accepted: {_why(error, limit)}") from error
        self.letters += 1
        self.used_at = monotonic()
        return refusal(reply)


def open_session(server: MailServer, limit: Limit) -> Session:
    """Connected, secured and logged in."""
    client = smtplib.SMTP(local_hostname=server.client)
    try:
        sock = _connect(client, server, limit)
        if server.user:
            agreed(_in_private(_log_in(client, server), server))
    except OSError as error:
        client.close()
        raise Unavailable(f"{server} was not reached: {_why(error, limit)}") from error
    except BaseException:
        client.close()
        raise
    return Session(client, sock)


def _connect(client: smtplib.SMTP, server: MailServer, limit: Limit) -> socket.socket:
    tls = server.tls if server.security == "tls" else None
    sock = open_socket(Endpoint(host=server.host, port=server.port, tls=tls), limit)
    _speak_over(client, sock, limit)
    agreed(client.getreply())
    agreed(client.ehlo())
    return _secure(client, sock, server, limit) if server.security == "starttls" else sock


def _secure(client: smtplib.SMTP, plain: socket.socket, server: MailServer, limit: Limit) -> socket.socket:
    """What the server said in clear text is forgotten: somebody else may have said it."""
    if not client.has_extn("starttls"):
        raise Transient(f"{server} offers no TLS, so it gets no letters")
    agreed(client.docmd("STARTTLS"))
    sock = server.tls.wrap_socket(plain, server_hostname=server.host, do_handshake_on_connect=False)
    _speak_over(client, sock, limit)
    sock.do_handshake()
    agreed(client.ehlo())
    return sock


def _speak_over(client: smtplib.SMTP, sock: socket.socket, limit: Limit) -> None:
    client.sock = sock
    client.file = None
    limit.watch(sock)


def _log_in(client: smtplib.SMTP, server: MailServer) -> Reply:
    offered = client.esmtp_features.get("auth", "").upper().split()
    if "PLAIN" in offered:
        return client.docmd("AUTH", "PLAIN " + _base64(f"\0{server.user}\0{server.password}"))
    if "LOGIN" in offered:
        agreed(client.docmd("AUTH", "LOGIN"))
        agreed(client.docmd(_base64(server.user)))
        return client.docmd(_base64(server.password))
    raise Transient(f"{server} offers no login by PLAIN or LOGIN, only: {' '.join(offered) or 'none'}")


def _in_private(reply: Reply, server: MailServer) -> Reply:
    """Servers may repeat what they have heard, and their words are written down."""
    code, text = reply
    for secret in (f"\0{server.user}\0{server.password}", server.password):
        for word in (_base64(secret), secret):
            text = text.replace(word.encode(), b"(the password)")
    return code, text


def _base64(text: str) -> str:
    return b64encode(text.encode()).decode()


def _why(error: OSError, limit: Limit) -> str:
    return "no reply in time" if limit.expired else str(error)
