"""Fetch the totals that the fake external services recorded. The demo compares them with Orderwright's totals."""

import json
from typing import Any
from urllib.error import URLError
from urllib.request import urlopen

from orderwright.domain.errors import Unavailable

TIMEOUT_S = 10.0


def ledger_summary(url: str) -> dict[str, Any]:
    """Return the totals and counts of all operations that the simulator performed."""
    try:
        with urlopen(f"{url}/ledger/summary", timeout=TIMEOUT_S) as response:  # noqa: S310 - our own http:// address
            summary: dict[str, Any] = json.load(response)
            return summary
    except (URLError, OSError) as error:
        raise Unavailable(f"cannot reach the simulator: {error}") from None
