"""Read Shopify or WooCommerce orders from a JSON file.

The file can contain one order, an array of orders, one order per line (JSON Lines) or saved API responses, or
be the result of a Shopify bulk operation.
"""

from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from datetime import UTC
from pathlib import Path
from typing import Any

import orjson

from orderwright.application.connectors.imports import shopify_graphql
from orderwright.application.connectors.imports.order_conversion import (
    ExportedOrder,
    ImportOptions,
    ShopOrder,
    SkipReason,
    convert,
)
from orderwright.application.connectors.imports.order_file import MAX_ORDER_BYTES, OrderFile, RecordGroups
from orderwright.application.connectors.imports.value_parsers import JsonObject, parse_date
from orderwright.application.connectors.imports.woocommerce import WooCommerceOrder
from orderwright.application.pipeline.intake.submit_report import RejectedLine
from orderwright.application.support.files.json_stream_splitter import NumberedLine, read_documents
from orderwright.application.support.files.text_files import CHUNK, as_utf8
from orderwright.domain.errors import CommandRefused

READERS: Mapping[str, tuple[str, Callable[[JsonObject], ExportedOrder]]] = {
    "shopify": ("Shopify", shopify_graphql.shopify_order),
    "woocommerce": ("WooCommerce", WooCommerceOrder),
}


class JsonFile(OrderFile):
    """A JSON file of orders. If an order occurs several times, as in a webhook log, its latest version is used.

    The constructor raises `CommandRefused` for invalid JSON, because the unreadable part could be a cancellation.
    """

    def __init__(
        self, path: Path, shop: str, encoding: str | None, options: ImportOptions, groups: RecordGroups
    ) -> None:
        name, self._reader = READERS[shop]
        self.description = f"{name} orders (JSON)"
        self._options, self._groups = options, groups
        with path.open("rb") as file:
            chunks = as_utf8(iter(lambda: file.read(CHUNK), b""), encoding)
            batches = read_documents(chunks, limit=MAX_ORDER_BYTES, key=b"\0")  # no key marks only top-level objects
            groups.load(record for batch in batches for document in batch for record in _keyed(document))
        first = next(iter(groups), None)
        if first and first.raw and shopify_graphql.is_graphql(order := self._latest(first.raw)):
            shopify_graphql.require_fields(JsonObject(order))  # all orders come from the same query

    def convert(self, record: bytes) -> ShopOrder:
        return convert(self._reader(JsonObject(self._latest(record))), self._options)

    def format_reject(self, record: bytes | None, rejection: RejectedLine) -> bytes:
        if record is None:
            return rejection.to_json()
        order = self._latest(record) | {"rejection_reason": rejection.reason}
        return orjson.dumps(order, option=orjson.OPT_APPEND_NEWLINE)

    def _latest(self, record: bytes) -> dict[str, Any]:
        """Return the latest version. If the times do not decide, prefer a cancelled, refunded or fulfilled one."""
        versions = shopify_graphql.join_bulk_rows(orjson.loads(record))[::-1]
        if len(versions) == 1:
            return versions[0]
        newest = max(map(_updated_at, versions))
        candidates = [version for version in versions if _updated_at(version) in {0, newest}]
        candidates.sort(key=_updated_at, reverse=True)
        return min(candidates, key=self._skip_rank)

    def _skip_rank(self, version: dict[str, Any]) -> int:
        """Rank a version by its first `SkipReason`. An unpaid order is as open as one without a reason."""
        ranks = list(SkipReason)
        reasons = {SkipReason.UNPAID}
        with suppress(CommandRefused):  # an unreadable version has no status
            reasons |= self._reader(JsonObject(version)).skip_reasons()
        return min(map(ranks.index, reasons))


def unwrap_orders(document: object) -> list[object]:
    """Return the orders in a document, which may be an API response such as `{"orders": [...]}`."""
    for keys in (("data",), ("orders", "order"), ("nodes", "edges")):
        if isinstance(document, Mapping) and document.keys().isdisjoint(("line_items", "__parentId")):
            if isinstance(errors := document.get("errors"), list) and errors:  # the GraphQL form
                raise CommandRefused("the API response reports errors, so it may lack data; repeat the request")
            document = next((document[key] for key in keys if key in document), document)
    orders = document if isinstance(document, list) else [document]
    return [order.get("node", order) if isinstance(order, Mapping) else order for order in orders]


def _keyed(document: NumberedLine) -> Iterator[tuple[str, int, bytes]]:
    location = f"line {document.number}"
    if document.raw is None:
        raise CommandRefused(
            f"this entry either is not a JSON object or is larger than {MAX_ORDER_BYTES} bytes; write the "
            "orders as a JSON array or as JSON Lines",
            field=location,
        )
    try:
        for index, order in enumerate(unwrap_orders(orjson.loads(document.raw))):
            if not isinstance(order, dict):
                raise CommandRefused("each order must be a JSON object", field=location)
            if key := _key(order, (location, index)):
                yield key, document.number, orjson.dumps(order)
    except orjson.JSONDecodeError as error:
        location = f"line {document.number + error.lineno - 1}"
        raise CommandRefused(
            f"the text is not valid JSON ({error.msg}); check whether the file was truncated or edited by hand",
            field=location,
        ) from None
    except orjson.JSONEncodeError:
        raise CommandRefused(
            "the JSON is nested too deeply to be an order; check that this is an order export", field=location
        ) from None


def _key(order: dict[str, Any], position: object) -> str:
    """Return what the versions and bulk rows of an order share, or "" for a bulk row of a nested connection."""
    if (gid := str(order.get("__parentId", order.get("id")))).startswith(shopify_graphql.ORDER_GID):
        return gid
    return (
        "" if "__parentId" in order else repr((order.get("id") or position, order.get("name"), order.get("order_key")))
    )


def _updated_at(order: dict[str, Any]) -> float:
    """Return the time of a version, or 0 if it has none."""
    at = parse_date(str(order.get("updated_at") or order.get("updatedAt") or order.get("date_modified_gmt")), UTC)
    return at.timestamp() if at else 0
