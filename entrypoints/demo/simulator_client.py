"""Inject faults into the demo's simulator, and read its ledger."""

import json
from dataclasses import dataclass
from typing import Any
from urllib.request import ProxyHandler, Request, build_opener

from orderwright.domain.errors import Unavailable

TIMEOUT_S = 30.0


@dataclass(frozen=True, slots=True)
class SimulatorClient:
    """An HTTP client for the simulator at `url`. Every method may raise `Unavailable`."""

    url: str

    def behave(self, **settings: object) -> None:
        """Replace these behavior settings, and keep the others."""
        self._request("PUT", "/control", json.dumps(settings).encode())

    def totals(self) -> dict[str, Any]:
        """Return the totals and counts of all operations that the simulator performed."""
        return self._request("GET", "/ledger/summary")

    def charges(self) -> list[str]:
        """Return the reference of each capture."""
        references = []
        cursor = "capture:0"
        while cursor.startswith("capture:"):
            page = self._request("GET", f"/payments/movements/{cursor}")
            references += [movement["reference"] for movement in page["movements"]]
            cursor = page["next"]
        return references

    def _request(self, method: str, path: str, body: bytes | None = None) -> dict[str, Any]:
        request = Request(self.url + path, body, method=method)  # noqa: S310 - our own http:// address
        try:
            with build_opener(ProxyHandler({})).open(request, timeout=TIMEOUT_S) as response:
                document: dict[str, Any] = json.load(response)
                return document
        except OSError as error:
            raise Unavailable(f"cannot reach the simulator: {error}") from None
