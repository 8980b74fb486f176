"""The HTTP client for outgoing webhooks, with protection against server-side request forgery (SSRF).

For each new connection, the client resolves the hostname and checks that every IP address is public or explicitly
allowed. The client then connects to one of those addresses without a second DNS lookup. An attacker therefore cannot
reach a private network by changing the DNS record after the check.
"""

import socket
import ssl
import time
from collections import deque
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from http.client import HTTPException
from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network, ip_address, ip_network

from urllib3.connection import HTTPConnection, HTTPSConnection
from urllib3.exceptions import HTTPError, LocationParseError
from urllib3.util import Url, parse_url

from orderwright.application.pipeline.ports.outgoing_webhooks import Response
from orderwright.application.support.concurrency.retry_after import parse_retry_after
from orderwright.domain.errors import CommandRefused
from orderwright.infrastructure.sockets.socket_deadline import watchdog

TIMEOUT_S = 15.0
CONNECT_TIMEOUT_S = 5.0
MAX_ADDRESSES = 4
MAX_CONNECTION_AGE_S = 60.0
MAX_RESPONSE_BYTES = 65_536
MAX_URL_LENGTH = 2_000

_NETWORK_ERRORS = (OSError, HTTPException, HTTPError, ValueError)
_NAT64 = ip_network("64:ff9b::/96")
_GLOBAL_UNICAST = ip_network("2000::/3")
_PROTOCOL_ASSIGNMENTS = ip_network("192.0.0.0/24")  # older Python versions consider most of it global


def resolve_host(host: str) -> list[str]:
    """Return a host's IP addresses. Raises `OSError`."""
    return [str(info[4][0]) for info in socket.getaddrinfo(host, None, type=socket.SOCK_STREAM)]


class HttpWebhookClient:
    """Implements `WebhookClient`. The constructor raises `CommandRefused` for an invalid URL.

    It uses urllib3's connections without its pool, because the total timeout needs access to the socket.
    """

    def __init__(
        self,
        url: str,
        allowed: Sequence[IPv4Network | IPv6Network],
        resolve: Callable[[str], Sequence[str]] = resolve_host,
    ) -> None:
        self._url = _parse(url)
        self._host = str(self._url.host).strip("[]")
        self._allowed = allowed
        self._resolve = resolve
        self._tls = ssl.create_default_context() if self._url.scheme == "https" else None
        self._headers = {"Host": str(self._url.netloc), "Content-Type": "application/json", "User-Agent": "Orderwright"}
        self._idle: deque[tuple[HTTPConnection, float]] = deque()

    def check_address(self) -> None:
        with suppress(OSError):  # the name may resolve only where the sender runs, and the sender checks again
            self._addresses()

    def post(self, body: bytes, headers: Mapping[str, str]) -> Response:
        try:
            connection, expires_at = self._reuse() or (self._connect(), time.monotonic() + MAX_CONNECTION_AGE_S)
        except CommandRefused as error:
            return Response(None, error.reason, sent=False)
        except _NETWORK_ERRORS as error:
            return Response(None, f"cannot connect: {_describe(error)}", sent=False)
        with watchdog.limit(connection.sock, TIMEOUT_S) as limit:
            try:
                response = self._exchange(connection, body, headers)
            except _NETWORK_ERRORS as error:
                connection.close()
                return Response(None, f"no response: {'timed out' if limit.expired else _describe(error)}")
        self._idle.append((connection, expires_at))
        return response

    def close(self) -> None:
        while self._idle:
            self._idle.pop()[0].close()

    def _exchange(self, connection: HTTPConnection, body: bytes, headers: Mapping[str, str]) -> Response:
        connection.timeout = TIMEOUT_S
        headers = {**self._headers, **headers}
        connection.request("POST", self._url.request_uri, body, headers, preload_content=False, decode_content=False)
        response = connection.getresponse()
        reusable = False
        with suppress(*_NETWORK_ERRORS):  # only the status matters; the body is read to reuse the connection
            response.read(MAX_RESPONSE_BYTES)
            reusable = response.isclosed()
        if not reusable:
            response.close()
            connection.close()
        retry_after_s = parse_retry_after(response.headers.get("Retry-After", ""))
        # The summary is stored, and `doctor` recognizes "HTTP 410", so its format must not change.
        return Response(response.status, f"HTTP {response.status}", retry_after_s)

    def _reuse(self) -> tuple[HTTPConnection, float] | None:
        while True:
            try:
                connection, expires_at = self._idle.pop()
            except IndexError:
                return None
            if time.monotonic() < expires_at and connection.is_connected:
                return connection, expires_at
            connection.close()

    def _connect(self) -> HTTPConnection:
        *others, last = self._addresses()[:MAX_ADDRESSES]
        for address in others:
            with suppress(*_NETWORK_ERRORS):
                return self._connect_to(address)
        return self._connect_to(last)

    def _connect_to(self, address: str) -> HTTPConnection:
        port, timeout = self._url.port, CONNECT_TIMEOUT_S
        connection = (
            HTTPSConnection(address, port or 443, timeout=timeout, ssl_context=self._tls, server_hostname=self._host)
            if self._tls
            else HTTPConnection(address, port or 80, timeout=timeout)
        )
        try:
            connection.connect()
        except BaseException:
            connection.close()
            raise
        return connection

    def _addresses(self) -> Sequence[str]:
        """Resolve the host. Raises `CommandRefused` unless all of its addresses are allowed."""
        addresses = self._resolve(self._host)
        for address in map(ip_address, addresses):
            if any(address in network for network in self._allowed):
                continue
            if not _is_public(address):
                raise CommandRefused(
                    f"{self._host} resolves to {address}, which is not a public address; "
                    "to allow this address, add it to the setting webhook_allowed_networks",
                    field="url",
                )
            if not self._tls:
                raise CommandRefused(f"{self._host} is a public host, so the URL must use https://", field="url")
        return addresses


def _parse(url: str) -> Url:
    try:
        parsed = parse_url(url)
        (parsed.host or "").encode("idna")  # the resolver rejects empty and overlong labels
    except (LocationParseError, UnicodeError):
        parsed = Url()
    if parsed.scheme not in {"http", "https"} or not parsed.host or not url.isprintable() or " " in url:
        raise CommandRefused("must be an HTTP URL such as https://shop.example/webhooks", field="url")
    if len(url.encode()) > MAX_URL_LENGTH:
        raise CommandRefused(f"must be at most {MAX_URL_LENGTH} bytes long", field="url")
    if parsed.auth:
        raise CommandRefused(
            "must not contain a user name or password; authenticate webhooks by verifying their signature instead",
            field="url",
        )
    return parsed


def _is_public(address: IPv4Address | IPv6Address) -> bool:
    if isinstance(address, IPv4Address):
        return address.is_global and not address.is_multicast and address not in _PROTOCOL_ASSIGNMENTS
    embedded = IPv4Address(address.packed[-4:]) if address in _NAT64 else address.ipv4_mapped or address.sixtofour
    return _is_public(embedded) if embedded else address.is_global and address in _GLOBAL_UNICAST


def _describe(error: BaseException) -> str:
    """Describe an error without quoting the response, which could contain personal data."""
    error = error.__cause__ or error
    if isinstance(error, TimeoutError):
        return "timed out"
    return (isinstance(error, OSError) and error.strerror) or type(error).__name__
