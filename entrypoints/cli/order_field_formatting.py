"""Format an order's contact details and optional fields for `orders show`."""

from collections.abc import Callable, Iterator, Mapping
from typing import Any

from orderwright.domain.values import NO_ADDRESS

_ADDRESS_FIELDS = ("company", "name", "street", "street2", "postal_code", "city", "region", "country")
_PERSONAL_FIELDS = ("email", "phone", "ship_to", "bill_to", "note", "gift_message", "fields")
_ORDER_FIELDS = ("service", "not_before", "ordered_at", "channel", "language", "tags", "fees", "settled")

MoneyFormatter = Callable[[int], str]


def format_details(placed: Mapping[str, Any], format_amount: MoneyFormatter) -> dict[str, Any]:
    """Return the non-empty fields by name. `placed` is the decrypted data of the `OrderPlaced` event."""
    person = placed["person"]
    fields = {"person": person} if isinstance(person, str) else {name: person.get(name) for name in _PERSONAL_FIELDS}
    fields |= {name: placed.get(name) for name in _ORDER_FIELDS}
    return {name: _format_value(value, format_amount) for name, value in fields.items() if value}


def _format_value(value: Any, format_amount: MoneyFormatter) -> Any:  # noqa: ANN401 - whatever JSON holds
    if isinstance(value, Mapping):
        if value.get("country") == NO_ADDRESS.country:
            return "no address"
        return ", ".join(str(value[name]) for name in _ADDRESS_FIELDS if value.get(name))
    return ", ".join(_format_items(value, format_amount)) if isinstance(value, list) else value


def _format_items(values: list[Any], format_amount: MoneyFormatter) -> Iterator[str]:
    """Format list items: fees, external payments, custom fields or tags."""
    for value in values:
        match value:
            case {"amount": amount, **rest}:
                yield f"{rest.get('name') or rest.get('by')} {format_amount(amount)}"
            case [name, text]:
                yield f"{name}: {text}"
            case _:
                yield str(value)
