"""Sentences that carry their SKUs, amounts and times as values.

`Text("Goods worth ", amount, " shipped")` is the string `Goods worth EUR 12.50 shipped`, and also keeps the amount.
A page can therefore format each value in its own way, and a program can read it, whatever the words around it are.

`Text(...)`, `+`, `join` and `upper_first` keep the values. An f-string and the methods of `str` return a plain string
without them. So does storing it in an event. Call `str` before returning a text from a public interface.
"""

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from datetime import UTC, date, datetime
from typing import NamedTuple, Self, TypeGuard

from orderwright.domain.public_model import PublicModel
from orderwright.domain.values import Money, format_money

_MAX_PART_LENGTH = 2000


@dataclass(frozen=True, slots=True, kw_only=True)
class TextValue(PublicModel):
    """A SKU, an amount, a time or a day that a sentence mentions. The fields that do not apply have no value.

    Attributes:
        text: The value as the sentence spells it, such as `2 x CUP` or `EUR 12.50`.
        sku: A product's SKU.
        quantity: The number of units of `sku`, if the sentence gives one.
        amount: An amount in minor units of `currency`.
        currency: An ISO 4217 code.
        time: A point in time, in UTC.
        day: A calendar day.
    """

    text: str
    sku: str | None = None
    quantity: int | None = None
    amount: int | None = None
    currency: str | None = None
    time: datetime | None = None
    day: date | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class LineValue(TextValue):
    """Units of an order's line, so that a page can show that line's name. Several lines can have one SKU."""

    line: int
    name: str = ""


class Wording(NamedTuple):
    """Words that differ on the dashboard, such as "charge" for "capture"."""

    text: str
    for_staff: str


Part = str | TextValue | Wording


class Text(str):  # noqa: SLOT000 - a subclass of `str` with an attribute
    """A string that keeps the parts from which it was concatenated."""

    parts: tuple[Part, ...]

    def __new__(cls, *items: Part | Money | date) -> Self:
        parts = tuple(part for item in items for part in parts_of(item))
        text = super().__new__(cls, "".join(part if isinstance(part, str) else part.text for part in parts))
        text.parts = parts
        return text

    def __add__(self, other: str) -> str:
        return Text(self, other)

    def __radd__(self, other: str) -> str:
        return Text(other, self)


def parts_of(item: Part | Money | date) -> tuple[Part, ...]:
    match item:
        case Text():
            return item.parts
        case str():
            return (str(item),) if item else ()
        case Money():
            return (TextValue(text=format_money(item), amount=item.amount, currency=item.currency),)
        case datetime():
            at = item.astimezone(UTC)
            return (TextValue(text=f"{at:%Y-%m-%d %H:%M} UTC", time=at),)
        case date():
            return (TextValue(text=item.isoformat(), day=item),)
        case _:
            return (item,)


def encode_text(value: object) -> str:
    """Return a text as a plain string. This is the `enc_hook` for msgspec, which encodes no subclass of `str`."""
    if not isinstance(value, Text):
        raise TypeError(f"cannot encode a {type(value).__name__}")
    return str(value)


def values_of(*texts: str) -> tuple[TextValue, ...]:
    """Return the values of the texts, in the order in which they appear. A plain string has none."""
    values = [part for text in texts for part in parts_of(text) if isinstance(part, TextValue)]
    return tuple(
        TextValue(text=v.text, sku=v.sku, quantity=v.quantity) if isinstance(v, LineValue) else v for v in values
    )


def render(text: str, spell: Callable[[TextValue | Wording], str]) -> str:
    """Return the text with another spelling of its values."""
    return "".join(part if isinstance(part, str) else spell(part) for part in parts_of(text))


def shorten(text: str) -> str:
    """Omit the middle of each part that is too long for a sentence, as it is when it repeats an oversized input."""
    parts = parts_of(text)
    if not any(map(_is_oversized, parts)):
        return text
    return Text(*(f"{part[:200]} [...] {part[-200:]}" if _is_oversized(part) else part for part in parts))


def product(sku: str, quantity: int | None = None) -> str:
    """Return `CUP` or `2 x CUP` for a decoded SKU."""
    return Text(TextValue(text=sku if quantity is None else f"{quantity} x {sku}", sku=sku, quantity=quantity))


def line_key(sku: str, line: int) -> str:
    """Return the key of a line's own name among names by SKU. No SKU equals it."""
    return f"{sku}\n{line}"


def name_of(names: Mapping[str, str], sku: str, line: int) -> str:
    """Return the name of the line, or else of its SKU, or ""."""
    return names.get(line_key(sku, line)) or names.get(sku, "")


def plural(count: int, noun: str = "unit") -> str:
    """Return `1 unit(s)`, which the dashboard shows as `1 unit`."""
    return Text(f"{count} {noun}", Wording("(s)", "" if count == 1 else "s"))


def are(count: int) -> Wording:
    """Return the verb that follows `plural`."""
    return Wording(" are", " is" if count == 1 else " are")


def join(separator: str, texts: Iterable[str]) -> str:
    items = [item for text in texts for item in (separator, text)]
    return Text(*items[1:])


def upper_first(text: str) -> str:
    """Capitalize the first letter, unless it belongs to a value."""
    match parts_of(text):
        case (str(first), *rest):
            return Text(first[0].upper() + first[1:], *rest)
        case (Wording() as first, *rest):
            return Text(Wording(*(words[:1].upper() + words[1:] for words in first)), *rest)
        case _:
            return text


def _is_oversized(part: Part) -> TypeGuard[str]:
    return isinstance(part, str) and len(part) > _MAX_PART_LENGTH
