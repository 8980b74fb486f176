"""Public functions that convert one Shopify, WooCommerce or Amazon order to Orderwright's order format."""

from collections.abc import Iterable, Mapping
from typing import Any

import orjson

from orderwright.application.connectors.imports.json_file import unwrap_orders
from orderwright.application.connectors.imports.mapping import builtin_mapping
from orderwright.application.connectors.imports.order_conversion import ExportedOrder, ImportOptions, ShopOrder, convert
from orderwright.application.connectors.imports.order_from_rows import Layout, TableOrder
from orderwright.application.connectors.imports.shopify_graphql import shopify_order
from orderwright.application.connectors.imports.value_parsers import JsonObject
from orderwright.application.connectors.imports.woocommerce import WooCommerceOrder
from orderwright.application.pipeline.submission.encoding import encode_order
from orderwright.application.pipeline.submission.parse import parse_order
from orderwright.application.pipeline.submission.refusal import unreadable
from orderwright.application.support.files.csv_cells import clean_order_cell
from orderwright.application.support.files.csv_reader import normalize_header
from orderwright.domain.errors import CommandRefused


def from_shopify(
    order: Mapping[str, Any] | bytes | str,
    *,
    id_prefix: str = "",
    sku_from_name: bool = False,
    include_unpaid: bool = False,
) -> ShopOrder:
    """Convert an order from Shopify's webhooks, REST API or GraphQL API, in the currency that the customer paid.

    An order with a free shipping method and no shipping address becomes a store pickup.

    Args:
        order: The JSON, parsed or not.
        id_prefix: Text to put before the order ID, to keep shops apart.
        sku_from_name: Use the product name if a line has no SKU.
        include_unpaid: Also convert orders whose payment the shop collects later, such as cash on delivery.

    Returns:
        The order to submit, or the reason to skip it.

    Raises:
        Refusal: The order is invalid or its amounts do not add up.
    """
    options = ImportOptions(id_prefix=id_prefix, sku_from_name=sku_from_name, include_unpaid=include_unpaid)
    return _validated(shopify_order(_json_order(order)), options)


def from_woocommerce(
    order: Mapping[str, Any] | bytes | str,
    *,
    id_prefix: str = "",
    sku_from_name: bool = False,
    include_unpaid: bool = False,
) -> ShopOrder:
    """Convert an order from WooCommerce's webhooks or REST API.

    The order ID is `id`, because plugins can change `number`. Suborders (with a `parent_id`) are rejected, because they
    may repeat the items of the parent order. `pending` and `failed` orders are skipped even with `include_unpaid`,
    because the customer never completed the checkout.

    Amounts redeemed with WooCommerce Gift Cards or PW Gift Cards count toward the total. If the shop displays no
    decimals, the tolerance for rounding is in whole currency units.

    Args:
        order: The JSON, parsed or not.
        id_prefix: Text to put before the order ID, to keep shops apart.
        sku_from_name: Use the product name if a line has no SKU.
        include_unpaid: Also convert orders whose payment the shop collects later, such as cash on delivery.

    Returns:
        The order to submit, or the reason to skip it.

    Raises:
        Refusal: The order is invalid or its amounts do not add up.
    """
    options = ImportOptions(id_prefix=id_prefix, sku_from_name=sku_from_name, include_unpaid=include_unpaid)
    return _validated(WooCommerceOrder(_json_order(order)), options)


def from_shopify_csv(
    rows: Iterable[Mapping[str, str]], *, id_prefix: str = "", sku_from_name: bool = False, include_unpaid: bool = False
) -> ShopOrder:
    """Convert an order from Shopify's CSV export.

    The export has only the shop's currency. It lacks line IDs, weights and personalization text, and does not mark the
    lines that an edit removed, so an order whose balance suggests an edit is rejected. An order with a free shipping
    method and no shipping address becomes a store pickup.

    Args:
        rows: All rows of one order, as `csv.DictReader` returns them.
        id_prefix: Text to put before the order ID, to keep shops apart.
        sku_from_name: Use the product name if a line has no SKU.
        include_unpaid: Also convert orders whose payment the shop collects later, such as cash on delivery.

    Returns:
        The order to submit, or the reason to skip it.

    Raises:
        Refusal: The order is invalid or its amounts do not add up.
    """
    options = ImportOptions(id_prefix=id_prefix, sku_from_name=sku_from_name, include_unpaid=include_unpaid)
    return _validated(_table_order("shopify", list(rows)), options)


def from_amazon(
    rows: Iterable[Mapping[str, str]], *, id_prefix: str = "", sku_from_name: bool = False, include_unpaid: bool = False
) -> ShopOrder:
    """Convert an order from Amazon's order report.

    The report has no total. Its tax is added for USD, CAD and MXN, and treated as included for other currencies. The
    buyer's email address is not imported, because Amazon sends the order emails. A Japanese address without a city uses
    the prefecture as its city.

    Args:
        rows: All rows of one order, as `csv.DictReader` returns them.
        id_prefix: Text to put before the order ID, to keep shops apart.
        sku_from_name: Use the product name if a line has no SKU.
        include_unpaid: Also convert orders whose payment the shop collects later, such as cash on delivery.

    Returns:
        The order to submit, or the reason to skip it.

    Raises:
        Refusal: The order is invalid or its amounts do not add up.
    """
    options = ImportOptions(id_prefix=id_prefix, sku_from_name=sku_from_name, include_unpaid=include_unpaid)
    return _validated(_table_order("amazon", list(rows)), options)


def _validated(exported: ExportedOrder, options: ImportOptions) -> ShopOrder:
    converted = convert(exported, options)
    if converted.order is not None:
        parse_order(encode_order(converted.order))
    return converted


def _json_order(document: Mapping[str, Any] | bytes | str) -> JsonObject:
    try:
        orders = unwrap_orders(orjson.loads(document) if isinstance(document, bytes | str) else document)
    except orjson.JSONDecodeError as error:
        raise unreadable(f"is not valid JSON ({error.msg})") from None
    except CommandRefused as error:
        raise unreadable(error.reason) from None
    if len(orders) != 1 or not isinstance(orders[0], Mapping):
        raise unreadable("must be one JSON object; convert each order separately")
    return JsonObject(orders[0])


def _table_order(shop: str, rows: list[Mapping[str, str]]) -> TableOrder:
    mapping = builtin_mapping(shop)
    if not rows or any(None in (*row, *row.values()) or row.keys() != rows[0].keys() for row in rows):
        raise unreadable("needs at least one row, and a cell for each column in every row")
    positions = {normalize_header(name): index for index, name in enumerate(rows[0])}
    indexes = {c.name: positions[key] for c in mapping.columns() if (key := normalize_header(c.name)) in positions}
    if missing := [column.name for column in mapping.columns() if column.required and column.name not in indexes]:
        raise unreadable(f"lacks the columns {', '.join(missing)}")
    return TableOrder(
        Layout(mapping, indexes), [[clean_order_cell(str(row[name]).strip()) for name in rows[0]] for row in rows]
    )
