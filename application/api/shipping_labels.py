"""API operations that download shipping labels. A label shows the customer's address, so each download is logged."""

from orderwright.application.api.context import Context
from orderwright.application.api.models import Document
from orderwright.application.api.operation import Id, Number
from orderwright.application.api.orders import get_parcel
from orderwright.application.api.returns import get_return


def get_parcel_label(context: Context, *, order_id: Id, number: Number) -> Document:
    """Download a parcel's shipping label in the carrier's format, such as PDF, PNG or ZPL."""
    order_id = get_parcel(context, order_id=order_id, number=number).order_id
    label = context.backend.labels().of_parcel(order_id, number)
    context.backend.log_data_access(context.actor, [f"label of parcel {number} of order {order_id}"])
    return Document(label.content, label.media_type)


def get_return_label(context: Context, *, order_id: Id, number: Number) -> Document:
    """Download the prepaid label of a return."""
    order_id = get_return(context, order_id=order_id, number=number).order_id
    label = context.backend.labels().of_return(order_id, number)
    context.backend.log_data_access(context.actor, [f"label of return {number} of order {order_id}"])
    return Document(label.content, label.media_type)
