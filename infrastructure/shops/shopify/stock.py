"""Read and write the `on_hand` quantities of a Shopify location."""

from collections.abc import Iterator, Sequence
from uuid import uuid4

from orderwright.application.connectors.imports.shopify_graphql import GRAMS, numeric_id
from orderwright.application.connectors.shops.api import Product, StockResult
from orderwright.domain.errors import Poison, Transient
from orderwright.infrastructure.shops.shopify.client import PAGE_INFO, Client, Model

_VARIANTS = f"""query($search: String, $after: String, $location: ID!) {{
    productVariants(first: 150, query: $search, after: $after, sortKey: ID) {{
        nodes {{
            id sku displayName requiresComponents product {{ status }}
            inventoryItem {{
                id tracked requiresShipping
                inventoryLevel(locationId: $location) {{ quantities(names: ["on_hand"]) {{ quantity }} }}
            }}
        }}
        {PAGE_INFO}
    }}
}}"""
# A weight adds to the cost of each variant, so fewer fit into one request.
_WEIGHED_VARIANTS = _VARIANTS.replace("first: 150", "first: 100").replace(
    "requiresShipping", "requiresShipping measurement { weight { unit value } }"
)
_SET = """mutation($quantities: [InventoryQuantityInput!]!, $key: String!) {
    inventorySetQuantities(input: {name: "on_hand", reason: "correction", quantities: $quantities})
    @idempotent(key: $key) { userErrors { code field message } }
}"""


class _Quantity(Model, frozen=True):
    quantity: int


class _Level(Model, frozen=True):
    quantities: tuple[_Quantity]


class _Weight(Model, frozen=True):
    unit: str
    value: float

    def grams(self) -> int:
        return max(0, round(self.value * GRAMS.get(self.unit, 0)))


class _Measurement(Model, frozen=True):
    weight: _Weight | None = None


class _Item(Model, frozen=True):
    id: str
    tracked: bool
    requires_shipping: bool
    inventory_level: _Level | None
    measurement: _Measurement = _Measurement()


class _Parent(Model, frozen=True):
    status: str


class _Variant(Model, frozen=True):
    id: str
    sku: str | None
    display_name: str
    requires_components: bool
    product: _Parent
    inventory_item: _Item


class _UserError(Model, frozen=True):
    code: str | None
    field: list[str] | None
    message: str

    def result(self) -> StockResult:
        if self.code == "CHANGE_FROM_QUANTITY_STALE":
            return "changed"
        kind = Transient if (self.code or "").startswith("IDEMPOTENCY") else Poison
        return kind(f"Shopify refused the quantity: {self.message[:200]!r}")


class _Result(Model, frozen=True):
    user_errors: list[_UserError]


def products(client: Client, location: str, *, with_weights: bool) -> Iterator[Product]:
    """Yield the physical variants on sale, except Shopify's own bundles, whose orders list the components."""

    def resume(page: list[_Variant]) -> str:
        return f"id:>{numeric_id(page[-1].id)}"

    query = _WEIGHED_VARIANTS if with_weights else _VARIANTS
    for page in client.pages(query, _Variant, "", resume, location=location):
        for variant in page:
            item, is_on_sale = variant.inventory_item, variant.product.status in {"ACTIVE", "UNLISTED"}
            if is_on_sale and item.requires_shipping and not variant.requires_components:
                level = item.inventory_level if item.tracked else None
                quantity = level.quantities[0].quantity if level else None
                weight_g = item.measurement.weight.grams() if item.measurement.weight else 0
                yield Product(
                    id=numeric_id(variant.id),
                    sku=(variant.sku or "").strip(),
                    name=variant.display_name.removesuffix(" - Default Title"),
                    quantity=quantity,
                    is_elsewhere=item.inventory_level is None,
                    weight_g=weight_g if with_weights else None,
                    raw=item.id,
                )


def set_stock(client: Client, location: str, quantities: Sequence[tuple[Product, int]]) -> list[StockResult]:
    """Compare and set. One error fails the whole mutation, so repeat it without the items that the errors name."""
    # A null `changeFromQuantity` would turn off the comparison.
    results: dict[int, StockResult] = {
        index: Poison("Shopify does not count this product's stock at the location")
        for index, (product, _) in enumerate(quantities)
        if product.quantity is None
    }
    while pending := [index for index in range(len(quantities)) if index not in results]:
        items = [
            {
                "inventoryItemId": product.raw,
                "locationId": location,
                "quantity": new,
                "changeFromQuantity": product.quantity,
            }
            for product, new in (quantities[index] for index in pending)
        ]
        errors = client.call(_SET, _Result, {"quantities": items, "key": str(uuid4())}).user_errors
        positions = {str(position): index for position, index in enumerate(pending)}
        named = {positions[part]: error.result() for error in errors for part in error.field or () if part in positions}
        if named:
            results |= named
        elif len(pending) > 1 and any(error.result() == "changed" for error in errors):
            results |= {index: set_stock(client, location, [quantities[index]])[0] for index in pending}
        else:
            results |= dict.fromkeys(pending, errors[0].result() if errors else "written")
    return [results[index] for index in range(len(quantities))]
