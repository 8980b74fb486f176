"""Bundle invariant (K45): the component lines match the recipe and the price, and no partial bundle ships."""

from collections import Counter
from collections.abc import Iterator

from tests.kit.checker.evidence import Event, Evidence, Row
from tests.kit.checker.reference_model import by_line
from tests.kit.checker.verdict import Findings

_MOVES_UNITS = frozenset(
    {
        *("FulfillmentCreated", "UnitsTakenOut", "UnitsSplitOff", "ShortPicked", "UnitsRestored", "SentAnyway"),
        *("ShipmentAccepted", "LinesCancelled", "AssignmentReduced", "OrderEdited", "UnitsAdded"),
    }
)


def bundles_stay_whole(evidence: Evidence) -> Findings:
    """A parcel holds only complete bundles if every event adds or removes only complete bundles.

    A warehouse service may divide a bundle among boxes. The rule no longer applies to that bundle's line from then on.
    """
    for order_id, events in evidence.orders.items():
        placed = events[0].data if events else {}
        for edit in (event.data for event in events if event.type == "OrderEdited"):
            placed = placed | {name: placed.get(name, []) + edit.get(name, []) for name in ("lines", "bundles")}
        if not placed.get("bundles"):
            continue
        yield from ((order_id, problem) for bundle in placed["bundles"] for problem in _expansion(placed, bundle))
        components = {line for bundle in placed["bundles"] for line in _recipe(bundle)}
        split: set[int] = set()
        taken_over: set[int] = set()
        for event in events:
            if event.type == "UnitsSplitOff" and "pick" in event.data:
                in_box = as_ordered(placed, by_line(event.data["units"]))
                components -= _bundles_of(placed, [item for item in event.data["units"] if in_box[item["line"]]])
            if event.type == "UnitsRenumbered":
                split |= _bundles_of(placed, [*event.data["before"], *event.data["after"]])
            if event.type == "OrderEdited":  # an added bundle takes over the backorders of single components
                taken_over |= _bundles_of(placed, [item["units"] for item in event.data.get("backorders", [])])
            for units in _unit_sets(event, taken_over):
                if event.type in ("UnitsTakenOut", "UnitsAdded", "SentAnyway"):  # the rest stayed in the parcel
                    units = [item for item in units if item["line"] not in split]  # noqa: PLW2901
                if loose := sorted(as_ordered(placed, by_line(units)).keys() & components):
                    yield order_id, f"partial: {event.type} at {event.position} has loose units of lines {loose}"


def _bundles_of(placed: Row, units: list[Row]) -> set[int]:
    """Return all component lines of the bundles that these units belong to."""
    recipes = [_recipe(bundle).keys() for bundle in placed["bundles"]]
    return {line for recipe in recipes if recipe & by_line(units).keys() for line in recipe}


def ordered_lines(placed: Row) -> list[Row]:
    """Return the lines as they were submitted."""
    bundles = {bundle["line"]["number"]: bundle["line"] for bundle in placed.get("bundles", [])}
    ordinary = [line for line in placed["lines"] if line.get("bundle") not in bundles]
    return sorted([*ordinary, *bundles.values()], key=lambda line: line["number"])


def as_ordered(placed: Row, units: Counter[int]) -> Counter[int]:
    """Count complete bundles under the bundle's line number."""
    result = Counter(units)
    for bundle in placed.get("bundles", []):
        recipe = _recipe(bundle)
        count = min(units[line] // each for line, each in recipe.items())
        result.update({bundle["line"]["number"]: count, **{line: -count * each for line, each in recipe.items()}})
    return +result


def in_lines_of(target: Row, source: Row, units: Counter[int]) -> Counter[int]:
    """Convert units between an order and its replacement, in which a line may have become or ceased to be a bundle."""
    recipes = {bundle["line"]["number"]: _recipe(bundle) for bundle in target.get("bundles", [])}
    result = Counter[int]()
    for number, count in as_ordered(source, units).items():
        result.update({line: count * each for line, each in recipes.get(number, {number: 1}).items()})
    return result


def _recipe(bundle: Row) -> dict[int, int]:
    return {number: part["quantity"] for number, part in enumerate(bundle["components"], bundle["first"])}


def _expansion(placed: Row, bundle: Row) -> Iterator[str]:
    line = bundle["line"]
    parts = [part for part in placed["lines"] if part.get("bundle") == line["number"]]
    expected = [
        (number, part["sku"], part["quantity"] * line["quantity"])
        for number, part in enumerate(bundle["components"], bundle["first"])
    ]
    if [(part["number"], part["sku"], part["quantity"]) for part in parts] != expected:
        yield f"recipe: the components of line {line['number']} differ from its recipe"
    for name in ("amount", "tax", "discount", "share"):
        if sum(part.get(name, 0) for part in parts) != line.get(name, 0):
            yield f"price: the components of line {line['number']} do not add up to its {name}"


def _unit_sets(event: Event, taken_over: set[int]) -> Iterator[list[Row]]:
    data = event.data
    if event.type in _MOVES_UNITS:
        yield data.get("units", [])
    if event.type == "OrderEdited":
        yield from (assignment["units"] for assignment in data.get("reduced", []))
    if event.type in ("FulfillmentPlanned", "LinesCancelled", "AssignmentExtended"):
        yield [item["units"] for item in data.get("backorders", []) if item["units"]["line"] not in taken_over]
        yield from (assignment["units"] for assignment in (*data.get("assignments", []), *data.get("reduced", [])))
