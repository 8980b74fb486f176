"""HTTP server for the fake Stripe API. It listens on loopback only and uses one thread per connection."""

import sys
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from secrets import token_hex
from urllib.parse import urlsplit

from orderwright.infrastructure.simulator.stripe.request_handler import Request, RequestHandler

HOST = "127.0.0.1"


class StripeServer(ThreadingHTTPServer):
    """The fake Stripe server. Port 0 selects a free port. Call `serve_forever` to handle requests."""

    daemon_threads = True

    def __init__(self, port: int = 0) -> None:
        self.handler = RequestHandler()
        super().__init__((HOST, port), _Handler)

    def handle_error(self, request: object, client_address: object) -> None:
        """Ignore client disconnects and report all other errors."""
        if not isinstance(sys.exception(), ConnectionError):
            super().handle_error(request, client_address)  # type: ignore[arg-type]

    @property
    def url(self) -> str:
        return f"http://{HOST}:{self.server_port}"


class _Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    timeout = 60
    server: StripeServer

    def do_GET(self) -> None:
        self._serve(urlsplit(self.path).query)

    def do_POST(self) -> None:
        length = self.headers.get("content-length", "")
        self._serve(self.rfile.read(int(length) if length.isdecimal() else 0).decode(errors="replace"))

    def do_PUT(self) -> None:
        self.do_POST()

    def log_message(self, format: str, *args: object) -> None:  # noqa: A002 - matches the base class
        """Disable request logging."""

    def _serve(self, form: str) -> None:
        request = Request(
            method=self.command,
            path=urlsplit(self.path).path,
            form=form,
            headers={name.lower(): value for name, value in self.headers.items()},
        )
        reply = self.server.handler.handle(request)
        if reply.lost:
            self.close_connection = True
            return
        self.send_response(reply.status)
        headers = {"Content-Type": "application/json", "Request-Id": f"req_{token_hex(7)}", **dict(reply.headers)}
        for name, value in headers.items():
            self.send_header(name, value)
        self.send_header("Content-Length", str(len(reply.body)))
        self.end_headers()
        self.wfile.write(reply.body)
