"""Read typed values from Shopify or WooCommerce JSON, in which any value may be null and numbers may be strings."""

from collections.abc import Mapping
from decimal import Decimal

from orderwright.application.amounts import parse_spreadsheet_amount
from orderwright.application.imports.value_parsers import parse_boolean, parse_quantity
from orderwright.domain.errors import CommandRefused


class JsonObject:
    """A JSON object whose missing values are empty. A value of the wrong type raises `CommandRefused` with its path."""

    def __init__(self, value: object, path: str = "") -> None:
        if value and not isinstance(value, Mapping):
            raise CommandRefused("must be a JSON object", field=path.rstrip(".") or "order")
        self.values: Mapping[str, object] = value if isinstance(value, Mapping) else {}
        self._path = path

    def has(self, key: str) -> bool:
        return self.values.get(key) not in (None, "")

    def require(self, *keys: str) -> None:
        for key in keys:
            if not self.has(key):
                raise CommandRefused("is missing; export the order with all its fields", field=self._path + key)

    def text(self, *keys: str) -> str:
        """Return the first of these values that is not empty."""
        for key in filter(self.has, keys):
            value = self.values[key]
            if not isinstance(value, str | int | float | Decimal):
                raise CommandRefused("must be a string or a number", field=self._path + key)
            if value is not False:  # PHP's empty value
                return str(value).removesuffix(".0") if isinstance(value, float) else str(value).strip()
        return ""

    def flag(self, key: str, *, default: bool = False) -> bool:
        return parse_boolean(self.text(key) or "false", self._path + key) if self.has(key) else default

    def amount(self, key: str, currency: str) -> int:
        value = self.values.get(key)
        is_number = isinstance(value, float | Decimal) and abs(float(value)) < 10**15  # its text may have an exponent
        text = f"{value:.10f}" if is_number else self.text(key)
        return parse_spreadsheet_amount(text, currency, self._path + key, ".")

    def quantity(self, key: str) -> int:
        return parse_quantity(self.text(key), self._path + key, ".")

    def child(self, key: str) -> "JsonObject":
        return JsonObject(self.values.get(key), f"{self._path}{key}.")

    def array(self, key: str) -> list[object]:
        items = self.values.get(key) or []
        if isinstance(items, Mapping):  # PHP encodes an array with gaps as an object
            return list(items.values())
        if not isinstance(items, list):
            raise CommandRefused("must be an array", field=self._path + key)
        return items

    def children(self, key: str) -> list["JsonObject"]:
        return [JsonObject(item, f"{self._path}{key}[{index}].") for index, item in enumerate(self.array(key))]
