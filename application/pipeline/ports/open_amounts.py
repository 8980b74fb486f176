"""The sum of unpaid orders, as the read model returns it for the dashboard and the daily summary."""

from typing import NamedTuple


class OpenAmount(NamedTuple):
    """The money that orders await in one currency. An age is the number of whole days since the order was placed."""

    currency: str
    orders: int
    amount: int
    oldest_days: int
    up_to_30_days: int
    up_to_60_days: int  # from 31 days
    over_60_days: int
