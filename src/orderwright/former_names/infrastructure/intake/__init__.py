"""Alias of `orderwright.application.submission`."""

from orderwright.application.amounts import parse_decimal_or_minor_units as parse_amount  # noqa: F401
from orderwright.application.submission import *
