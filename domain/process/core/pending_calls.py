"""Find an order's pending (`open`) calls to external services, which have started but have no recorded result."""

from orderwright.domain.process.core.jobs import JobKey, Step
from orderwright.domain.process.core.order_view import OrderView
from orderwright.domain.streams import fulfillment_number


def awaited(view: OrderView) -> tuple[str, ...]:
    """Return the idempotency keys of the payment's and the parcels' pending calls, for which a cancellation waits."""
    payment = (view.payment.open.key,) if view.payment.open else ()
    return payment + tuple(parcel.open_key for _, parcel in sorted(view.fulfillments.items()) if parcel.open)


def is_open(view: OrderView, key: JobKey) -> bool:
    """Return whether this job has started an external call whose result is not recorded."""
    if key.step is Step.RETURN_LABEL:
        item = view.returns.by_number.get(key.part)
        return item is not None and item.label.open is not None and key.ordinal == item.label.calls
    if key.step is Step.SURCHARGE:
        surcharge = view.payment.surcharges.get(key.part)
        return surcharge is not None and surcharge.open is not None and key.ordinal == surcharge.calls
    if operation := view.payment.open:
        part = fulfillment_number(operation.fulfillment_id)
        if key == JobKey(view.order_id, Step(operation.operation), part, operation.ordinal):
            return True
    parcel = view.fulfillments.get(key.part)
    if parcel is None or parcel.open is None:
        return False
    return (key.step, key.ordinal) == (Step(parcel.open), parcel.open_ordinal())
