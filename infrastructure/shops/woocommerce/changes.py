"""List the orders that have changed, although the API has no cursors and its times have only whole seconds."""

from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from heapq import merge
from itertools import islice

from orderwright.application.connectors.shops.api import ChangePage
from orderwright.domain.errors import Transient
from orderwright.infrastructure.gateways.pagination import PageLimit
from orderwright.infrastructure.shops.woocommerce.client import PAGE_SIZE, Client, Page
from orderwright.infrastructure.shops.woocommerce.snapshots import modified_at

_FIELDS = "id,date_created_gmt,date_modified_gmt"
_SECOND = timedelta(seconds=1)


def changed_orders(client: Client, since: datetime) -> Iterator[ChangePage]:
    """Merge the trash with the other orders, because the status `any` excludes it.

    Every page has the time of the first request: a later move between the two lists can be missing from both.
    """
    since = since.astimezone(UTC).replace(microsecond=0)
    first = {status: _oldest(client, status, since) for status in ("any", "trash")}
    changes = merge(*[_scan(client, status, since, page) for status, page in first.items()])
    while True:
        batch = list(islice(changes, PAGE_SIZE))
        yield ChangePage({order: at for at, order in batch}, first["any"].now)
        if len(batch) < PAGE_SIZE:
            return


def orders_with_status(client: Client, statuses: set[str]) -> Iterator[ChangePage]:
    for page in client.pages("/orders", status=",".join(sorted(statuses)), _fields=_FIELDS):
        yield ChangePage({order: at for at, order in _times(page)}, page.now)


def _scan(client: Client, status: str, start: datetime, page: Page) -> Iterator[tuple[datetime, str]]:
    """Use a full page only to choose a period, and list that period by ID.

    The sort order alone could hide orders: the posts storage sorts by local time, which repeats an hour in autumn, and
    an order can change after the shop has sorted it.
    """
    limit = PageLimit("the shop's list of changed orders")
    while page.has_more:
        limit.count(start)
        end = max(map(modified_at, page.items), default=start - _SECOND)
        if end < start:
            raise Transient("the shop does not filter orders by modification time; use WooCommerce 5.8 or later")
        period = _filter(status, start) | {"modified_before": _utc(max(end, start + _SECOND))}
        changes = (change for each in client.pages("/orders", **period) for change in _times(each))
        yield from sorted(changes) if end > start else changes  # one second can have any number of orders
        start = max(end, start + _SECOND)
        page = _oldest(client, status, start)
    yield from sorted(_times(page))


def _oldest(client: Client, status: str, start: datetime) -> Page:
    return client.page("/orders", 0, orderby="modified", order="asc", **_filter(status, start))


def _filter(status: str, start: datetime) -> dict[str, str]:
    """`modified_after` excludes its own second."""
    return {"status": status, "modified_after": _utc(start - _SECOND), "dates_are_gmt": "true", "_fields": _FIELDS}


def _utc(at: datetime) -> str:
    """Omit the suffix Z, with which WooCommerce would shift the time by the shop's offset."""
    return at.replace(tzinfo=None).isoformat(timespec="seconds")


def _times(page: Page) -> list[tuple[datetime, str]]:
    return [(modified_at(order), str(order["id"])) for order in page.items]
