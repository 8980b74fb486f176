"""Handle HTTP/1.1 connections to the fake external services, and simulate network faults.

The faults include dropped connections and responses that arrive byte by byte. This module uses asyncio directly,
because web frameworks cannot produce most of these faults. Plain asyncio is also several times faster than a web
framework.
"""

import asyncio
import socket
import struct
from collections import deque
from collections.abc import Callable
from http import HTTPStatus
from typing import cast
from zlib import crc32

import httptools

from orderwright.infrastructure.simulator.call_types import Reply, error_reply
from orderwright.infrastructure.simulator.router import Request

MAX_HEADER_BYTES = 16_384
MAX_BODY_BYTES = 65_536

_MALFORMED_RESPONSES = (
    (
        b"HTTP/1.1 200 OK\r\ncontent-type: text/html\r\ncontent-length: 30\r\nconnection: close\r\n\r\n"
        b"<html><h1>Success!</h1></html>"
    ),
    (
        b"HTTP/1.1 200 OK\r\ncontent-type: application/json\r\ncontent-length: 18\r\nconnection: close\r\n\r\n"
        b'{"result": "captur'
    ),
    b"HTTP/1.1 200 OK\r\ncontent-type: application/json\r\ncontent-length: 500\r\n\r\n{}",
    b"\x15\x03\x01\x00\x02\x02\x16 this is not HTTP\r\n\r\n",
)

_OVERSIZED_RESPONSE = (
    b"HTTP/1.1 200 OK\r\ncontent-type: application/json\r\ncontent-length: 1000000000\r\n\r\n" + b" " * 2_097_152
)

RequestCallback = Callable[[Request, Callable[[Reply], None]], None]


class Connection(asyncio.Protocol):
    """Serves the requests of one connection in order, as HTTP/1.1 requires."""

    def __init__(
        self, accept: RequestCallback, *, open_connections: set["Connection"], drip_interval_s: Callable[[], float]
    ) -> None:
        self._accept = accept
        self._open_connections = open_connections
        self._drip_interval_s = drip_interval_s
        self._waiting: deque[tuple[Request, bool]] = deque()
        self._busy = False
        self._draining = False
        self.on_message_begin()

    def drain(self) -> None:
        """Finish the received requests, then close."""
        self._draining = True
        if not self._busy and not self._waiting:
            self._transport.close()

    # asyncio.Protocol

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast("asyncio.Transport", transport)
        self._parser = httptools.HttpRequestParser(self)
        self._open_connections.add(self)

    def connection_lost(self, exc: Exception | None) -> None:
        self._waiting.clear()
        self._open_connections.discard(self)

    def data_received(self, data: bytes) -> None:
        try:
            self._parser.feed_data(data)
        except (httptools.HttpParserError, httptools.HttpParserUpgrade):
            reply = error_reply(400, "bad_http", "malformed, oversized or unsupported HTTP/1.1 request")
            self._waiting.clear()
            self._transport.write(_encode(reply))
            self._transport.close()

    # httptools

    def on_message_begin(self) -> None:
        self._url = b""
        self._headers: dict[bytes, bytes] = {}
        self._body = b""
        self._header_bytes = 0

    def on_url(self, url: bytes) -> None:
        self._url += url
        self._count_header_bytes(len(url))

    def on_header(self, name: bytes, value: bytes) -> None:
        self._headers[name.lower()] = value
        self._count_header_bytes(len(name) + len(value))

    def on_body(self, body: bytes) -> None:
        self._body += body
        if len(self._body) > MAX_BODY_BYTES:
            raise httptools.HttpParserError("body too large")

    def on_message_complete(self) -> None:
        request = Request(
            method=self._parser.get_method().decode("ascii"),
            path=self._url.partition(b"?")[0].decode("latin-1"),
            query=self._url.partition(b"?")[2].decode("latin-1"),
            headers=self._headers,
            body=self._body,
        )
        self._waiting.append((request, self._parser.should_keep_alive()))
        self._serve_next()

    # Internal methods

    def _count_header_bytes(self, size: int) -> None:
        self._header_bytes += size
        if self._header_bytes > MAX_HEADER_BYTES:
            raise httptools.HttpParserError("headers too large")

    def _serve_next(self) -> None:
        if self._busy or not self._waiting:
            return
        self._busy = True
        request, keep_alive = self._waiting.popleft()
        self._accept(request, lambda reply: self._schedule_reply(reply, keep_alive=keep_alive))

    def _schedule_reply(self, reply: Reply, *, keep_alive: bool) -> None:
        if reply.delay_s > 0:
            asyncio.get_running_loop().call_later(reply.delay_s, lambda: self._send_reply(reply, keep_alive=keep_alive))
        else:
            self._send_reply(reply, keep_alive=keep_alive)

    def _send_reply(self, reply: Reply, *, keep_alive: bool) -> None:
        match reply.fault:
            case "drop_before" | "drop_after":
                self._transport.abort()
            case "reset":
                self._send_tcp_reset()
            case "huge":
                self._transport.write(_OVERSIZED_RESPONSE)  # the rest never arrives, so the client must disconnect
            case "garbage":
                self._transport.write(_MALFORMED_RESPONSES[crc32(reply.body) % len(_MALFORMED_RESPONSES)])
                self._transport.close()
            case "drip":
                self._drip(_encode(reply), 0)
            case _:
                self._transport.write(_encode(reply))
                self._finish(keep_alive=keep_alive)

    def _send_tcp_reset(self) -> None:
        """Abort with a TCP reset, so that the client gets an error instead of end-of-file."""
        self._transport.get_extra_info("socket").setsockopt(
            socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0)
        )
        self._transport.abort()

    def _drip(self, data: bytes, sent: int) -> None:
        if self._transport.is_closing():
            return
        if sent == len(data) or self._draining:
            self._transport.close()
            return
        self._transport.write(data[sent : sent + 1])
        asyncio.get_running_loop().call_later(self._drip_interval_s(), self._drip, data, sent + 1)

    def _finish(self, *, keep_alive: bool) -> None:
        self._busy = False
        if not keep_alive or (self._draining and not self._waiting):
            self._transport.close()
        else:
            self._serve_next()


def _encode(reply: Reply) -> bytes:
    retry = f"retry-after: {reply.retry_after_s}\r\n" if reply.retry_after_s is not None else ""
    head = (
        f"HTTP/1.1 {reply.status} {HTTPStatus(reply.status).phrase}\r\ncontent-type: application/json\r\n"
        f"content-length: {len(reply.body)}\r\n{retry}\r\n"
    )
    return head.encode("ascii") + reply.body
