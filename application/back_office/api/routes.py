"""Join the API operations that each feature declares.

The HTTP server, the OpenAPI document and the Python client all use this list.
"""

from orderwright.application.back_office.api import (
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

_BY_RESOURCE = {
    "Orders": (*submission.OPERATIONS, *orders.OPERATIONS, *attention.OPERATIONS),
    "Parcels": shipping.OPERATIONS,
    "Returns": returns.OPERATIONS,
    "Stock": stock.OPERATIONS,
    "Events": events.OPERATIONS,
    "Dead letters": dead_letters.OPERATIONS,
    "Custom steps": custom_steps.OPERATIONS,
    "Bundles": bundles.OPERATIONS,
}

OPERATIONS = {operation.name: operation for operations in _BY_RESOURCE.values() for operation in operations}
RESOURCES = {operation.name: resource for resource, operations in _BY_RESOURCE.items() for operation in operations}
"""The section of the API reference for each operation name."""
