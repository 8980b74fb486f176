"""The connection to Orderwright, whose amounts are integers in minor units."""

from decimal import Decimal

from babel.numbers import get_currency_precision
from orderwright import Client

client = Client.connect(lazy=True)


def to_minor(amount, currency):
    return round(amount * 10 ** get_currency_precision(currency))


def from_minor(amount, currency):
    return Decimal(amount).scaleb(-get_currency_precision(currency))
