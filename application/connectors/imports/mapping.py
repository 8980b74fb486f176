"""Load and validate a column mapping: a TOML file that says which CSV or XLSX column holds which order field."""

import tomllib
from functools import cache
from importlib.resources import files
from pathlib import Path
from typing import Annotated, Literal

from pydantic import BaseModel, BeforeValidator, ConfigDict, Field, ValidationError

from orderwright.application.connectors.imports.order_conversion import SkipReason
from orderwright.application.support.files.csv_reader import Column
from orderwright.application.support.files.text_files import UnreadableTextError, decode_text, strip_invisible
from orderwright.domain.errors import CommandRefused

MAX_MAPPING_BYTES = 65_536

# fmt: off
OrderField = Literal[
    "order_id", "shop_order_id", "currency", "subtotal", "shipping", "shipping_tax", "tax", "discount", "total",
    "refunded", "outstanding", "shipping_method", "ordered_at", "email", "phone", "note", "gift_message", "channel",
    "language", "tags", "tax_rate", "payment_method",
]
LineField = Literal[
    "sku", "name", "quantity", "unit_price", "amount", "discount", "tax", "line_id", "text", "requires_shipping",
    "fulfillment_status", "shipping", "shipping_tax", "shipping_discount", "fee", "fee_tax",
]
# fmt: on
_FREE_TEXT: tuple[OrderField, ...] = ("note", "gift_message", "tags", "channel")
AddressField = Literal["name", "company", "street", "street2", "city", "region", "postal_code", "country"]
Strings = Annotated[
    list[str], Field(min_length=1), BeforeValidator(lambda value: [value] if isinstance(value, str) else value)
]


class TableMapping(BaseModel):
    """A mapping. `docs/reference/file-formats.md` describes its keys."""

    model_config = ConfigDict(extra="forbid", frozen=True)

    shop: Annotated[str, Field(pattern="^[^@]{1,60}$")] = "Shop"
    currency: str = ""
    country: str = ""
    decimal: Literal["", ".", ","] = ""
    date_format: str = ""
    sheet: str = ""
    tax_included: bool | None = None
    tax_added_in: list[str] = []
    discounts_are_amounts: bool = False
    fill_down: bool = False
    literal_quotes: bool = False
    pickup_without_address: bool = False
    pickup_methods: list[str] = []
    optional: list[str] = []
    order: dict[OrderField, Strings]
    line: dict[LineField, Strings]
    ship_to: dict[AddressField, Strings] = {}
    bill_to: dict[AddressField, Strings] = {}
    fees: dict[str, Strings] = {}
    require: dict[str, Strings] = {}
    skip: dict[SkipReason, dict[str, Strings]] = {}

    def columns(self) -> list[Column]:
        """Return every column that the mapping names."""
        mapped = [*self.order.values(), *self.line.values(), *self.ship_to.values(), *self.bill_to.values()]
        groups = [*mapped, *self.fees.values(), list(self.require), *map(list, self.skip.values())]
        texts = [self.order.get(field, ()) for field in _FREE_TEXT] + [self.line.get("text", ())]
        return [
            Column(
                name,
                required=name not in self.optional,
                numeric=name in self.line["quantity"],
                exact=True,
                is_sku=name in self.line.get("sku", ()),
                is_free_text=any(name in names for names in texts),
            )
            for name in dict.fromkeys(name for names in groups for name in names)
        ]


@cache
def builtin_mapping(name: str) -> TableMapping:
    """Return the mapping `shopify` or `amazon`."""
    return parse_mapping(
        (files("orderwright.application.connectors.imports") / "mappings" / f"{name}.toml").read_bytes(), name
    )


def load_mapping(path: Path) -> TableMapping:
    """Read a mapping file. Raises `OSError` or `CommandRefused`."""
    with path.open("rb") as file:
        return parse_mapping(file.read(MAX_MAPPING_BYTES + 1), str(path))


def parse_mapping(content: bytes, name: str) -> TableMapping:
    """Parse a mapping. Raises `CommandRefused` with `name` and the cause."""
    if len(content) > MAX_MAPPING_BYTES:
        raise CommandRefused(
            f"the file is larger than {MAX_MAPPING_BYTES} bytes, the limit for a column mapping file", field=name
        )
    try:
        text = strip_invisible(decode_text(content)).replace("\xa0", " ")
        mapping = TableMapping.model_validate(tomllib.loads(text))
    except UnreadableTextError as error:
        raise CommandRefused(str(error), field=name) from None
    except ValidationError as error:
        first = error.errors()[0]
        key = ".".join(str(part) for part in first["loc"] if part != "[key]")
        reason = "unknown key" if first["type"] == "extra_forbidden" else first["msg"].replace("Input should", "must")
        raise CommandRefused(f"{key}: {reason}", field=name) from None
    except (ValueError, RecursionError) as error:
        advice = 'write each entry as field = "Column", with straight quotes'
        raise CommandRefused(f"is not valid TOML: {error}; {advice}", field=name) from None
    if problems := _problems(mapping):
        raise CommandRefused("; ".join(problems), field=name)
    return mapping


def _problems(mapping: TableMapping) -> list[str]:
    order, line = mapping.order, mapping.line
    has_tax = {*order, *line} & {"tax", "shipping_tax", "fee_tax"}
    essential = {*order.get("order_id", ()), *order.get("total", ()), *line.get("quantity", ()), *mapping.require}
    rules = {
        "set order.order_id to one column": len(order.get("order_id", ())) == 1,
        "set line.quantity to one column": len(line.get("quantity", ())) == 1,
        "fill in or remove each empty column name": all(column.name for column in mapping.columns()),
        "set line.sku or line.name": "sku" in line or "name" in line,
        "set either line.unit_price or line.amount": ("unit_price" in line) != ("amount" in line),
        'set order.currency, or currency = "EUR" at the top of the file': "currency" in order or mapping.currency,
        "set order.total or tax_included": not has_tax or "total" in order or mapping.tax_included is not None,
        "set order.total, which shows whether order.discount includes line.discount": (
            "total" in order or not ("discount" in order and "discount" in line)
        ),
        "the order ID, total, quantity and [require] columns cannot be optional": essential.isdisjoint(
            mapping.optional
        ),
        "replace each TODO under [require] with the statuses of the orders that should ship": not any(
            "TODO" in values for values in mapping.require.values()
        ),
    }
    return [problem for problem, satisfied in rules.items() if not satisfied]
