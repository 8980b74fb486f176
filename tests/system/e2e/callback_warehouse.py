"""The simulator as a warehouse service whose webhooks get lost and repeated, and the facts in its ledger."""

import json
from collections import Counter
from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress
from dataclasses import dataclass
from http.client import HTTPConnection, HTTPException
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from itertools import cycle
from pathlib import Path
from threading import Thread
from typing import Any
from urllib.request import Request, urlopen
from uuid import uuid4

from tests.kit.checker.sources import read_ledger
from tests.kit.program import Program
from tests.kit.waiting import await_that

TOKEN = {"ORDERWRIGHT_SERVICE_TOKEN": "shared with the warehouse"}


@dataclass(frozen=True)
class Box:
    order_id: str
    units: Counter[str]
    tracking: str
    is_listed: bool = True  # whether the warehouse reports its contents


@dataclass(frozen=True)
class CallbackWarehouse:
    """`deliveries` counts the webhooks by how often Orderwright accepted them: 0, 1 or 2 times."""

    url: str
    folder: Path
    deliveries: Counter[int]

    def behave(self, **changes: object) -> None:
        self._send("PUT", "/control", changes)

    def ship_unit(self, reference: str, sku: str) -> None:
        self._send("POST", "/warehouse/boxes", {"reference": reference, "sku": sku})

    def ledger(self) -> dict[str, list[dict[str, Any]]]:
        return read_ledger(self.folder / "ledger.db")

    def picks(self) -> dict[str, str]:
        """Return the reference of each order's latest pick."""
        return {_order_id(pick): pick["reference"] for pick in self.ledger()["picks"]}

    def boxes(self) -> list[Box]:
        """Return every box that has left. A pick that shipped in one box has no row in `boxes`."""
        ledger, boxes = self.ledger(), []
        for pick in ledger["picks"]:
            rows = [row for row in ledger["boxes"] if row["reference"] == pick["reference"]]
            boxes += [Box(_order_id(pick), Counter(json.loads(row["units"])), row["tracking"]) for row in rows]
            if pick["shipped_at"] and not rows:
                units = Counter({line["sku"]: line["quantity"] for line in json.loads(pick["units"])})
                boxes.append(Box(_order_id(pick), units, pick["tracking"], is_listed=False))
        return boxes

    def open_picks(self) -> list[str]:
        """Return the keys of the picks of which a box can still leave."""
        ledger = self.ledger()
        ended = {row["reference"] for row in ledger["stand_downs"]}
        ended |= {row["reference"] for row in ledger["pick_plans"] if row["stop"] == "rejected"}
        return [pick["key"] for pick in ledger["picks"] if not pick["shipped_at"] and pick["reference"] not in ended]

    def _send(self, method: str, path: str, body: object) -> None:
        headers = {"content-type": "application/json", "idempotency-key": uuid4().hex}
        urlopen(Request(self.url + path, json.dumps(body).encode(), headers, method=method), timeout=30).close()


def _order_id(pick: dict[str, Any]) -> str:
    return str(pick["fulfillment_id"]).partition("+")[0]


@contextmanager
def callback_warehouse(folder: Path, webhook_port: int) -> Iterator[CallbackWarehouse]:
    """Start the simulator. Of every three webhooks, one is lost, and one reaches `webhook_port` twice."""
    folder.mkdir()
    copies, deliveries = cycle([1, 0, 2]), Counter[int]()

    class Relay(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            body = self.rfile.read(int(self.headers["Content-Length"]))
            with suppress(OSError, HTTPException):  # Orderwright is down during the restore
                statuses = [self.forward(body) for _ in range(next(copies))]
                if set(statuses) <= {200}:
                    deliveries[len(statuses)] += 1
            self.send_response_only(204)
            self.end_headers()

        def forward(self, body: bytes) -> int:
            with closing(HTTPConnection("127.0.0.1", webhook_port, timeout=5)) as connection:
                signature = {"Orderwright-Signature": self.headers["Orderwright-Signature"]}
                connection.request("POST", "/webhooks/services", body, signature)
                return connection.getresponse().status

    with ThreadingHTTPServer(("127.0.0.1", 0), Relay) as relay:
        Thread(target=relay.serve_forever, args=(0.05,), daemon=True).start()
        options = ["--ledger=ledger.db", "--port-file=port", f"--webhook-url=http://127.0.0.1:{relay.server_port}"]
        try:
            with Program(folder, TOKEN).running("simulator", *options):
                await_that((folder / "port").exists)
                yield CallbackWarehouse(f"http://127.0.0.1:{int((folder / 'port').read_text())}", folder, deliveries)
        finally:
            relay.shutdown()
