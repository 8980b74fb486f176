"""A shop's webhook receiver on 127.0.0.1, which verifies requests with the `standardwebhooks` package."""

import json
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from threading import Thread

from standardwebhooks import Webhook


class WebhookReceiver:
    """`respond` maps a payload to a status. The port is reserved at once, but refuses connections until `listen`."""

    def __init__(self, tls=None):
        self.secret = ""
        self.respond = lambda _payload: 200
        self.headers = {}
        self.body = b"ok"
        self.requests = []
        self.accepted = []
        self._server = ThreadingHTTPServer(("127.0.0.1", 0), _Handler, bind_and_activate=False)
        self._server.receiver = self
        self._server.request_queue_size = 64
        self._server.server_bind()
        if tls:
            self._server.socket = tls.wrap_socket(self._server.socket, server_side=True)
        self._thread = Thread(target=self._server.serve_forever, args=[0.01], daemon=True)
        self.port = self._server.server_port
        self.url = f"http://127.0.0.1:{self.port}/orderwright"

    def listen(self):
        self._server.server_activate()
        self._thread.start()
        return self

    def close(self):
        if self._thread.is_alive():
            self._server.shutdown()
        self._server.server_close()

    def events(self):
        """Verify the accepted requests and return their payloads, without repeats of a webhook ID."""
        unique = {}
        for body, headers in list(self.accepted):
            payload = Webhook(self.secret).verify(body, headers)
            assert unique.setdefault(headers["webhook-id"], payload) == payload
        return list(unique.values())

    def types(self, order_id):
        return [event["type"] for event in self.events() if event["data"].get("order_id") == order_id]


class _Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def handle(self):
        with suppress(OSError, json.JSONDecodeError):  # the sender was killed or timed out
            super().handle()

    def do_POST(self):
        receiver = self.server.receiver
        request = self.rfile.read(int(self.headers["Content-Length"])), dict(self.headers)
        receiver.requests.append(request)
        status = receiver.respond(json.loads(request[0]))
        if status < 300:
            receiver.accepted.append(request)
        self.send_response(status)
        for name, value in {"Content-Length": len(receiver.body), **receiver.headers}.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(receiver.body)

    def log_message(self, *_):
        pass
