"""HTTP responses after which a client cannot know whether the service acted."""

import json

from tests.kit.servers.closed_port import CLOSED_ADDRESS
from tests.kit.servers.scripted_server import (
    Peer,
    http_response,
    in_sequence,
    respond_with,
)

CAPTURED = json.dumps({"result": "captured", "reference": "cap_1", "amount": 500, "currency": "EUR"}).encode()
PROBLEM = json.dumps({"error": "invalid", "message": "no"}).encode()
CHUNKED = b"HTTP/1.1 200 OK\r\ncontent-type: application/json\r\ntransfer-encoding: chunked\r\n\r\n"
ENDLESS = http_response(b"").replace(b"length: 0", b"length: 1000000000")
MAY_HAVE_ACTED = {
    "closes without a response": respond_with(),
    "returns 500": respond_with(http_response(PROBLEM, status="500 Internal Server Error")),
    "returns 502 in HTML": respond_with(http_response(b"<html>", status="502 Bad Gateway", kind="text/html")),
    "returns 503 without Retry-After": respond_with(http_response(PROBLEM, status="503 Service Unavailable")),
    "returns 503 with an invalid Retry-After": respond_with(
        http_response(PROBLEM, status="503 Service Unavailable", more="retry-after: soon\r\n")
    ),
    "returns 200 in HTML": respond_with(http_response(b"<html>Success!</html>", kind="text/html")),
    "returns JSON labeled as HTML": respond_with(http_response(CAPTURED, kind="text/html")),
    "returns UTF-16": respond_with(
        http_response(CAPTURED.decode().encode("utf-16"), kind="application/json; charset=utf-16")
    ),
    "returns invalid UTF-8": respond_with(http_response(b'{"result": "captured", "reference": "\xff\xfe"}')),
    "returns a compressed body": respond_with(http_response(CAPTURED, more="content-encoding: gzip\r\n")),
    "returns truncated JSON": respond_with(http_response(CAPTURED[:20])),
    "returns no body": respond_with(http_response(b"")),
    "returns null": respond_with(http_response(b"null")),
    "returns deeply nested JSON": respond_with(http_response(b"[" * 100_000)),
    "returns success without an amount": respond_with(http_response(b'{"result": "captured", "reference": "cap_1"}')),
    "returns an amount in text": respond_with(http_response(CAPTURED.replace(b"500", b'"500"'))),
    "returns an amount with a fraction": respond_with(http_response(CAPTURED.replace(b"500", b"500.0"))),
    "returns a result of another operation": respond_with(http_response(b'{"result": "voided", "reference": "v"}')),
    "returns 201 to a capture": respond_with(http_response(CAPTURED, status="201 Created")),
    "declares more body than it sends": respond_with(http_response(CAPTURED)[:-1]),
    "disconnects in the headers": respond_with(b"HTTP/1.1 200 OK\r\ncontent-ty"),
    "disconnects in a chunk": respond_with(CHUNKED, b"ff\r\n" + CAPTURED),
    "sends garbage as chunks": respond_with(CHUNKED, b"zz\r\n" + CAPTURED),
    "sends garbage instead of HTTP": respond_with(b"\x15\x03\x01\x00\x02\x02\x16"),
    "sends two different lengths": respond_with(http_response(CAPTURED, more="content-length: 5\r\n")),
    "redirects": respond_with(http_response(b"", status="302 Found", more=f"location: http://{CLOSED_ADDRESS}/\r\n")),
    "returns 408": respond_with(http_response(PROBLEM, status="408 Request Timeout")),
    "lets a proxy answer 404": respond_with(http_response(b"<html>", status="404 Not Found", kind="text/html")),
    "sends only an interim response": respond_with(b"HTTP/1.1 102 Processing\r\n\r\n"),
    "switches protocols": respond_with(
        b"HTTP/1.1 101 Switching Protocols\r\nupgrade: x\r\nconnection: upgrade\r\n\r\n"
    ),
    "declares 1 GB": respond_with(ENDLESS, b"x" * 2_000_000),
    "sends chunks without end": respond_with(CHUNKED, *[b"fa00\r\n" + b" " * 64_000 + b"\r\n"] * 40),
    "sends headers without end": respond_with(b"HTTP/1.1 200 OK\r\n", *[b"a: " + b"b" * 1000 + b"\r\n"] * 400),
    "sends one header without end": respond_with(b"HTTP/1.1 200 OK\r\na: ", *[b"b" * 1000] * 400),
    "resets the connection": in_sequence(Peer.read_request, Peer.reset),
}
