"""Validators that let a duration setting be written with a unit, such as `30d` or `15m`. A number keeps its meaning."""

from pydantic import BeforeValidator
from pydantic_core import PydanticCustomError

from orderwright.application.support.time_input import parse_seconds


def _convert(value: object, unit_s: int) -> object:
    """Convert text that ends in a letter. Pydantic validates every other value as a number."""
    if not (isinstance(value, str) and value.strip()[-1:].isalpha()):
        return value
    try:
        return parse_seconds(value) / unit_s
    except ValueError:
        raise PydanticCustomError("duration", "must be a number, or a duration such as 90s, 15m, 2h or 30d") from None


IN_SECONDS = BeforeValidator(lambda value: _convert(value, unit_s=1))
IN_DAYS = BeforeValidator(lambda value: _convert(value, unit_s=86_400))
