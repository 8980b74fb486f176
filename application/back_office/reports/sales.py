"""The sales report: a row for each shipment and refund, with its tax, country and means of payment."""

from collections.abc import Iterator
from datetime import date
from decimal import Decimal
from functools import partial
from itertools import chain
from typing import NamedTuple

from orderwright.application.back_office.reports.period import Period
from orderwright.application.back_office.reports.sales_journal import SALES_EVENTS, Entry, entries
from orderwright.application.pipeline.order_views import readable
from orderwright.application.pipeline.ports.store import RecordedEvent
from orderwright.application.pipeline.queries.point_in_time import HistoryStore, read_history
from orderwright.application.support.concurrency.batches import batches
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.process import OrderView
from orderwright.domain.process.accounts.payer import means_of_payment
from orderwright.domain.streams import require_order_id
from orderwright.domain.values import NO_ADDRESS, major_units

ORDERS_PER_READ = 100


class SalesRow(NamedTuple):
    """A change of an order's sales, in major units: `goods + shipping + fees - discount + tax + other = total`.

    `tax_unknown_for` is the part of `total` for which the shop stated no tax. `paid_elsewhere` is the part of a sale
    that the gateway does not collect. `refunded`, `repaid` and `charged_back` are the money that went back.
    """

    date: date
    order_id: str
    type: str
    parcel: int | None
    country: str
    currency: str
    goods: Decimal
    shipping: Decimal
    fees: Decimal
    discount: Decimal
    tax: Decimal | None
    other: Decimal
    total: Decimal
    tax_unknown_for: Decimal
    payment_method: str
    paid_elsewhere: Decimal
    refunded: Decimal
    repaid: Decimal
    charged_back: Decimal
    warehouse: str
    shop_order_id: str
    original_order_id: str
    recorded_at: str
    position: int


def sales_rows(store: HistoryStore, period: Period) -> Iterator[SalesRow]:
    """Yield the period's rows, oldest first. Only the rows of one page of events are in memory."""

    def rows_of(positions: set[int], order_id: str, history: list[RecordedEvent]) -> list[SalesRow]:
        found = entries(order_id, history)
        return [
            _row(entry, recorded, view, period) for recorded, view, entry in found if recorded.position in positions
        ]

    for page in read_history(store, SALES_EVENTS, since=period.start, until=period.end):
        build = partial(rows_of, {recorded.position for recorded in page})
        order_ids = {require_order_id(recorded.stream) for recorded in page}
        by_order = (
            own for batch in batches(order_ids, ORDERS_PER_READ) for own in readable(store, batch, build).values()
        )
        yield from sorted(chain.from_iterable(by_order), key=lambda row: row.position)


def _row(entry: Entry, recorded: RecordedEvent, view: OrderView, period: Period) -> SalesRow:
    placed = view.placed
    amounts = entry.amounts
    decimal = partial(major_units, currency=placed.total.currency)
    has_no_stated_tax = not amounts.tax and amounts.tax_unknown == amounts.total
    return SalesRow(
        date=period.day_of(recorded),
        order_id=decode_id(view.order_id),
        type=entry.type,
        parcel=entry.parcel or None,
        country="" if placed.country == NO_ADDRESS.country else placed.country,
        currency=placed.total.currency,
        goods=decimal(amounts.goods),
        shipping=decimal(amounts.shipping),
        fees=decimal(amounts.fees),
        discount=decimal(amounts.discount),
        tax=None if has_no_stated_tax else decimal(amounts.tax),
        other=decimal(amounts.other),
        total=decimal(amounts.total),
        tax_unknown_for=decimal(amounts.tax_unknown),
        payment_method=_payment_method(entry, view),
        paid_elsewhere=decimal(entry.paid_elsewhere),
        refunded=decimal(entry.refunded),
        repaid=decimal(entry.repaid),
        charged_back=decimal(entry.charged_back),
        warehouse=view.fulfillments[entry.parcel].warehouse() if entry.parcel else "",
        shop_order_id=placed.shop_order_id,
        original_order_id=decode_id(view.paid_order_id()) if view.returns.link else "",
        recorded_at=period.format_time(recorded.recorded_at),
        position=recorded.position,
    )


def _payment_method(entry: Entry, view: OrderView) -> str:
    """Return the means by which the entry is paid or paid back, such as `Gift card + gateway`."""
    names = []
    if entry.paid_elsewhere or entry.repaid:
        read = view.process.shop.last_read
        has_method = bool(read and read.payment_method)  # other orders keep their released names
        payers = [means_of_payment(view, part) if has_method else part.by for part in view.placed.settled]
        names += payers or ["elsewhere"]
    is_sale_at_gateway = entry.parcel and entry.amounts.total > entry.paid_elsewhere
    if is_sale_at_gateway or entry.refunded or entry.charged_back:
        names.append("gateway")
    return " + ".join(dict.fromkeys(names))
