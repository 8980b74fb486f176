"""Join the API operations that each feature declares.

The HTTP server, the OpenAPI document and the Python client all use this list.
"""

from orderwright.application.api import (
    bundles,
    custom_steps,
    dead_letters,
    events,
    orders,
    returns,
    shipping,
    stock,
    submission,
)

# The OpenAPI document follows this order. Four features appear twice to keep the order that was released.
_TABLE = (
    *submission.OPERATIONS,
    *orders.QUERIES,
    *shipping.QUERIES,
    *returns.QUERIES,
    *stock.QUERIES,
    *events.OPERATIONS,
    *orders.COMMANDS,
    *returns.COMMANDS,
    *shipping.COMMANDS,
    *stock.COMMANDS,
    *dead_letters.OPERATIONS,
    *custom_steps.COMMANDS,
    *bundles.OPERATIONS,
    *stock.COUNT_AND_INCOMING_COMMANDS,
    *stock.INCOMING_QUERIES,
)

OPERATIONS = {operation.name: operation for operation in _TABLE}
