"""Submit orders and refunds continuously over several channels. No sender retries, and any failure fails the test."""

import json
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from http.client import HTTPConnection
from itertools import count
from pathlib import Path
from threading import Event, Lock

from kombu import Connection

from tests.kit.program import order_line
from tests.kit.waiting import await_that

PRICE = 500
REFUND = 100
IN_STOCK = "TEA"
TIMEOUT_S = 90
POLL_INTERVAL_S = 0.75
"""How often a sender checks its order. A shorter interval raises the load, and makes the test slower."""


class Api:
    """An HTTP client that sends one request at a time."""

    def __init__(self, port, token):
        self._port = port
        self._headers = {"Authorization": f"Bearer {token}", "Content-Type": "application/json"}
        self._lock = Lock()

    def submit(self, order):
        self._post("orders", order, expected=201)

    def refund(self, order_id):
        """Omit the idempotency key: with that header, Caddy's HTTP client could repeat a failed request."""
        self._post(f"orders/{order_id}/refund", {"amount": REFUND}, expected=200)

    def await_current_request(self):
        with self._lock:
            pass

    def _post(self, path, body, *, expected):
        with self._lock, closing(HTTPConnection("127.0.0.1", self._port, timeout=TIMEOUT_S)) as connection:
            connection.request("POST", f"/api/v1/{path}", json.dumps(body), self._headers)
            response = connection.getresponse()
            content = response.read()
        assert response.status == expected, (path, response.status, content)


@contextmanager
def kombu_producer(url):
    """Yield a function that publishes an order and waits for the broker's confirmation."""
    with Connection(url, transport_options={"confirm_publish": True}) as connection:
        producer = connection.Producer(routing_key="ow_orders")
        yield lambda order: producer.publish(order, mandatory=True, retry=False)


def database_client(release):
    return _application(release, "database_client.py", success="Accepted")


def order_producer(release):
    return _application(release, "order_producer.py", success="{order_id}")


@contextmanager
def _application(release, script, *, success):
    """Start the script with the release's library, and yield a function that submits an order through it."""
    command = [sys.executable, "-P", Path(__file__).with_name(script)]
    with subprocess.Popen(
        command, cwd=release.folder, env=release.environment, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
    ) as process:

        def submit(order):
            print(json.dumps(order), file=process.stdin, flush=True)
            assert process.stdout.readline().strip() == success.format_map(order), order["order_id"]

        try:
            assert process.stdout.readline().startswith(str(release.source)), "the release's client did not start"
            yield submit
        finally:
            process.kill()


class Traffic:
    """The senders, and a record of what they have sent."""

    def __init__(self, api, has_event):
        self.api = api
        self.orders = {}
        """The SKUs of each order."""
        self.refunded = []
        self._has_event = has_event
        self._channels = {}
        self._locks = {}
        self._numbers = count(1)
        self._senders = []
        self._stopping = Event()

    def add_channel(self, name, submit):
        self._channels[name] = submit
        self._locks[name] = Lock()

    def replace_channel(self, name, submit):
        """Return when the channel's previous function is no longer in use."""
        with self._locks[name]:
            self._channels[name] = submit

    def submit(self, channel, *extra_skus):
        order_id = f"{channel}-{next(self._numbers)}"
        skus = [IN_STOCK, *extra_skus]
        lines = [{"sku": sku, "quantity": 1, "amount": PRICE} for sku in skus]
        order = order_line(0, order_id=order_id, lines=lines, total=PRICE * len(skus), email="customer@example.com")
        with self._locks[channel]:
            self._channels[channel](json.loads(order))
        self.orders[order_id] = skus
        return order_id

    def submit_on_each_channel(self, *extra_skus):
        for sender in self._senders:
            if sender.done():
                sender.result()
        return [self.submit(channel, *extra_skus) for channel in self._channels]

    def refund(self, order_id):
        self.api.refund(order_id)
        self.refunded.append(order_id)

    @contextmanager
    def running(self):
        """Run a sender in the background for each channel that exists now."""
        with ThreadPoolExecutor(len(self._channels)) as pool:
            self._senders = [pool.submit(self._send_until_stopped, channel) for channel in self._channels]
            try:
                yield
            finally:
                self._stopping.set()
                for sender in self._senders:
                    sender.result()

    def _send_until_stopped(self, channel):
        """Wait for each order before sending the next one, so that a slow machine builds up no backlog."""
        while not self._stopping.is_set():
            self._complete_an_order(channel)
            self.refund(self._complete_an_order(channel))

    def _complete_an_order(self, channel):
        order_id = self.submit(channel)
        await_that(
            lambda: self._has_event(f"order-{order_id}", "OrderClosed"),
            f"{order_id} is closed",
            within_s=TIMEOUT_S,
            interval_s=POLL_INTERVAL_S,
        )
        return order_id
