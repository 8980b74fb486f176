"""Test builders for an `OrderView` at each stage of processing."""

from datetime import timedelta

from orderwright.domain import fulfillment as fulfillments
from orderwright.domain import order as orders
from orderwright.domain import payment as payments
from orderwright.domain import process as processes
from orderwright.domain.process import OrderView, Policy, react
from orderwright.domain.process.core.jobs import DesiredJob, Step
from orderwright.domain.values import Money
from tests.kit.orders import NOON, an_order, eur

POLICY = Policy()
NEXT_WEEK = NOON + timedelta(days=7)
APPROVED = orders.RiskAssessed(decision="approve", score=1, reasons=(), at=NOON)


def view_after(*events: processes.OrderStreamEvent, view: OrderView | None = None) -> OrderView:
    """Apply order, payment and process events to `view`, or to an empty view."""
    current = view or OrderView(order_id="o1")
    for event in events:
        if isinstance(event, orders.OrderEvent):
            stream = processes.order_stream("o1")
        elif isinstance(event, payments.PaymentEvent):
            stream = processes.payment_stream("o1")
        else:
            stream = processes.process_stream("o1")
        current = processes.extend(current, stream, [event])
    return current


def parcel(view: OrderView, number: int, *events: fulfillments.FulfillmentEvent) -> OrderView:
    """Apply events to one fulfillment."""
    return processes.extend(view, processes.fulfillment_stream("o1", number), events)


def authorized(amount: Money | None = None, placed: orders.OrderPlaced | None = None) -> OrderView:
    """Return an approved order with an authorized payment."""
    placed = placed or an_order()
    money = amount or placed.total
    started = payments.AuthorizationStarted(key="o1:auth:1", ordinal=1, amount=money, at=NOON)
    done = payments.Authorized(key="o1:auth:1", reference="r1", amount=money, expires_at=NEXT_WEEK, at=NOON)
    return view_after(placed, APPROVED, started, done)


def planned(
    view: OrderView, *assignments: orders.Assignment, backorders: tuple[orders.Backorder, ...] = ()
) -> OrderView:
    """Apply a fulfillment plan and create its parcels."""
    view = view_after(orders.FulfillmentPlanned(assignments=assignments, backorders=backorders, at=NOON), view=view)
    for assignment in assignments:
        created = fulfillments.FulfillmentCreated(
            fulfillment_id=assignment.fulfillment_id,
            order_id="o1",
            warehouse=assignment.warehouse,
            units=assignment.units,
            at=NOON,
        )
        view = parcel(view, int(assignment.fulfillment_id.rpartition("+")[2]), created)
    return view


def labelled(view: OrderView, number: int = 1) -> OrderView:
    """Buy a label for the parcel."""
    key = f"o1+{number}:label:1"
    return parcel(
        view,
        number,
        fulfillments.LabelStarted(key=key, ordinal=1, at=NOON),
        fulfillments.LabelPurchased(key=key, tracking=f"T{number}", carrier="swift", cost=eur(490), at=NOON),
    )


def handed_over(view: OrderView, number: int = 1) -> OrderView:
    """Buy a label and hand the parcel over to the carrier."""
    key = f"o1+{number}:scan:1"
    return parcel(
        labelled(view, number),
        number,
        fulfillments.HandOverStarted(key=key, ordinal=1, at=NOON),
        fulfillments.HandedOver(key=key, scan_id="s1", at=NOON),
    )


def captured(view: OrderView, amount: int, number: int = 1) -> OrderView:
    """Capture the payment for the parcel."""
    key, parcel_id = f"o1+{number}:capture:1", f"o1+{number}"
    return view_after(
        payments.CaptureStarted(key=key, ordinal=1, fulfillment_id=parcel_id, amount=eur(amount), at=NOON),
        payments.Captured(key=key, fulfillment_id=parcel_id, reference="c1", amount=eur(amount), at=NOON),
        view=view,
    )


def scheduled(view: OrderView) -> set[tuple[Step, int, int]]:
    """Return the scheduled runs as (step, part, ordinal)."""
    return {(desired.key.step, desired.key.part, desired.key.ordinal) for desired in desired_jobs(view)}


def desired_jobs(view: OrderView) -> frozenset[DesiredJob]:
    return react(view, POLICY)
