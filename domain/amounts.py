"""Format amounts of money for display."""

from orderwright.domain.currencies import EXPONENTS
from orderwright.domain.values import Money


def format_money(amount: Money) -> str:
    """Format an amount with its currency, such as `EUR 12.50` or `JPY 1250`."""
    digits = EXPONENTS.get(amount.currency, 2)
    whole, fraction = divmod(abs(amount.amount), 10**digits)
    sign = "-" if amount.amount < 0 else ""
    return f"{amount.currency} {sign}{whole}.{fraction:0{digits}}" if digits else f"{amount.currency} {sign}{whole}"
