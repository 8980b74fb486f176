"""HTTP and SMTP servers that echo credentials in their responses, to test that secrets are never logged."""

import json
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from itertools import count
from socketserver import StreamRequestHandler, ThreadingTCPServer
from typing import Any

STATUSES = (400, 200, 401, 402, 500, 409, 404)
"""Returned in rotation. 429 is omitted because it makes the client back off."""


class _HttpHandler(BaseHTTPRequestHandler):
    request_numbers = count()

    def do_GET(self) -> None:
        self.rfile.read(int(self.headers.get("content-length") or 0))
        echoed = " ".join(f"{name}: {value}" for name, value in self.headers.items())
        fields = dict.fromkeys(
            ("type", "code", "decline_code", "reason", "message", "detail", "param", "status"), echoed
        )
        body = json.dumps({**fields, "error": fields}).encode()
        self.send_response(STATUSES[next(self.request_numbers) % len(STATUSES)], echoed)
        self.send_header("Content-Type", "application/json")
        self.send_header("Request-Id", echoed)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def do_POST(self) -> None:
        self.do_GET()

    def log_message(self, format: str, *args: object) -> None:  # noqa: A002 - inherited signature
        """Suppress request logging."""


class _SmtpHandler(StreamRequestHandler):
    def handle(self) -> None:
        self.wfile.write(b"220 hello\r\n")
        for line in self.rfile:
            if line.upper().startswith(b"EHLO"):
                self.wfile.write(b"250-hello\r\n250 AUTH PLAIN LOGIN\r\n")
            else:
                self.wfile.write(b"535 what is " + line.strip() + b"\r\n")


class _SmtpServer(ThreadingTCPServer):
    daemon_threads = True
    allow_reuse_address = True


@contextmanager
def echo_servers() -> Iterator[tuple[str, int]]:
    """Run both servers and yield the HTTP URL and the SMTP port."""
    http_server, smtp_server = (
        ThreadingHTTPServer(("127.0.0.1", 0), _HttpHandler),
        _SmtpServer(("127.0.0.1", 0), _SmtpHandler),
    )
    servers: tuple[Any, ...] = (http_server, smtp_server)
    for server in servers:
        threading.Thread(target=server.serve_forever, kwargs={"poll_interval": 0.05}, daemon=True).start()
    try:
        yield f"http://127.0.0.1:{http_server.server_port}", int(smtp_server.server_address[1])
    finally:
        for server in servers:
            server.shutdown()
            server.server_close()
