"""Read the orders that are due, and write their parcels and refunds to the shop at most once.

No platform has an idempotency key for a parcel. A read therefore precedes each write, and the intent is stored first.
After a crash or a lost reply, the connector looks for the parcel until the shop can no longer be executing the request.
"""

import time
from collections.abc import Callable, Generator, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from functools import partial

from orderwright.application.connectors.shops.api import WRITE_TIME, OrderSnapshot, ParcelReport
from orderwright.application.connectors.shops.calls import ShopCalls
from orderwright.application.connectors.shops.counter_sales import CounterSales
from orderwright.application.connectors.shops.import_gate import ImportGate
from orderwright.application.connectors.shops.orders import ShopOrders
from orderwright.application.connectors.shops.pass_report import Entry, Outcome, describe_parcel
from orderwright.application.connectors.shops.stock_follower import StockFollower
from orderwright.application.pipeline.engine.service_messages import separate_message
from orderwright.application.pipeline.leases.manager import Lease
from orderwright.application.pipeline.ports.leases import LeaseLost
from orderwright.application.pipeline.ports.shop_store import ShopCursor, ShopOrderRow, ShopStore
from orderwright.application.support.diagnostics.logger import get_logger
from orderwright.domain import errors
from orderwright.domain.carrier_names import common_carrier_name
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.outside_text import split_quote
from orderwright.domain.values import format_money

log = get_logger()

LOOK_INTERVAL = timedelta(seconds=30)  # how often to look in the shop for the parcel of such a request
MAX_READ_AGE_BEFORE_WRITE_S = 2.0
FAILURES_BEFORE_PROBLEM = 3
MAX_RETRY_DELAY_S = 900
_OUTAGES = (
    errors.Unavailable,
    errors.RateLimited,
    errors.Misconfigured,
    errors.IntakeClosed,
    errors.StoreUnavailable,
    LeaseLost,
)
"""These errors end the pass. Any other concerns only the orders of its request."""


class TimeLimit:
    """The time that a pass has until the next poll. The writes of one order may always start, so that none starves."""

    def __init__(self, limit_s: float) -> None:
        self.has_written = False
        self._deadline = time.monotonic() + limit_s

    def has_expired(self) -> bool:
        return time.monotonic() >= self._deadline

    def allows_write(self) -> bool:
        return not (self.has_written and self.has_expired())


@dataclass(frozen=True, slots=True, kw_only=True)
class OrderQueue:
    """Processes the due orders of the shop `name`."""

    name: str
    calls: ShopCalls
    orders: ShopOrders
    counter: CounterSales
    store: ShopStore
    now: Callable[[], datetime]
    tracking_url: Callable[[str, str, str], str]
    dry_run: bool
    follower: StockFollower | None = None
    gate: ImportGate | None = None

    def process(
        self, rows: Sequence[ShopOrderRow], cursor: ShopCursor, lease: Lease, *, limit: TimeLimit, may_write: bool
    ) -> Iterator[Entry]:
        """Read the rows together, except that an order which has failed is read alone and cannot fail others again.

        An order whose writes `may_write` or the `limit` forbids stays due, behind the other due orders.
        """
        imported = [row for row in rows if row.order_id and not row.failures]
        new = [row for row in rows if not row.order_id and not row.failures]
        failed = [[row] for row in rows if row.failures]
        for group in filter(None, [imported, new, *failed]):
            if group in failed[1:] and limit.has_expired():
                return
            read_at = time.monotonic()
            rows_before_read = {row.shop_order_id: row for row in group}
            outcomes = self.read(group, cursor)
            self._save(lease, *(outcome for outcome in outcomes if not outcome.has_write()))
            for outcome in outcomes:
                yield from outcome.entries()
                if not outcome.has_write():
                    continue
                before = rows_before_read[outcome.row.shop_order_id]
                unfinished = replace(outcome.row, failures=before.failures, problem=before.problem)
                if may_write and limit.allows_write():
                    limit.has_written = True
                    is_fresh = time.monotonic() - read_at < MAX_READ_AGE_BEFORE_WRITE_S
                    to_write = outcome if is_fresh else replace(outcome, order=None)  # `_write` then reads it again
                    yield from self._write(to_write, unfinished, lease)
                else:
                    self.store.save(self.name, [(unfinished, timedelta(0))], lease.guard)

    def read(self, rows: Sequence[ShopOrderRow], cursor: ShopCursor) -> list[Outcome]:
        """Read and apply the orders, and return an outcome for each."""
        outcomes = list[Outcome]()
        try:
            orders = self._fetch([row.shop_order_id for row in rows]) if rows else {}
            outcomes += self.gate.delay(rows, orders) if self.gate else []
            delayed = {outcome.row.shop_order_id for outcome in outcomes}
            ready = {row.shop_order_id: row for row in rows if row.shop_order_id not in delayed}
            for outcome in self.orders.apply(list(ready.values()), orders, cursor):
                key = outcome.row.shop_order_id
                outcomes.append(self.counter.book(ready[key], outcome, orders.get(key)))
        except _OUTAGES:
            raise
        except Exception as error:  # noqa: BLE001 - a defect that one order triggers must not block the others
            done = {outcome.row.shop_order_id for outcome in outcomes}
            unfinished = [row for row in rows if row.shop_order_id not in done]
            outcomes += [self._failed(row, error, is_alone=len(rows) == 1) for row in unfinished]
        return outcomes

    def _fetch(self, ids: Sequence[str]) -> Mapping[str, OrderSnapshot]:
        """Read the orders. If an ID names only a part of an order, queue that order under its own ID instead."""
        orders = {}
        skus = self.follower.line_skus() if self.follower else None
        for key, order in self.calls.call(partial(self.calls.api.read, ids, skus)).items():
            if order.id == key:
                orders[key] = order
            elif not self.dry_run:
                self.store.wake(self.name, order.id)
        if self.follower:
            self.follower.record(orders.values())
        return orders

    def _reread(
        self,
        row: ShopOrderRow,
        *,
        written: int = 0,
        incident: str = "",
        may_refund: bool = False,
        has_refund_failed: bool = False,
    ) -> Outcome:
        order = self._fetch([row.shop_order_id]).get(row.shop_order_id)
        outcome = self.orders.update(
            row, order, written=written, incident=incident, may_refund=may_refund, has_refund_failed=has_refund_failed
        )
        return self.counter.book(row, outcome, order)

    def _write(self, outcome: Outcome, row_if_interrupted: ShopOrderRow, lease: Lease) -> Iterator[Entry]:
        """Report the order's parcels one by one, send its refund, and then complete it.

        A row's `writing` is the intent: the number of the parcel that is being reported. `_reread` clears it in
        `outcome.row` once the shop shows the parcel or `WRITE_TIME` has passed.

        Only a finished run stores `outcome.row`, which also clears earlier failures. A wait, outage or error stores
        `row_if_interrupted`, which keeps those failures and the latest intent. The next read decides whether to clear it.
        """
        try:
            if not outcome.order:
                outcome = self._reread(row_if_interrupted)
            while outcome.order and outcome.report:
                parcel = outcome.report
                if outcome.row.writing:  # an earlier report is neither found nor certain to have failed
                    self.store.save(self.name, [(row_if_interrupted, LOOK_INTERVAL)], lease.guard)
                    return
                until = self.now() + WRITE_TIME
                row_if_interrupted = replace(row_if_interrupted, writing=parcel.number, writing_until=until)
                self.store.save(self.name, [(row_if_interrupted, LOOK_INTERVAL)], lease.guard)
                try:
                    incident = self._send(partial(self._report, outcome.order, parcel), lease)
                except (errors.Transient, errors.Poison) as error:
                    if not isinstance(error, errors.OutcomeUnknown):  # the shop has executed nothing
                        row_if_interrupted = replace(row_if_interrupted, writing=0, writing_until=None)
                    raise
                yield Entry(outcome.label, "report", describe_parcel(parcel))
                outcome = self._reread(row_if_interrupted, written=parcel.number, incident=incident)
            outcome = yield from self._refund(outcome, lease)
            outcome = yield from self._complete(outcome, lease)
        except _OUTAGES:
            self.store.save(self.name, [(row_if_interrupted, timedelta(0))], lease.guard)
            raise
        except Exception as error:  # noqa: BLE001 - a defect that one order triggers must not block the others
            outcome = self._failed(row_if_interrupted, error, is_alone=True)
        self._save(lease, outcome)
        if outcome.action == "problem":
            yield from outcome.entries()

    def _report(self, order: OrderSnapshot, parcel: ParcelReport) -> None:
        link = ""
        if parcel.tracking:
            link = parcel.tracking_url or self.tracking_url(parcel.carrier, parcel.tracking, "")
        notify = parcel.shop_sends_emails and not parcel.is_pickup  # the customer already has the goods
        shown = replace(parcel, carrier=common_carrier_name(parcel.carrier), tracking_url=link)
        self.calls.api.report(order, shown, notify=notify)

    def _refund(self, outcome: Outcome, lease: Lease) -> Generator[Entry, None, Outcome]:
        """Read the order again, which stores the intent. Only the read after the request tells whether it was paid."""
        if not outcome.refund_due:
            return outcome
        outcome = self._reread(outcome.row, may_refund=True)
        request = outcome.refund
        if not (outcome.order and outcome.refund_due and request):
            return outcome
        amount = format_money(outcome.refund_due)
        cause = "it does not list the refund as paid"
        has_failed = False
        try:
            self._send(partial(self.calls.api.refund, outcome.order, request), lease)
        except (errors.Transient, errors.Poison) as error:
            cause, _ = split_quote(str(error))
            has_failed = not isinstance(error, errors.OutcomeUnknown)
        outcome = self._reread(outcome.row, has_refund_failed=has_failed)
        if outcome.order and request.number in outcome.order.paid_requests:
            yield Entry(outcome.label, "refund", amount)
        else:
            detail = f"has not confirmed the refund of {amount}: {cause}"
            self.orders.comment(outcome.label, f"The shop {self.name} {detail}")
            yield Entry(outcome.label, "problem", f"the shop {detail}")
        return outcome

    def _complete(self, outcome: Outcome, lease: Lease) -> Generator[Entry, None, Outcome]:
        if not (outcome.order and outcome.complete):
            return outcome
        incident = self._send(partial(self.calls.api.complete, outcome.order), lease)
        outcome = self._reread(outcome.row, incident=incident)
        if outcome.order and outcome.order.status == "completed":
            yield Entry(outcome.label, "complete", "marked as completed")
        return outcome

    def _send(self, write: Callable[[], None], lease: Lease) -> str:
        """Make a write. If it took effect with a result that an operator must check, return the description."""
        lease.check()
        try:
            self.calls.call(write)
        except errors.Incident as incident:
            return str(incident)
        return ""

    def _failed(self, row: ShopOrderRow, error: Exception, *, is_alone: bool) -> Outcome:
        """Schedule a retry: at once if other orders shared the request, and otherwise with a growing delay."""
        if isinstance(error, errors.OrderwrightError):
            reason, shop_text = split_quote(str(error))  # the shop's own words may contain personal data
        else:
            reason = type(error).__name__
            shop_text = ""
            loggable, _ = separate_message(error)
            log.error("cannot synchronize an order", shop=self.name, shop_order_id=row.shop_order_id, exc_info=loggable)
        label = decode_id(row.order_id) or row.shop_order_id
        if shop_text and row.order_id and reason not in row.problem:  # not again for each retry
            self.orders.comment(label, f"The shop {self.name} replied: {shop_text}")
        failures = row.failures + 1
        is_lasting = failures >= FAILURES_BEFORE_PROBLEM or (is_alone and not isinstance(error, errors.Transient))
        problem = f"Order {label} of the shop {self.name} is not synchronized: {reason}"
        return Outcome(
            row=replace(row, failures=failures, problem=problem if is_lasting else row.problem),
            delay=timedelta(seconds=min(5 * 2 ** min(failures, 10), MAX_RETRY_DELAY_S) if is_alone else 0),
            label=label,
            action="problem" if is_alone else None,
            detail=f"{problem}; it will be tried again",
        )

    def _save(self, lease: Lease, *outcomes: Outcome) -> None:
        if outcomes:
            self.store.save(self.name, [(outcome.row, outcome.delay) for outcome in outcomes], lease.guard)
