"""Mask payment card numbers in responses from external services, to keep them out of events and error messages.

Responses also contain IDs, such as UUIDs, whose digits can resemble a card number. This module leaves those IDs intact.
"""

import re

from pydantic_core import PydanticCustomError

from orderwright.application.pipeline.submission.card_detection import contains_card_number as holds_card_number

CARD_NUMBER = "card_number"

_ALPHANUMERIC = r"[^\W_]"
_STANDALONE_NUMBER = re.compile(
    rf"(?<!{_ALPHANUMERIC})(?:\d{{13,19}}|\d{{2,6}}(?:[\W_]{{1,3}}\d{{2,6}})+)(?!{_ALPHANUMERIC})"
)


def contains_card_number(text: str) -> bool:
    """Return whether the text contains a number with the length, issuer prefix and check digit of a card.

    Digits inside an alphanumeric word do not count. Neither do digits that are split into long groups, as in a UUID.
    """
    return any(holds_card_number(match.group()) for match in _STANDALONE_NUMBER.finditer(text))


def mask_card_numbers(text: str) -> str:
    """Replace the digits of card numbers with asterisks. An adjacent number may be masked too, which is harmless."""
    return _STANDALONE_NUMBER.sub(_mask, text)


def reject_card_number(text: str) -> str:
    """Validate a field that cannot be masked, such as a reference: reject card numbers without echoing the value."""
    if contains_card_number(text):
        raise PydanticCustomError(CARD_NUMBER, "contains a card number")
    return text


def _mask(match: re.Match[str]) -> str:
    number = match.group()
    return re.sub(r"\d", "*", number) if holds_card_number(number) else number
