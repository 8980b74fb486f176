"""What the shop and the customer said with an order, as `orders show` lists it: only what was said."""

from collections.abc import Callable, Iterator, Mapping
from typing import Any

_ADDRESS = ("company", "name", "street", "street2", "postal_code", "city", "region", "country")
_PERSON = ("email", "phone", "ship_to", "bill_to", "note", "gift_message", "fields")
_ORDER = ("service", "not_before", "ordered_at", "channel", "language", "tags", "fees", "settled")

Money = Callable[[int], str]


def facts(placed: Mapping[str, Any], money: Money) -> dict[str, Any]:
    """By name; `placed` is the data of the first event, opened."""
    person = placed["person"]
    said = {"person": person} if isinstance(person, str) else {name: person.get(name) for name in _PERSON}
    said |= {name: placed.get(name) for name in _ORDER}
    return {name: _words(value, money) for name, value in said.items() if value}


def _words(value: Any, money: Money) -> Any:  # noqa: ANN401 - whatever JSON holds
    if isinstance(value, Mapping):
        return ", ".join(str(value[name]) for name in _ADDRESS if value.get(name))
    return ", ".join(_each(value, money)) if isinstance(value, list) else value


def _each(values: list[Any], money: Money) -> Iterator[str]:
    """A tag; a field of the shop's own; a fee, or what somebody else collects."""
    for value in values:
        match value:
            case {"amount": amount, **rest}:
                yield f"{rest.get('name') or rest.get('by')} {money(amount)}"
            case [name, text]:
                yield f"{name}: {text}"
            case _:
                yield str(value)
