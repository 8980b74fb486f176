"""Run the fake WooCommerce in a sandbox's network, and call its methods from the test through a pipe."""

import json
import subprocess
import sys
from collections.abc import Iterator
from contextlib import closing, contextmanager
from typing import Any
from urllib.request import Request, urlopen

from tests.kit.paths import ROOT
from tests.kit.servers.webhook_receiver import WebhookReceiver
from tests.kit.servers.woocommerce import FakeWooCommerce
from tests.system.deploy.sandbox import ENVIRONMENT, Sandbox


class Shop(FakeWooCommerce):
    """A shop that also sends its webhooks, and receives those of Orderwright."""

    def __init__(self) -> None:
        super().__init__(live=True)
        self._receiver = WebhookReceiver()

    def send_all_webhooks(self, url: str) -> None:
        for headers, body in list(self.webhooks):
            urlopen(Request(url, body, headers), timeout=60).close()

    def receiver_url(self) -> str:
        return self._receiver.url

    def start_receiver(self, secret: str) -> None:
        self._receiver.secret = secret
        self._receiver.listen()

    def received_events(self) -> list[Any]:
        return self._receiver.events()

    def close(self) -> None:
        self._receiver.close()
        super().close()


class SandboxedShop:
    """A proxy for the methods of `Shop`. Arguments and results are JSON values."""

    def __init__(self, process: subprocess.Popen[str]) -> None:
        self._process = process

    def __getattr__(self, method: str) -> Any:
        def call(*arguments: object, **options: object) -> Any:
            print(json.dumps([method, arguments, options]), file=self._process.stdin, flush=True)
            return json.loads(self._process.stdout.readline())

        return call


@contextmanager
def sandboxed_shop(sandbox: Sandbox) -> Iterator[SandboxedShop]:
    """Start the shop. It exits when the block closes its standard input."""
    command = sandbox.command(f"cd {ROOT}; exec {sys.executable} -m {__name__}")
    with subprocess.Popen(
        command, env=ENVIRONMENT, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
    ) as process:
        yield SandboxedShop(process)


def main() -> None:
    with closing(Shop()) as shop:
        for line in sys.stdin:
            method, arguments, options = json.loads(line)
            sys.stdout.write(json.dumps(getattr(shop, method)(*arguments, **options)) + "\n")
            sys.stdout.flush()


if __name__ == "__main__":
    main()
