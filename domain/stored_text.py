"""Restore the values of a sentence that was stored as a plain string, such as that of `ShopConflictDetected`.

Stored events cannot change, so this module recognizes the notation of a value: `EUR 12.50`, `2026-12-26 23:53 UTC`,
and `2 x` before a known SKU. It does not depend on the words around a value. Use `Text` for every other sentence.
"""

import re
from collections.abc import Iterable
from contextlib import suppress
from datetime import UTC, datetime

from orderwright.domain.currencies import EXPONENTS
from orderwright.domain.text import Text, Wording, plural, product
from orderwright.domain.values import Money

_QUANTITY = r"\b(?P<quantity>[0-9]{1,18}) x "
_END_OF_SKU = r"(?=[,.;:)]?(?: |$))"
_LONGEST_SKU = 64
_OTHER_VALUES = (
    r"(?<![\w-])(?P<currency>[A-Z]{3}) (?P<whole>-?[0-9]{1,18})(?:\.(?P<fraction>[0-9]+))?(?![.,-]?\w)"
    r"|\b(?P<time>[0-9]{4}-[0-9]{2}-[0-9]{2} [0-9]{2}:[0-9]{2}) UTC\b"
    r"|\b(?P<count>[0-9]{1,18}) unit\(s\)"
)


def stored_text(sentence: str, skus: Iterable[str] = ()) -> str:
    """Return an equal string that carries its values. `skus` are the decoded SKUs that it may mention."""
    mentioned = sorted((sku for sku in skus if sku in sentence), key=len, reverse=True)
    known = "|".join(map(re.escape, mentioned))
    parts = []
    position = 0
    for match in re.finditer(f"{_QUANTITY}(?:(?P<sku>{known}){_END_OF_SKU})?|{_OTHER_VALUES}", sentence):
        value = _value(match)
        if value == match[0]:  # Orderwright does not write `EUR 007.00`
            parts += [sentence[position : match.start()], value]
            position = match.end()
    return Text(*parts, sentence[position:])


def possible_skus(sentence: str) -> set[str]:
    """Return what to look up in the product catalog if there is no order. A SKU can contain spaces."""
    skus = set()
    for quantity in re.finditer(_QUANTITY, sentence):
        rest = sentence[quantity.end() :]
        skus |= {rest[: end.start()] for end in re.finditer(_END_OF_SKU, rest) if 0 < end.start() <= _LONGEST_SKU}
    return skus


def _value(match: re.Match[str]) -> str:
    if match["sku"]:
        return product(match["sku"], int(match["quantity"]))
    if match["quantity"]:
        return Text(match["quantity"], Wording(" x ", " \N{MULTIPLICATION SIGN} "))
    if match["count"]:
        return plural(int(match["count"]))
    if match["currency"] in EXPONENTS:
        return Text(Money(amount=int(match["whole"] + (match["fraction"] or "")), currency=match["currency"]))
    if match["time"]:
        with suppress(ValueError):  # not a day of the calendar
            return Text(datetime.fromisoformat(match["time"]).replace(tzinfo=UTC))
    return match[0]
