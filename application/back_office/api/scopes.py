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


ARGUMENT_SCOPES = {
    "personal_data": Scope.PERSONAL_DATA,
    "resolution": Scope.PAYMENTS,
    "payment": Scope.PAYMENTS,
    "paid_by": Scope.PAYMENTS,
}
"""The arguments that require an extra scope. `resolution` does because it can refund money or ship a replacement."""
