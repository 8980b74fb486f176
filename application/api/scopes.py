"""The permissions that an API token can have."""

from enum import StrEnum


class Scope(StrEnum):
    """A permission. No scope includes another. The values are stored, so they must never change."""

    READ = "read"
    SUBMIT = "submit"
    ORDERS = "orders"
    PAYMENTS = "payments"
    WAREHOUSE = "warehouse"
    DEAD_LETTERS = "dead-letters"
    PERSONAL_DATA = "personal-data"
