"""Send the fake warehouse's webhooks, which make Orderwright poll a pick as soon as its status has changed."""

import asyncio
import hmac
import json
import time
from http.client import HTTPException
from urllib.request import Request, urlopen

from orderwright.application.support.diagnostics.logger import get_logger
from orderwright.infrastructure.simulator.ledger import Ledger

INTERVAL_S = 0.2

log = get_logger()


async def send_webhooks(ledger: Ledger, *, url: str, token: str) -> None:
    """Announce each change once, until the task is cancelled. After a failed webhook, the next poll finds the change."""
    since = time.time_ns() // 1_000_000
    while True:
        await asyncio.sleep(INTERVAL_S)
        now = time.time_ns() // 1_000_000
        for (key,) in ledger.rows("changed_picks", since=since, until=now - 1):
            await asyncio.to_thread(_send, url, token, key)
        since = now


def _send(url: str, token: str, key: str) -> None:
    body = json.dumps({"key": key}).encode()
    at = int(time.time())
    signature = hmac.new(token.encode(), f"{at}.".encode() + body, "sha256").hexdigest()
    try:
        request = Request(url, body, {"Orderwright-Signature": f"t={at},v1={signature}"})  # noqa: S310 - the user's URL
        urlopen(request, timeout=5).close()  # noqa: S310
    except (OSError, ValueError, HTTPException) as error:
        log.warning("webhook failed", subject=key, reason=str(error))
