"""Derive an order's expected fulfillment status and pipeline stage from the reference model."""

from tests.kit.checker.reference_model import OrderModel


def fulfillment_status(model: OrderModel) -> str:
    uncancelled = model.ordered.total() - model.cancelled.total()
    shipped = sum(parcel.quantity for parcel in model.shipped_parcels())
    if uncancelled == 0:
        return "cancelled"
    if shipped == uncancelled:
        return "delivered" if all(parcel.state == "delivered" for parcel in model.shipped_parcels()) else "fulfilled"
    if shipped:
        return "partial"
    return "backordered" if model.backorders else "unfulfilled"


def stage(model: OrderModel) -> str:
    """Return the order's stage. Final states take precedence; otherwise the least advanced work decides."""
    if model.outcome is not None:
        return "cancelled" if model.outcome == "cancelled" else "closed"
    if model.cancelling or model.cancelled.total() == model.ordered.total():
        return "cancelling"
    if model.holds:
        return "held"
    if model.authorized is None:
        return "placed" if model.risk is None else "approved"
    return _fulfillment_stage(model)


def _fulfillment_stage(model: OrderModel) -> str:
    states = {parcel.state for parcel in model.parcels.values()}
    for state, name in (("planned", "planned"), ("labelled", "labelled"), ("picking", "labelled")):
        if state in states:
            return name
    if model.backorders:
        return "backordered"
    shipped = sum(parcel.quantity for parcel in model.shipped_parcels())
    if shipped + model.cancelled.total() < model.ordered.total():
        return "authorized"
    return "handed_over" if "handed_over" in states else "delivered"
