"""Look up the names of products, and find SKUs. Callers pass and receive SKUs as the shop spells them.

A SKU is known if an order has named it, waits for it or sold it as a download, a warehouse has received or expected it,
it is a bundle, or the settings or a connected shop list it.

A name in an order can hold the customer's own text. Only `catalog_names` and `named` may therefore supply a name that is
stored in an order or shown to a customer. The other methods fall back to names from orders, and are for staff.
"""

import re
import string
from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from difflib import get_close_matches
from typing import NamedTuple
from unicodedata import normalize

from msgspec.structs import replace

from orderwright.application.back_office.stock.queries import StockQuery
from orderwright.application.pipeline.bundles.stock import bundle_levels
from orderwright.application.pipeline.order_views import readable_views
from orderwright.application.pipeline.ports.bundles import BundleStore
from orderwright.application.pipeline.ports.product_catalog import ProductCatalog
from orderwright.application.pipeline.ports.store import EventReader
from orderwright.application.pipeline.settings.startup_settings import Settings
from orderwright.domain.id_encoding import MAX_ID_LENGTH, decode_id, encode_id
from orderwright.domain.order.editing import with_names
from orderwright.domain.process import OrderView, stock_stream
from orderwright.domain.text import line_key
from orderwright.domain.variations import display_name, named_sku

MAX_NEAREST_MATCHES = 50
_MAX_NAME_LENGTH = 200
_MAX_SEARCH_LENGTH = 200
_ROWS_PER_SKU = 10  # a SKU has a row in each warehouse, and a name in each language
_SKU_CHARACTERS = string.ascii_lowercase + string.digits + "-_."


class Product(NamedTuple):
    """A known SKU. `available` is the sum over all warehouses, or None if none keeps its stock."""

    sku: str
    name: str
    available: int | None


@dataclass(frozen=True, slots=True, kw_only=True)
class ProductQuery:
    """`configured` has the SKUs that the settings list, each with the name that overrides all others, or ""."""

    store: EventReader
    stock: StockQuery
    bundles: BundleStore
    catalog: ProductCatalog
    configured: Mapping[str, str]
    language: str

    @classmethod
    def of(
        cls, settings: Settings, store: EventReader, stock: StockQuery, bundles: BundleStore, catalog: ProductCatalog
    ) -> "ProductQuery":
        configured = {normalize("NFC", sku): "" for warehouse in settings.warehouses for sku in warehouse.skus or ()}
        configured |= {normalize("NFC", sku): item.name for sku, item in settings.products.items() if sku != "*"}
        language = settings.mail_language
        return cls(store=store, stock=stock, bundles=bundles, catalog=catalog, configured=configured, language=language)

    def known(self, skus: Iterable[str], language: str = "") -> dict[str, Product]:
        """Among the names from orders, prefer the one in `language`, which defaults to the shop's."""
        wanted = set(skus)
        products = {sku: Product(sku, self.configured[sku], None) for sku in wanted if sku in self.configured}
        encoded_skus = [encode_id(sku) for sku in wanted]
        rows = self.stock.models.on_primary().products(encoded_skus, language or self.language) if wanted else []
        for encoded, name, available in rows:
            sku = decode_id(encoded)
            products[sku] = Product(sku, self.configured.get(sku) or name, available)
        return products

    def existing(self, items: Collection[tuple[str, str]]) -> set[str]:
        """Return the known SKUs among pairs of a warehouse and a SKU, even if no projector has read their stock yet."""
        streams = {stock_stream(warehouse, encode_id(sku)): sku for warehouse, sku in items}
        stocked = {streams[recorded.stream] for recorded in self.store.read(dict.fromkeys(streams, 0))}
        return stocked.union(self.known(streams.values()))

    def names(self, skus: Iterable[str], language: str = "") -> dict[str, str]:
        return {sku: product.name for sku, product in self.known(skus, language).items() if product.name}

    def parents(self, skus: Iterable[str]) -> dict[str, str]:
        """Return the parent's SKU for each of the SKUs that is a variation without its own stock."""
        _, variations = self.bundles.definitions({encode_id(sku) for sku in skus})
        return {decode_id(sku): decode_id(variation.parent_sku) for sku, variation in variations.items()}

    def catalog_names(self, skus: Iterable[str]) -> dict[str, str]:
        """Return the names in the shop's own product data. Both the arguments and the keys are encoded SKUs."""
        wanted = set(skus)
        configured = {sku: name for sku in wanted if (name := self.configured.get(decode_id(sku)))}
        return self.catalog.names(wanted - configured.keys()) | configured

    def names_in_orders(self, order_ids: Iterable[str]) -> dict[str, dict[str, str]]:
        """Return the names that these orders' own lines have, by order ID and SKU."""
        views = readable_views(self.store, map(encode_id, set(order_ids))).values()
        return {decode_id(view.order_id): line_names(view) for view in views if view.order.placed}

    def named(self, views: Sequence[OrderView]) -> list[OrderView]:
        """Return copies for display, in which each line without a name has the one in the shop's product data."""
        lines = [line for view in views for line in view.placed.lines_by_number().values()]
        names = self.catalog_names({line.sku for line in lines if not line.name})
        if not names:
            return list(views)
        return [replace(view, order=replace(view.order, placed=with_names(view.placed, names))) for view in views]

    def search(self, text: str, limit: int) -> list[str]:
        """Return the SKUs that start with the text, then those whose name has all its words. Case does not matter."""
        if not text.isprintable() or len(text) > _MAX_SEARCH_LENGTH:
            return []
        models = self.stock.models.on_primary()
        stored = {sku for start in {text, text.upper()} for sku in self._similar(start, (), limit * _ROWS_PER_SKU)}
        found = sorted(sku for sku in {*stored, *self.configured} if sku.lower().startswith(text.lower()))
        patterns = {word: _in_any_case(word) for word in text.split()}
        if len(found) < limit:
            by_name = [decode_id(sku) for sku in models.skus_named(patterns, limit=limit * _ROWS_PER_SKU)]
            for sku, name in self.configured.items():
                if name and all(re.search(pattern, name) for pattern in patterns.values()):
                    by_name.append(sku)
            found += sorted(by_name)
        return list(dict.fromkeys(found))[:limit]

    def suggest(self, text: str, limit: int) -> list[Product]:
        """Return the products that `search` finds. A bundle's stock is the number of complete sets."""
        skus = self.search(text, limit)
        products = self.known(skus)
        _, variations = self.bundles.definitions([encode_id(sku) for sku in skus])
        parents = self.known(decode_id(each.parent_sku) for each in variations.values())
        for sku, variation in variations.items():
            if decode_id(sku) in products and (parent := parents.get(decode_id(variation.parent_sku))):
                products[decode_id(sku)] = products[decode_id(sku)]._replace(available=parent.available)
        for sku, recipe in self.bundles.recipes([encode_id(sku) for sku in skus]).items():
            available = sum(row.available for row in bundle_levels(sku, recipe, self.stock.of_components(recipe)))
            products[decode_id(sku)] = products[decode_id(sku)]._replace(available=available)
        return [products[sku] for sku in skus if sku in products]

    def unknown(self, skus: Sequence[str]) -> dict[str, str]:
        """Return a sentence for each unknown SKU. The first `MAX_NEAREST_MATCHES` also name the nearest known one."""
        known = self.known(skus)
        sentences = {sku: f"The SKU {sku} is unknown." for sku in skus if sku not in known}
        for sku in list(sentences)[:MAX_NEAREST_MATCHES]:
            if match := self._nearest(sku[:MAX_ID_LENGTH]):
                name = self.names([match]).get(match)
                sentences[sku] += f" Did you mean {match} ({name})?" if name else f" Did you mean {match}?"
        return sentences

    def _nearest(self, sku: str) -> str | None:
        """Compare only the SKUs that are one typing error away or sort next to this one, which indexes can find."""
        spellings = {sku.lower(), sku.upper(), *_typing_errors(sku)}
        lowercase = {spelling.lower() for spelling in spellings}
        configured = [other for other in self.configured if other.lower() in lowercase]
        candidates = {other.lower(): other for other in sorted([*self._similar(sku, spellings, 20), *configured])}
        matches = get_close_matches(sku.lower(), candidates, n=1, cutoff=0.65)
        return candidates[matches[0]] if matches else None

    def _similar(self, sku: str, spellings: Iterable[str], limit: int) -> list[str]:
        """Return the stored SKUs that are among the `spellings`, or that sort next to `sku`."""
        models = self.stock.models.on_primary()
        found = models.similar_skus(encode_id(sku), [encode_id(text) for text in spellings], limit=limit)
        return [decode_id(other) for other in found]


def save_names(catalog: ProductCatalog, names: Mapping[str, str], *, shop: str = "") -> None:
    """Store the names from a connected shop, or else from a delivery, each as one line. An empty name changes nothing."""
    lines = {sku: "".join(filter(str.isprintable, " ".join(name.split()))) for sku, name in names.items()}
    catalog.save({encode_id(sku): name[:_MAX_NAME_LENGTH] for sku, name in lines.items() if name}, shop=shop)


def line_names(view: OrderView) -> dict[str, str]:
    """Return the names of the order's lines for `name_of`: by line, and by each SKU whose lines have one name."""
    pending = view.order.editing.ordered_lines() if view.order.editing else ()
    names = {}
    by_sku = defaultdict[str, set[str]](set)
    for line in (*view.placed.lines_by_number().values(), *pending):
        if name := display_name(line):
            for sku in map(decode_id, {line.sku, named_sku(line)}):
                names[line_key(sku, line.number)] = name
                by_sku[sku].add(name)
    return names | {sku: own.pop() for sku, own in by_sku.items() if len(own) == 1}


def _typing_errors(sku: str) -> set[str]:
    """Return the texts with one character omitted, added, replaced, or exchanged with the next one."""
    spellings = set()
    for index in range(len(sku) + 1):
        start = sku[:index]
        rest = sku[index:]
        spellings.add(start + rest[1:])
        spellings.add(start + rest[1:2] + rest[:1] + rest[2:])
        for character in _SKU_CHARACTERS:
            spellings.add(start + character + rest)
            spellings.add(start + character + rest[1:])
    return spellings


def _in_any_case(word: str) -> str:
    """Return a regular expression that lists both cases, because a database's locale may know only ASCII letters."""
    return "".join(f"(?:{char.lower()}|{char.upper()})" if char.isalpha() else re.escape(char) for char in word)
