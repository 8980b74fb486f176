"""Bundles: products that are sold under one SKU and shipped as their components.

An order stores a bundle twice. `OrderPlaced.bundles` has the line as the shop submitted it, and `OrderPlaced.lines` has
one line per component. Stock, parcels, payments and returns use only the component lines. The functions here convert
between the two, and keep each set of units that ships a whole number of bundles.
"""

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence

from msgspec import Struct
from msgspec.structs import replace

from orderwright.domain.errors import CommandRefused, RefusalCode
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.values import OrderLine, Units, add_units, by_line, spread, subtract_units
from orderwright.domain.variations import Variations, as_parent


class Component(Struct, frozen=True, kw_only=True, omit_defaults=True, gc=False):
    """One product in a bundle. `quantity` is the number of its units in one bundle.

    The bundle's price is split in proportion to `price_weight` times `quantity`. `is_equal` records that the shop
    chose the weight 1 for every component. Releases up to 0.11.0 also stored that weight if the shop chose none.
    """

    sku: str
    quantity: int
    price_weight: int = 1
    name: str = ""
    is_equal: bool = False


Recipe = tuple[Component, ...]
Recipes = Mapping[str, Recipe]
"""Recipes by the encoded SKU of their bundle."""


class BundleLine(Struct, frozen=True, kw_only=True, gc=False):
    """A bundle as it was ordered, with the recipe that applied. Its component lines are numbered from `first`."""

    line: OrderLine
    components: tuple[Component, ...]
    first: int

    def numbers(self) -> range:
        """Return the numbers of the component lines."""
        return range(self.first, self.first + len(self.components))

    def units(self, count: int) -> tuple[Units, ...]:
        """Return the component units of `count` bundles."""
        parts = enumerate(self.components, self.first) if count else ()
        return tuple([Units(line=number, sku=part.sku, quantity=part.quantity * count) for number, part in parts])

    def whole_in(self, quantities: Mapping[int, int]) -> int:
        """Return how many complete bundles these quantities by line number contain."""
        return min(quantities.get(item.line, 0) // item.quantity for item in self.units(1))

    def needed_for(self, quantities: Mapping[int, int]) -> int:
        """Return the fewest bundles that contain these quantities by line number."""
        return max(-(-quantities.get(item.line, 0) // item.quantity) for item in self.units(1))  # divides, rounding up


def lacks_weights(recipe: Recipe) -> bool:
    """Return whether nobody has said what each of the recipe's different components is worth."""
    return len(recipe) > 1 and all(part.price_weight == 1 and not part.is_equal for part in recipe)


def expand(line: OrderLine, recipe: Recipe, first: int) -> tuple[BundleLine, tuple[OrderLine, ...]]:
    """Split a priced line into one line per component, numbered from `first`.

    The amount, tax, discount, weight and `share` (of the order-level tax and discount) each add up to the line's. The
    components of any number of bundles also cost exactly what that many units of the line would cost.
    """
    count = line.quantity
    weights = [part.price_weight * part.quantity for part in recipe]
    amounts = _split_per_bundle(line.amount, count, weights)
    # The share and the tax follow the prices. A free line has none, so there they follow the recipe's weights.
    shares = spread(line.share, amounts if line.amount else weights)
    without_shares = [amount - share for amount, share in zip(amounts, shares, strict=True)]
    taxes = spread(line.tax, without_shares if line.amount > line.share else weights)
    discounts = spread(line.discount, weights)
    grams = _split_per_bundle(line.weight_g, count, [part.quantity for part in recipe])
    lines = [
        OrderLine(
            number=first + index,
            sku=part.sku,
            quantity=part.quantity * count,
            amount=amounts[index],
            name=part.name,
            tax=taxes[index],
            discount=discounts[index],
            share=shares[index],
            weight_g=grams[index],
            digital=line.digital,
            bundle=line.number,
            edit=line.edit,
        )
        for index, part in enumerate(recipe)
    ]
    return BundleLine(line=line, components=recipe, first=first), tuple(lines)


def expand_lines(
    lines: Sequence[OrderLine], recipes: Recipes, first: int, variations: Variations | None = None
) -> tuple[tuple[OrderLine, ...], tuple[BundleLine, ...]]:
    """Return `OrderPlaced.lines` and `.bundles`. Lines with a recipe become components, numbered from `first`.

    Lines and components that name one of the `variations` get its parent's SKU.
    """
    variations = variations or {}
    ordinary: list[OrderLine] = []
    components: list[OrderLine] = []
    bundles: list[BundleLine] = []
    for named in lines:
        line = as_parent(named, variations)
        if recipe := recipes.get(line.sku):
            bundle, parts = expand(line, recipe, first + len(components))
            if variations:
                parts = tuple(as_parent(part, variations) for part in parts)
                stocked = tuple(replace(each, sku=part.sku) for each, part in zip(recipe, parts, strict=True))
                bundle = replace(bundle, components=stocked)
            bundles.append(bundle)
            components += parts
        else:
            ordinary.append(line)
    return (*ordinary, *components), tuple(bundles)


def stock_recipe(recipe: Recipe, variations: Variations) -> Recipe:
    """Return the recipe with one component for each SKU whose stock it takes."""
    merged: dict[str, Component] = {}
    for part in recipe:
        sku = variations[part.sku].parent_sku if part.sku in variations else part.sku
        earlier = merged[sku].quantity if sku in merged else 0
        merged[sku] = replace(part, sku=sku, quantity=earlier + part.quantity)
    return tuple(merged.values())


def ordered_lines(lines: Sequence[OrderLine], bundles: Sequence[BundleLine]) -> tuple[OrderLine, ...]:
    """Return the lines with these bundles instead of their components, by number."""
    if not bundles:
        return tuple(lines)
    by_number = {bundle.line.number: bundle.line for bundle in bundles}
    ordinary = [line for line in lines if line.bundle not in by_number]
    return tuple(sorted([*ordinary, *by_number.values()], key=lambda line: line.number))


def component_units(bundles: Sequence[BundleLine], lines: Iterable[tuple[int, int]]) -> tuple[Units, ...]:
    """Convert (line, quantity) pairs to units, with one entry per line. A bundle's line stands for its components.

    Other lines are passed on unchecked and without a SKU, which the rule that receives them fills in.
    """
    by_number = {bundle.line.number: bundle for bundle in bundles}
    units: list[Units] = []
    for number, quantity in lines:
        bundle = by_number.get(number)
        units += bundle.units(quantity) if bundle else [Units(line=number, sku="", quantity=quantity)]
    return add_units((), units)


def as_ordered(bundles: Sequence[BundleLine], units: Sequence[Units]) -> tuple[Units, ...]:
    """Replace the components of complete bundles with units of the bundles' lines. Other components remain."""
    if not bundles:
        return tuple(units)
    quantities = by_line(units)
    rest = tuple(units)
    whole = []
    for bundle in bundles:
        if count := bundle.whole_in(quantities):
            rest = subtract_units(rest, bundle.units(count))
            whole.append(Units(line=bundle.line.number, sku=bundle.line.sku, quantity=count))
    return add_units((), [*rest, *whole])


def loose_components(bundles: Sequence[BundleLine], units: Sequence[Units]) -> tuple[Units, ...]:
    """Return the components in `units` that do not form a complete bundle."""
    numbers = {number for bundle in bundles for number in bundle.numbers()}
    return tuple([item for item in as_ordered(bundles, units) if item.line in numbers])


def rest_of_bundles(bundles: Sequence[BundleLine], units: Sequence[Units]) -> tuple[Units, ...]:
    """Return the components that `units` lack to form complete bundles."""
    quantities = by_line(units)
    complete = [item for bundle in bundles for item in bundle.units(bundle.needed_for(quantities))]
    return subtract_units(complete, units)


def require_whole(bundles: Sequence[BundleLine], units: Sequence[Units], advice: str = "") -> None:
    """Raise `CommandRefused` if the units contain a part of a bundle."""
    if loose := loose_components(bundles, units):
        line = next(bundle.line for bundle in bundles if loose[0].line in bundle.numbers())
        raise CommandRefused(
            f"line {loose[0].line} is a component of the bundle {decode_id(line.sku)}, which ships only as a whole; "
            f"name the bundle's line {line.number} instead{advice}",
            field="lines",
        )


def unpriced_components(bundles: Sequence[BundleLine], units: Sequence[Units]) -> tuple[Units, ...]:
    """Return the loose components of bundles that were sold without price weights."""
    unpriced = [bundle for bundle in bundles if bundle.line.amount and lacks_weights(bundle.components)]
    return loose_components(unpriced, units)


def require_priced(bundles: Sequence[BundleLine], units: Sequence[Units], advice: str) -> None:
    """Refuse to refund a loose component at a price that is only an equal share of its bundle's."""
    if loose := unpriced_components(bundles, units):
        raise CommandRefused(
            f"line {loose[0].line} has no price of its own, because its bundle was sold without price weights; {advice}",
            code="not_refundable",
        )


def require_within(
    bundles: Sequence[BundleLine],
    lines: Iterable[tuple[int, int]],
    limit: Counter[int],
    action: str,
    code: RefusalCode | None = None,
) -> None:
    """Refuse a (line, quantity) pair with more bundles than `limit` has. `action` describes `limit` in the error."""
    requested = dict(lines)
    for bundle in bundles:
        whole = bundle.whole_in(limit)
        if requested.get(bundle.line.number, 0) > whole:
            parts = ", ".join(str(number) for number in bundle.numbers() if limit[number])
            hint = f"; the components that are left have the lines {parts}" if parts and not whole else ""
            problem = f"line {bundle.line.number} has {whole} complete bundle(s) {action}{hint}"
            raise CommandRefused(problem, field="lines", code=code)


def _split_per_bundle(total: int, count: int, weights: Sequence[int]) -> list[int]:
    """Split the total of `count` bundles. One component gets all of the remainder, so only one is ever rounded."""
    each, remainder = divmod(total, count)
    parts = [part * count for part in spread(each, weights)]
    parts[weights.index(max(weights))] += remainder
    return parts
