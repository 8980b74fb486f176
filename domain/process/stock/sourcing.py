"""Determine which units of an order need stock, and which warehouses may supply them.

A warehouse is "tracked" if Orderwright counts its stock. An untracked one, such as a dropshipper, supplies any quantity
of its configured SKUs, and has no backorder queues.
"""

from collections.abc import Sequence

from orderwright.domain import fulfillment as fulfillments
from orderwright.domain import order as orders
from orderwright.domain.order import Order
from orderwright.domain.process.core import warehouse_selection
from orderwright.domain.process.core.context import Context
from orderwright.domain.process.core.order_view import OrderView
from orderwright.domain.process.core.warehouse_selection import Warehouse
from orderwright.domain.values import NO_ADDRESS, Units


def split_physical_and_digital(order: Order) -> tuple[tuple[Units, ...], tuple[Units, ...]]:
    """Split the units to plan into physical and digital units."""
    units = order.to_plan()
    digital_lines = {line.number for line in order.placed.lines if line.digital} if order.placed else ()
    if not digital_lines:
        return units, ()
    physical = tuple([item for item in units if item.line not in digital_lines])
    digital = tuple([item for item in units if item.line in digital_lines])
    return physical, digital


def candidate_warehouses(view: OrderView, demand: Sequence[Units], context: Context) -> list[Warehouse]:
    """Return the warehouses that may ship the order, most preferred first.

    A pickup that the shop's staff prepare has one store: the named one, or else the first that is not external. The
    shop's warehouse rule is called only if there is `demand`.
    """
    placed = view.placed
    policy = context.policy
    pickup = pickup_sender(placed, context)
    if pickup == "customer":
        stores = [warehouse for warehouse in context.warehouses if not policy.setup_of(warehouse.id).is_external()]
        return [store for store in stores if store.id == placed.pickup_at] if placed.pickup_at else stores[:1]
    warehouses = warehouse_selection.rank_warehouses(context.warehouses, placed.country)
    if pickup:  # the default warehouse service prepares it
        warehouses = [warehouse for warehouse in warehouses if not policy.setup_of(warehouse.id).own_service]
    return policy.warehouse_rule(view.order, warehouses) if demand and policy.warehouse_rule else warehouses


def next_warehouse(view: OrderView, failed: str, context: Context) -> str:
    """Return the warehouse at which the units wait that the warehouse `failed` cannot ship, or "" if there is none."""
    for warehouse in tracked_warehouses(candidate_warehouses(view, (), context), context):
        if warehouse != failed and not is_excluded(view, warehouse):
            return warehouse
    return ""


def tracked_warehouses(warehouses: Sequence[Warehouse], context: Context) -> list[str]:
    """Return the IDs of those warehouses whose stock Orderwright counts."""
    return [warehouse.id for warehouse in warehouses if not context.policy.setup_of(warehouse.id).untracked]


def is_excluded(view: OrderView, warehouse: str, sku: str = "") -> bool:
    """Return whether the warehouse has refused a parcel of the order, or has reported that it lacks the SKU."""
    return (warehouse, "") in view.order.excluded or (warehouse, sku) in view.order.excluded


def pickup_sender(placed: orders.OrderPlaced, context: Context) -> fulfillments.Sender | None:
    """Return who prepares a store pickup: staff (`customer`) or the default warehouse service (`service_pickup`)."""
    if placed.service is not orders.Service.PICK_UP:
        return None
    setups = [context.policy.setup_of(warehouse.id) for warehouse in context.warehouses]
    has_service = context.policy.sender == "service" and any(not setup.own_service for setup in setups)
    has_address_but_no_store = placed.country != NO_ADDRESS.country and not placed.pickup_at
    return "service_pickup" if has_service and has_address_but_no_store else "customer"
