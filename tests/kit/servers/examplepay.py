"""The sandbox of the example provider in `examples/examplepay`, and the settings that select its adapter."""

import sys
from contextlib import contextmanager
from importlib import import_module
from threading import Thread

from tests.kit.paths import ROOT

PACKAGE = ROOT / "examples" / "examplepay"
WEBHOOK_SECRET = "webhook-secret"


@contextmanager
def sandbox():
    """Yield the running server, which has `account` and `url`. The package is importable meanwhile."""
    sys.path.insert(0, str(PACKAGE))
    with import_module("examplepay.sandbox").Server() as server:
        Thread(target=server.serve_forever, args=[0.005], daemon=True).start()
        try:
            yield server
        finally:
            server.shutdown()
            sys.path.remove(str(PACKAGE))


def settings_for(server, api_key="test_key"):
    options = {"url": server.url, "api_key": api_key, "webhook_secret": WEBHOOK_SECRET}
    return {"payment_service": "examplepay:PROVIDER", "sync_payments": True, "providers": {"examplepay": options}}
