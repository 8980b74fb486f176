"""What orders refer to: products and variations with their stock and weight, and the names of states."""

import time
from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from typing import Literal, NamedTuple

from orderwright.application.connectors.imports.value_parsers import JsonObject
from orderwright.application.connectors.imports.woocommerce import plain_text
from orderwright.application.connectors.shops.api import OrderedProduct, Product, StockResult
from orderwright.application.pipeline.submission.schema import MAX_WEIGHT
from orderwright.application.support.concurrency.batches import batches
from orderwright.domain.countries import COUNTRIES
from orderwright.domain.errors import CommandRefused, Poison
from orderwright.domain.weights import GRAMS_PER_OUNCE, GRAMS_PER_POUND, whole_grams
from orderwright.infrastructure.shops.woocommerce.client import (
    PAGE_SIZE,
    Client,
    Forbidden,
    NoRoute,
    Refused,
    Resource,
    error_code,
)

Kind = Literal["physical", "virtual", "unidentified"]
"""`unidentified` is a variation that was deleted or has no SKU. WooCommerce then reports the parent's SKU."""

_FIELDS = "id,parent_id,type,status,name,sku,virtual,manage_stock,stock_quantity,weight"
_GRAMS = {"kg": 1000, "g": 1, "lbs": GRAMS_PER_POUND, "oz": GRAMS_PER_OUNCE}
_CACHE_S, _CACHE_SIZE = 60, 10_000
_UNIT_CACHE_S = 3600
# A sale between the check and the write is overwritten, so a batch is short.
_STOCK_BATCH = 20
_REGION_CODES = frozenset({"AU", "BR", "CA", "IN", "IT", "MX", "US"})
"""The countries whose carriers expect the code of a state."""


class ProductKey(NamedTuple):
    """What an order line says about its product. An ID of 0 means none."""

    product: int
    variation: int
    sku: str


def product_key(line: JsonObject) -> ProductKey:
    product, variation = (line.values.get(key) for key in ("product_id", "variation_id"))
    return ProductKey(
        product if isinstance(product, int) else 0, variation if isinstance(variation, int) else 0, line.text("sku")
    )


class Catalog:
    def __init__(self, client: Client, *, follows_stock: bool) -> None:
        self._client = client
        self._follows_stock = follows_stock
        self._statuses = ("publish", "private") if follows_stock else ("publish",)
        self._kinds: dict[ProductKey, Kind] = {}
        self._options: dict[int, set[tuple[str, str]]] = {}
        self._weights: dict[int, float] = {}  # in the shop's unit, by the ID of the product or variation
        self._parent_skus: dict[int, str] = {}  # with `follow_stock`, by the ID of a variation without its own stock
        self._unit_g = 0.0
        self._unit_expires = 0.0
        self._regions: dict[str, dict[str, str]] = {}
        self._expires = 0.0
        self._lists_all_variations = True

    def kinds(self, keys: set[ProductKey]) -> dict[ProductKey, Kind]:
        """Classify the products of order lines. An unidentified one is not cached, so a correction counts at once.

        With `follow_stock`, neither is a variation that uses its parent's stock, because the first order after it gets
        its own must move its own figure.
        """
        if time.monotonic() > self._expires or len(self._kinds) > _CACHE_SIZE:
            self._kinds = {}
            self._options = {}
            self._weights = {}
            self._parent_skus = {}
            self._expires = time.monotonic() + _CACHE_S
        kinds = {key: self._kinds[key] for key in keys if key in self._kinds}
        for batch in batches(sorted(keys - kinds.keys()), PAGE_SIZE):
            found: dict[int, Resource] = {}
            for status in ("any", "trash"):
                if ids := {key.product for key in batch} - {0, *found}:
                    found |= self._find("/products", ids, status=status)
            variations = {key.variation: key.product for key in batch if key.variation and key.product in found}
            for item in self._variations({*variations.values()}, f"{_FIELDS},attributes", include=_join(variations)):
                found[item["id"]] = item
                self._options[item["id"]] = _options(item)
                self._parent_skus.pop(item["id"], None)
                if self._is_sold_as_parent(item) and item["id"] in variations:
                    self._parent_skus[item["id"]] = _sku(found[variations[item["id"]]])
            self._weights |= {number: _weight(item) for number, item in found.items()}
            kinds |= {key: _kind(key, found) for key in batch}
        if time.monotonic() > self._unit_expires and any(self._weights.values()):
            self._unit_g = self._read_unit_g()
            self._unit_expires = time.monotonic() + _UNIT_CACHE_S
        for key, kind in kinds.items():
            if kind != "unidentified" and key.variation not in self._parent_skus:
                self._kinds[key] = kind
        return kinds

    def ordered_product(self, order_id: str, line: JsonObject, kind: Kind | None) -> OrderedProduct | None:
        """Describe the line's product, if it is physical and still exists. Call `kinds` first."""
        key = product_key(line)
        if not ((kind == "physical" and key.product) or (kind == "unidentified" and key.variation)):
            return None
        line_id = line.text("id")
        sku = key.sku if kind == "physical" else ""
        if key.variation in self._parent_skus:
            parent_sku = self._parent_skus[key.variation]
            return OrderedProduct(order_id, line_id, str(key.product), parent_sku, str(key.variation), sku)
        if key.variation:
            return OrderedProduct(order_id, line_id, str(key.variation), sku, str(key.product))
        return OrderedProduct(order_id, line_id, str(key.product), sku)

    def variant_options(self, key: ProductKey) -> set[tuple[str, str]]:
        """Return the labels and values that a variation fixes, such as its size. Call `kinds` first."""
        return self._options.get(key.variation, set())

    def weight_g(self, key: ProductKey, quantity: int) -> int:
        """Return the weight of these units, or 0 if it is unknown or too large for an order. Call `kinds` first."""
        return _grams(self._weights.get(key.variation or key.product, 0) * self._unit_g * quantity)

    def region_name(self, country: str, code: str) -> str:
        """Return the shop's name for a state, such as Tokyo for JP13. Keep a code that carriers expect or it lacks."""
        if not code or country not in COUNTRIES or country in _REGION_CODES:
            return code
        if country not in self._regions:
            names = {}
            with suppress(Refused, NoRoute, CommandRefused):
                reply, _ = self._client.request(f"/data/countries/{country}", {})
                names = {state.text("code"): state.text("name") for state in JsonObject(reply).children("states")}
            self._regions[country] = names
        return self._regions[country].get(code) or code

    def products(self, *, with_weights: bool) -> Iterator[Product]:
        if with_weights:
            self._unit_g = self._read_unit_g()
            self._unit_expires = time.monotonic() + _UNIT_CACHE_S
        unit_g = self._unit_g if time.monotonic() < self._unit_expires else None
        # Older versions ignore `include_status`, and then also list drafts.
        status = "any" if "private" in self._statuses else "publish"
        for page in self._client.pages(
            "/products", status=status, include_status=",".join(self._statuses), _fields=_FIELDS
        ):
            items = [item for item in page.items if item.get("status") in self._statuses]
            parents = {item["id"]: item for item in items if _is_variable(item)}
            for item in items:
                if not (item["id"] in parents or item.get("virtual") or item.get("type") in ("grouped", "external")):
                    yield _product(item, None, unit_g)
            yield from self._variable_products(parents, unit_g)

    def set_stock(self, quantities: Sequence[tuple[Product, int]]) -> list[StockResult]:
        results: list[StockResult] = ["changed"] * len(quantities)
        by_path = defaultdict[str, list[tuple[int, int]]](list)
        for index, (product, _) in enumerate(quantities):
            if isinstance(product.raw, _Location) and product.quantity is not None:
                by_path[product.raw.path].append((index, product.raw.id))
            else:
                results[index] = Poison("the shop does not count this product separately; turn on its Manage stock")
        for path, entries in by_path.items():
            for batch in batches(entries, _STOCK_BATCH):
                try:
                    current = self._find(path, [product for _, product in batch])
                    writes = {
                        index: {"id": product, "stock_quantity": quantities[index][1]}
                        for index, product in batch
                        if _quantity(current.get(product, {})) == quantities[index][0].quantity
                    }
                    if not writes:
                        continue
                    replies = self._client.update(path, list(writes.values()), "manage_stock,stock_quantity")
                    for index, reply in zip(writes, replies, strict=True):
                        results[index] = _stock_result(reply, quantities[index][1])
                except Poison as error:
                    for index, _ in batch:
                        results[index] = error
        return results

    def _variable_products(self, parents: dict[int, Resource], unit_g: float | None) -> Iterator[Product]:
        """Yield the variations, and with `follow_stock` also the parents that have stock."""
        sold = set()
        for item in self._variations(parents, f"{_FIELDS},attributes", status="publish"):
            parent_id = item.get("parent_id")
            if item.get("virtual") or not isinstance(parent_id, int) or parent_id not in parents:
                continue
            if self._is_sold_as_parent(item):
                sold.add(parent_id)
                self._kinds.pop(ProductKey(parent_id, item["id"], _sku(item)), None)  # it may have had its own stock
            yield replace(_product(item, parents[parent_id], unit_g), is_sold=not self._is_sold_as_parent(item))
        for parent_id, parent in parents.items():
            if self._follows_stock and parent.get("manage_stock") is True:
                yield replace(_product(parent, None, unit_g), is_sold=parent_id in sold)

    def _is_sold_as_parent(self, variation: Resource) -> bool:
        return self._follows_stock and variation.get("manage_stock") == "parent"

    def _read_unit_g(self) -> float:
        """Return the grams in the shop's unit of weight, or 0 if the shop does not name a unit that we know."""
        try:
            reply, _ = self._client.request("/settings/products/woocommerce_weight_unit", {"_fields": "id,value"})
            return _GRAMS.get(JsonObject(reply).text("value"), 0)
        except (Poison, Forbidden, NoRoute, CommandRefused):
            return 0

    def _find(self, path: str, ids: Iterable[int], status: str = "any") -> dict[int, Resource]:
        return {item["id"]: item for item in self._client.all(path, include=_join(ids), status=status, _fields=_FIELDS)}

    def _variations(self, parents: Collection[int], fields: str, **query: str) -> Iterator[Resource]:
        if parents and self._lists_all_variations:
            try:
                yield from self._client.all("/variations", parent=_join(parents), _fields=fields, **query)
            except NoRoute:  # older versions list only the variations of one product
                self._lists_all_variations = False
        if not self._lists_all_variations:
            for parent in parents:
                for item in self._client.all(f"/products/{parent}/variations", _fields=fields, **query):
                    yield item | {"parent_id": parent}


class _Location(NamedTuple):
    path: str
    id: int


def _kind(key: ProductKey, found: dict[int, Resource]) -> Kind:
    product = found.get(key.product, {})
    if found.get(key.variation or key.product, {}).get("virtual"):
        return "virtual"
    if key.variation:
        return "physical" if product and key.sku != _sku(product) else "unidentified"
    return "unidentified" if _is_variable(product) else "physical"


def _options(variation: Resource) -> set[tuple[str, str]]:
    try:
        attributes = JsonObject(variation).children("attributes")
        return {(plain_text(each.text("name")), plain_text(each.text("option"))) for each in attributes}
    except CommandRefused:
        return set()


def _product(item: Resource, parent: Resource | None, unit_g: float | None) -> Product:
    return Product(
        id=str(item["id"]),
        sku="" if parent and _sku(parent) == _sku(item) else _sku(item),
        name=plain_text(" - ".join(str(each["name"]) for each in (parent, item) if each and each.get("name"))),
        quantity=_quantity(item),
        parent_id=str(parent["id"]) if parent else "",
        options="; ".join(f"{label}: {value}" for label, value in sorted(_options(item)) if value) if parent else "",
        weight_g=None if unit_g is None else _grams(_weight(item) * unit_g),
        raw=_Location(f"/products/{parent['id']}/variations" if parent else "/products", item["id"]),
    )


def _stock_result(reply: Resource, quantity: int) -> StockResult:
    if code := error_code(reply.get("error")):
        return Poison(f"the shop refused the quantity ({code})")
    if _quantity(reply) != quantity:
        return Poison("the shop ignored the quantity; check that stock management is on, and that no plugin sets stock")
    return "written"


def _quantity(item: Resource) -> int | None:
    """A variation that uses its parent's stock has the text "parent" in `manage_stock`."""
    quantity = item.get("stock_quantity") or 0
    return quantity if item.get("manage_stock") is True and isinstance(quantity, int) else None


def _weight(item: Resource) -> float:
    """A variation without a weight of its own has that of its parent in the reply."""
    try:
        weight = float(str(item.get("weight")))
    except ValueError:
        return 0
    return weight if 0 < weight <= MAX_WEIGHT else 0


def _grams(exact: float) -> int:
    return whole_grams(exact) if exact <= MAX_WEIGHT else 0


def _sku(item: Resource) -> str:
    return str(item.get("sku") or "").strip()


def _is_variable(item: Resource) -> bool:
    return "variable" in str(item.get("type"))


def _join(ids: Iterable[int]) -> str:
    return ",".join(map(str, ids))
