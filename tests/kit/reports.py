"""Read chosen columns of the sales and movements reports."""

from datetime import UTC, date
from decimal import Decimal

from orderwright.application.back_office.reports.movements import movement_rows
from orderwright.application.back_office.reports.period import Period
from orderwright.application.back_office.reports.sales import sales_rows

ALL_DAYS = Period(date(2000, 1, 1), date(2100, 1, 1), UTC)


def sales(store, columns):
    return _select(sales_rows(store, ALL_DAYS), columns)


def movements(store, columns):
    return _select(movement_rows(store, ALL_DAYS), columns)


def _select(report, columns):
    """Return the space-separated columns of every row, with amounts in cents."""
    rows = [[getattr(row, name) for name in columns.split()] for row in report]
    return [tuple(int(value * 100) if isinstance(value, Decimal) else value for value in row) for row in rows]
