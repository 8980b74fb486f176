"""Join the API operations that each feature declares.

The HTTP server, the OpenAPI document and the Python client all use this list.
"""

from orderwright.application.api import (
    attention,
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
    ("Orders", submission.OPERATIONS),
    ("Orders", orders.QUERIES),
    ("Parcels", shipping.QUERIES),
    ("Returns", returns.QUERIES),
    ("Stock", stock.QUERIES),
    ("Events", events.OPERATIONS),
    ("Orders", orders.COMMANDS),
    ("Returns", returns.COMMANDS),
    ("Parcels", shipping.COMMANDS),
    ("Stock", stock.COMMANDS),
    ("Dead letters", dead_letters.OPERATIONS),
    ("Custom steps", custom_steps.COMMANDS),
    ("Bundles", bundles.OPERATIONS),
    ("Stock", stock.COUNT_AND_INCOMING_COMMANDS),
    ("Stock", stock.INCOMING_QUERIES),
    ("Orders", orders.CONTACT_OPERATIONS),
    ("Orders", attention.QUERIES),
)

OPERATIONS = {operation.name: operation for _, operations in _TABLE for operation in operations}
RESOURCES = {operation.name: resource for resource, operations in _TABLE for operation in operations}
"""The section of the API reference for each operation name."""
