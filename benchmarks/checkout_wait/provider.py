"""A payment provider that answers authorizations with `pending`, and then sends a signed callback.

It is an HTTP proxy in front of the simulator, which supplies the latency and the result of the later lookup. The answer
asks for a poll in an hour, so only the callback can finish a payment. All other requests pass through unchanged.
"""

import asyncio
import hmac
import re
import socket
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress
from threading import Thread
from typing import Literal

import orjson

from benchmarks.checkout import exchange

Mode = Literal["direct", "late", "early", "silent"]
"""`direct` passes the result on. The others answer `pending`, with a callback after that, before it, or never."""

SERVICE_TOKEN = "the-token-of-the-benchmark-provider"  # noqa: S105 - valid only in a temporary deployment
CALLBACK_DELAY_S = 0.3
CONNECTIONS = 8
PENDING = orjson.dumps({"result": "pending", "reference": "pending", "after_s": 3600})
PENDING_RESPONSE = b"HTTP/1.1 200 OK\r\ncontent-type: application/json\r\ncontent-length: %d\r\n\r\n%s" % (
    len(PENDING),
    PENDING,
)


class CallbackProvider:
    """The proxy. It listens before the deployment starts, so set both ports before the first order."""

    def __init__(self, listener: socket.socket) -> None:
        self.mode: Mode = "direct"
        self.simulator_port = 0
        self.web_port = 0
        self.environment = {
            "ORDERWRIGHT_PAYMENT_SERVICE": f"http://127.0.0.1:{listener.getsockname()[1]}",
            "ORDERWRIGHT_SERVICE_TOKEN": SERVICE_TOKEN,
        }
        self._listener = listener
        self._due_keys = asyncio.Queue[str]()

    async def serve(self, stop: asyncio.Event) -> None:
        senders = [asyncio.create_task(self._send_callbacks()) for _ in range(CONNECTIONS)]
        with closing(await asyncio.start_server(self._forward, sock=self._listener, backlog=1024)):
            await stop.wait()
        for sender in senders:
            sender.cancel()

    async def _forward(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with closing(writer), suppress(asyncio.IncompleteReadError, ConnectionError, asyncio.CancelledError):
            responses, requests = await asyncio.open_connection("127.0.0.1", self.simulator_port)
            with closing(requests):
                while True:
                    request = await _read_message(reader)
                    requests.write(request)
                    if self.mode == "direct" or not request.startswith(b"POST /payments/authorizations "):
                        writer.write(await _read_message(responses))
                        continue
                    [key] = re.findall(r"(?i)\r\nidempotency-key: (\S+)", request.decode())
                    if self.mode == "early":
                        self._due_keys.put_nowait(key)
                    await _read_message(responses)
                    writer.write(PENDING_RESPONSE)
                    if self.mode == "late":
                        asyncio.get_running_loop().call_later(CALLBACK_DELAY_S, self._due_keys.put_nowait, key)

    async def _send_callbacks(self) -> None:
        """Send each callback until the web server accepts it, as a real provider does."""
        key = await self._due_keys.get()
        while True:
            reader, writer = await asyncio.open_connection("127.0.0.1", self.web_port)
            with closing(writer):
                while (status := (await exchange(reader, writer, callback_request(key)))[0]) == 200:
                    key = await self._due_keys.get()
            assert status in {0, 503}, f"the web server answered a callback with status {status}"


@contextmanager
def callback_provider() -> Iterator[CallbackProvider]:
    """Run a provider in a thread of this process."""
    with (
        socket.create_server(("127.0.0.1", 0)) as listener,
        asyncio.Runner(loop_factory=asyncio.new_event_loop) as runner,
    ):
        provider = CallbackProvider(listener)
        stop = asyncio.Event()
        loop = runner.get_loop()
        thread = Thread(target=runner.run, args=[provider.serve(stop)])
        thread.start()
        try:
            yield provider
        finally:
            loop.call_soon_threadsafe(stop.set)
            thread.join()


def callback_request(key: str) -> bytes:
    """Return the HTTP request that announces a result for this idempotency key."""
    body = orjson.dumps({"key": key})
    now = int(time.time())
    signature = hmac.new(SERVICE_TOKEN.encode(), b"%d.%s" % (now, body), "sha256").hexdigest()
    head = f"POST /webhooks/services HTTP/1.1\r\nHost: shop\r\nOrderwright-Signature: t={now},v1={signature}"
    return f"{head}\r\nContent-Length: {len(body)}\r\n\r\n".encode() + body


async def _read_message(reader: asyncio.StreamReader) -> bytes:
    head = await reader.readuntil(b"\r\n\r\n")
    length = re.search(rb"(?i)\r\ncontent-length: (\d+)", head)
    return head + await reader.readexactly(int(length[1]) if length else 0)
