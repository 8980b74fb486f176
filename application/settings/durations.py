"""Validators that let a duration setting be written with a unit, such as `30d` or `15m`. A number keeps its meaning."""

from pydantic import BeforeValidator
from pydantic_core import PydanticCustomError

from orderwright.application.time_input import parse_seconds


def _to_seconds(value: object) -> object:
    """Convert text that ends in a letter. Pydantic validates every other value as a number."""
    if not _has_unit(value):
        return value
    try:
        return parse_seconds(str(value))
    except ValueError:
        raise PydanticCustomError("duration", "must be a number, or a duration such as 90s, 15m, 2h or 30d") from None


def _to_days(value: object) -> object:
    seconds = _to_seconds(value)
    if _has_unit(value) and isinstance(seconds, float):
        return seconds / 86_400
    return value


def _has_unit(value: object) -> bool:
    return isinstance(value, str) and value.strip()[-1:].isalpha()


IN_SECONDS = BeforeValidator(_to_seconds)
IN_DAYS = BeforeValidator(_to_days)
