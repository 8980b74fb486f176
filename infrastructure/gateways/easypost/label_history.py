"""Link idempotency keys to EasyPost shipments again, after a database restore has lost the links.

EasyPost cannot search shipments by reference, so this module lists the purchased shipments of the lost period
(docs.easypost.com/docs/shipments, docs.easypost.com/docs/pagination).
"""

import re
import threading
import time
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from urllib.parse import urlencode

from orderwright.application.pipeline.ports.shipping_labels import CarrierShipments
from orderwright.domain.errors import Transient
from orderwright.domain.outside import ListedCall
from orderwright.infrastructure.gateways.connection import is_body_too_large
from orderwright.infrastructure.gateways.easypost.client import Client
from orderwright.infrastructure.gateways.easypost.objects import ShipmentList
from orderwright.infrastructure.gateways.easypost.shipment_body import REFERENCE_KEY_LENGTH
from orderwright.infrastructure.gateways.pagination import PageLimit

PAGE_SIZE = 40
"""A shipment with the rates of three carriers has about 16 kB, and a response may have 1 MiB."""
RETRY_DELAYS_S = (0.5, 2.0, 8.0)
CLOCK_MARGIN = timedelta(minutes=10)
_LIST_NAME = "EasyPost's list of shipments"
_REFERENCE = re.compile(r"(?P<key>\S+:label:[0-9]+) x(?P<units>[0-9]+)")


def units_in(reference: str | None) -> int:
    """Return the unit count in a shipment's reference, or 0 if Orderwright did not create the shipment."""
    match = _REFERENCE.fullmatch(reference or "")
    return int(match["units"]) if match else 0


class ShipmentLinker:
    """Stores the shipment of each key that it finds in a reference. Thread-safe."""

    def __init__(self, client: Client, shipments: CarrierShipments) -> None:
        self._client = client
        self._shipments = shipments
        self._page_size = PAGE_SIZE
        self._lock = threading.Lock()
        self._cursors: dict[tuple[datetime, datetime], str | None] = {}  # None: the period is complete
        self._limits: dict[tuple[datetime, datetime], PageLimit] = {}

    def link_all(self, since: datetime) -> Iterator[ListedCall]:
        """Link and yield every label bought since then."""
        period: tuple[datetime, datetime] = (since, datetime.now(UTC))
        cursor: str | None = ""
        delays = iter(RETRY_DELAYS_S)
        limit = PageLimit(_LIST_NAME)
        while cursor is not None:
            try:
                calls, cursor = self._link_page(period, cursor)
            except Transient:  # EasyPost limits list requests to five per second
                if (delay_s := next(delays, None)) is None:
                    raise
                time.sleep(delay_s)
            else:
                delays = iter(RETRY_DELAYS_S)
                limit.count(cursor)
                yield from calls

    def link_next_page(self, since: datetime, until: datetime) -> bool:
        """Link one more page, unless another thread is doing that. Return whether the period is complete."""
        period = (since, until)
        if self._cursors.get(period, "") is not None and self._lock.acquire(blocking=False):
            try:
                if (cursor := self._cursors.get(period, "")) is not None:
                    _, following = self._link_page(period, cursor)
                    self._limits.setdefault(period, PageLimit(_LIST_NAME)).count(following)
                    self._cursors[period] = following
            finally:
                self._lock.release()
        return self._cursors.get(period, "") is None

    def _link_page(self, period: tuple[datetime, datetime], cursor: str) -> tuple[list[ListedCall], str | None]:
        query = {
            "start_datetime": f"{(period[0] - CLOCK_MARGIN).astimezone(UTC):%Y-%m-%dT%H:%M:%SZ}",
            "end_datetime": f"{(period[1] + CLOCK_MARGIN).astimezone(UTC):%Y-%m-%dT%H:%M:%SZ}",
            "purchased": "true",
            **({"before_id": cursor} if cursor else {}),
        }
        page = self._list(query)
        if page.has_more and not page.shipments:
            raise Transient("EasyPost announced another page of shipments after an empty one")
        calls = []
        for shipment in page.shipments:
            match, label = _REFERENCE.fullmatch(shipment.reference or ""), shipment.postage_label
            tracking = shipment.tracking_code
            if not (match and label and tracking):
                continue
            key = match["key"]
            if self._shipments.bind(key, shipment.id) != shipment.id:
                continue
            self._shipments.set_tracking(key, tracking)
            if len(key) < REFERENCE_KEY_LENGTH:  # a longer key is cut off and names no order
                call = ListedCall(key=key, operation="label", reference=tracking, amount=None, at=label.created_at)
                calls.append(call)
        return calls, page.shipments[-1].id if page.has_more else None

    def _list(self, query: dict[str, str]) -> ShipmentList:
        """Read one page. The page size halves, also for later pages, whenever a response exceeds the size limit."""
        while True:
            size = self._page_size
            try:
                return self._client.get(f"/shipments?{urlencode({**query, 'page_size': size})}", ShipmentList)
            except Transient as error:
                if size == 1 or not is_body_too_large(error):
                    raise
                self._page_size = size // 2
