"""Format amounts of money for display."""

from decimal import Decimal

from orderwright.domain.currencies import EXPONENTS
from orderwright.domain.values import Money


def format_money(amount: Money) -> str:
    """Format an amount with its currency, such as `EUR 12.50` or `JPY 1250`."""
    digits = EXPONENTS.get(amount.currency, 2)
    whole, fraction = divmod(abs(amount.amount), 10**digits)
    sign = "-" if amount.amount < 0 else ""
    decimals = f".{fraction:0{digits}}" if digits else ""
    return f"{amount.currency} {sign}{whole}{decimals}"


def major_units(minor_units: int, currency: str) -> Decimal:
    """Convert an amount to an exact decimal with the currency's number of digits, such as `12.50`."""
    return Decimal(minor_units).scaleb(-EXPONENTS.get(currency, 2))
