"""One pass of the connection to a shop: list its changes, process the orders that are due, and update stock.

The listing only queues IDs, so the cursor can advance before the orders are read. The cursor, the queue and the events
are in one database, so a restore takes them back together. The caller holds the shop's lease.

Reading comes before writing. A pass first reads the orders that the shop has changed, and only then reports parcels and
refunds, which take many requests each. It stops reporting when the next poll is due, and the rest stays in the queue.
"""

from collections.abc import Callable, Generator, Iterator
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from itertools import chain
from math import inf

from orderwright.application.connectors.shops.api import ChangePage
from orderwright.application.connectors.shops.calls import ShopCalls
from orderwright.application.connectors.shops.order_queue import OrderQueue, TimeLimit
from orderwright.application.connectors.shops.pass_report import Entry
from orderwright.application.connectors.shops.stock import Products, StockPublisher
from orderwright.application.connectors.shops.stock_follower import StockFollower
from orderwright.application.pipeline.damaged_orders import DamagedOrder
from orderwright.application.pipeline.feed.reader import read_pages, type_names
from orderwright.application.pipeline.leases.manager import Lease
from orderwright.application.pipeline.ports.event_feed import EventFeed, EventFilter
from orderwright.application.pipeline.ports.shop_store import ShopCursor, ShopOrderRow, ShopStore
from orderwright.application.support.concurrency.batches import batches
from orderwright.domain.errors import BreakerOpen, CommandRefused, OrderwrightError, StoreUnavailable
from orderwright.domain.streams import require_order_id

BATCH = 50
MAX_COMPARISONS = 3  # of the stock in one pass: a sale can spoil the first, and the last confirms the second
OVERLAP = timedelta(minutes=5)
"""How far a listing looks back, because a change can appear in the shop's list later than its time says."""
SWEEP_INTERVAL = timedelta(hours=6)
"""The time between sweeps. A sweep is a listing that looks back by `SWEEP_OVERLAP` and includes all open orders."""
SWEEP_OVERLAP = timedelta(days=1)
TIME_RESOLUTION = timedelta(seconds=2)
"""A second change within this time can leave an order's modification time as it was."""
_NEVER = datetime.min.replace(tzinfo=UTC)  # as `final_before`, it makes every listed order due
_OWN_CHANGES = EventFilter(  # the events in Orderwright that make an order due for another read
    types=type_names(
        [
            *("HandedOver", "ShipmentAccepted", "TrackingCorrected", "LinesCancelled", "CancellationRefused"),
            *("OrderEdited", "EditRefused", "HoldReleased", "AttentionDismissed", "MoneyOwedSettled"),
            *("OutsideRefundApproved", "OutsideRefundWithdrawn", "ReturnRequested", "ReturnApproved", "Undelivered"),
            *("AwaitedPaymentReceived", "RecordedPaymentReversed", "ShopPaymentReversed"),
        ]
    )
)


def subscription_name(shop: str) -> str:
    """Return a name that no user's subscription can have."""
    return f"shop:{shop}"


@dataclass(frozen=True, slots=True, kw_only=True)
class ShopConnector:
    """Synchronizes one shop. Not thread-safe. `sync` and `preview` work only while they are iterated."""

    name: str
    calls: ShopCalls
    queue: OrderQueue
    stock: StockPublisher
    store: ShopStore
    open_feed: Callable[[], EventFeed]
    now: Callable[[], datetime]

    def sync(
        self,
        lease: Lease,
        *,
        since: datetime | None = None,
        poll: bool = True,
        stock: bool = True,
        limit_s: float = inf,
    ) -> Iterator[Entry]:
        """Make one pass. `since` sets the start date.

        The pass leaves the remaining orders to the next one `limit_s` after the start of its listing. However short
        that is, it reads one batch of changes and makes the writes of one order.

        Without `poll`, the pass neither lists changes nor publishes stock. Without `stock`, it only omits the stock.
        It does both regardless if a new order waits for a look at the shop's stock.
        """
        cursor = self._cursor(since)
        settings = self.stock.settings
        follower = self.stock.follower
        if follower:
            follower.lease = lease
        products = None
        errors = list[str]()
        try:
            self.queue.orders.verify_url(self.store, self.calls)
            # A quantity is written only if it is unchanged since this read, so the orders listed next explain all of it.
            if stock and poll and (settings.publish_stock or follower):
                is_thorough = since is not None or _needs_sweep(cursor)
                products = self.stock.read(with_weights=settings.follow_stock and is_thorough)
            limit = TimeLimit(limit_s)
            if poll:
                self._queue_shop_changes(cursor, since, lease)
            self._queue_own_changes(lease)
            yield from self._process(cursor, lease, limit)
            has_waiting_orders = self.queue.gate and self.queue.gate.waiting
            if follower and (products is not None or has_waiting_orders):
                products = yield from self._follow_stock(follower, products, errors, lease, limit)
        except OrderwrightError as error:
            if not isinstance(error, BreakerOpen | StoreUnavailable):
                self.store.save_error(self.name, str(error))
            raise
        if poll:
            self.store.save_error(self.name, "", publishes_stock=settings.publish_stock or settings.follow_stock)
        if stock and poll and not follower:  # the rows would be out of date if the setting were turned on again
            self.store.forget_stock(self.name)
        if products is not None:
            self.stock.save_names(products)
            yield from self.stock.publish(products, errors, lease)

    def preview(self, since: datetime | None) -> Iterator[Entry]:
        """Yield what a pass would do, and the stock that it would publish if that were on. Write nothing."""
        cursor = self._cursor(since)
        self.queue.orders.verify_url(self.store, self.calls)
        products = self.stock.read()
        listed = (key for page in self._pages(cursor, since) for key in page.orders)
        changed_here = [order_id for order_ids, _ in self._own_changes(self.open_feed()) for order_id in order_ids]
        rows_with_units = {(shop, row.shop_order_id): row for shop, row in self.store.units()}
        seen = set[str]()
        for page in batches(chain(listed, self.store.pending(self.name, changed_here)), BATCH):
            ids = [key for key in dict.fromkeys(page) if key not in seen]
            seen.update(ids)
            known = {row.shop_order_id: row for row in self.store.rows(self.name, ids)}
            for outcome in self.queue.read([known.get(key) or ShopOrderRow(shop_order_id=key) for key in ids], cursor):
                rows_with_units.pop((self.name, outcome.row.shop_order_id), None)
                if outcome.row.uncounted or outcome.row.included:
                    rows_with_units[self.name, outcome.row.shop_order_id] = outcome.row
                yield from outcome.entries(with_writes=True)
        yield from self.stock.preview(products, [(shop, row) for (shop, _), row in rows_with_units.items()])

    def has_work(self) -> bool:
        """Return whether a webhook, a retry or an event may have made an order due."""
        feed = self.open_feed()
        return feed.checkpoint(subscription_name(self.name)) != feed.head() or bool(self.store.due(self.name, 1))

    def _process(self, cursor: ShopCursor, lease: Lease, limit: TimeLimit) -> Iterator[Entry]:
        """Read the new and changed orders without writing to the shop, and then process all orders that are due."""
        while rows := self.store.due(self.name, BATCH, only_changed=True):
            yield from self.queue.process(rows, cursor, lease, limit=limit, may_write=False)
            if limit.has_expired():
                break
        while limit.allows_write() and (rows := self.store.due(self.name, BATCH)):
            yield from self.queue.process(rows, cursor, lease, limit=limit, may_write=True)
            if limit.has_expired():
                break

    def _follow_stock(
        self, follower: StockFollower, products: Products | None, errors: list[str], lease: Lease, limit: TimeLimit
    ) -> Generator[Entry, None, Products | None]:
        """Compare the products, and again if a figure needs its confirmation. Return the last read of them."""
        must_read = products is None
        rising = set[str]()
        for _ in range(MAX_COMPARISONS):
            if must_read:
                products = self.stock.read(with_weights=True)
                cursor = self._cursor(None)
                self._queue_shop_changes(cursor, None, lease)
                yield from self._process(cursor, lease, limit)
            if products is None or isinstance(products, Exception):
                break
            try:
                compared = follower.compare(products, self._cursor(None).position)
            except DamagedOrder as failure:  # a later pass resumes the comparison, as after a crash
                products = failure  # nothing is published, because it could overwrite what staff have typed
                break
            errors[:] = compared.errors
            yield from compared.entries
            rising = compared.rising()
            must_read = compared.needs_confirmation
            if not must_read:
                break
        yield from self._import_waiting_orders(rising, lease, limit)
        return products

    def _import_waiting_orders(self, rising: set[str], lease: Lease, limit: TimeLimit) -> Iterator[Entry]:
        """Release the delayed orders, unless a backlog of unread ones has kept the follower from deciding."""
        gate = self.queue.gate
        has_backlog = self.store.has_unread(self.name) and self.store.due(self.name, 1, only_changed=True)
        if gate and gate.waiting and not has_backlog:
            cursor = self._cursor(None)
            for shop_order_id in gate.release(rising, cursor.position):
                self.store.wake(self.name, shop_order_id)
            yield from self._process(cursor, lease, limit)
            yield from (
                Entry(key, "skip", "waits until a new quantity in the shop is confirmed") for key in list(gate.waiting)
            )

    def _cursor(self, since: datetime | None) -> ShopCursor:
        """Return the stored cursor, or a new one. An earlier `since` moves the start date back."""
        if cursor := self.store.cursor(self.name):
            if since is None:
                return cursor
            return cursor._replace(start=min(cursor.start, since), position=min(cursor.position, since))
        if since is None:
            raise CommandRefused(
                f"the shop {self.name} is not connected yet. Choose the date from which its orders ship, and run "
                f"`orderwright shops sync {self.name} --since DATE --dry-run` to see them"
            )
        empty_listing = self.calls.api.changes(self.now() + timedelta(days=1))  # only to read the shop's clock
        now = next(self.calls.stream(empty_listing)).now
        return ShopCursor(start=since, connected_at=now, position=min(since, now), swept_at=now)

    def _pages(self, cursor: ShopCursor, since: datetime | None) -> Iterator[ChangePage]:
        """List the changes. At first and in a sweep, also list open orders, and unshipped ones that are not linked."""
        overlap = SWEEP_OVERLAP if _needs_sweep(cursor) else OVERLAP
        start = max(cursor.position - overlap, min(cursor.start, cursor.connected_at))
        is_catching_up = cursor.position < cursor.connected_at - OVERLAP
        if since or is_catching_up or _needs_sweep(cursor):
            pages = self.calls.stream(self.calls.api.open_orders())
            first = next(pages)
            yield first
            yield from pages
            for ids in batches(filter(None, self.queue.orders.unlinked(self.store)), BATCH):
                yield ChangePage(dict.fromkeys(ids, first.now), first.now)
        yield from self.calls.stream(self.calls.api.changes(min(start, since or start)))

    def _queue_shop_changes(self, cursor: ShopCursor, since: datetime | None, lease: Lease) -> None:
        """Queue the changed orders, and move the cursor to the earliest time that the shop's clock showed."""
        feed = self.open_feed()
        feed.create_subscription(subscription_name(self.name), feed.head())
        rereads_all = since is not None and self.store.cursor(self.name) is not None
        if since:  # so that the next pass repeats an interrupted listing
            self.store.save_cursor(self.name, cursor, lease.guard, is_current=False)
            self.store.wake_orders(self.name, self.store.unshipped_orders())  # no list shows a deleted order
        times = list[datetime]()
        for page in self._pages(cursor, since):
            times.append(page.now)
            final_before = _NEVER if rereads_all else page.now - TIME_RESOLUTION
            self.store.enqueue(self.name, page.orders, final_before)
        position = min(times)
        cursor = cursor._replace(position=position, swept_at=position if _needs_sweep(cursor) else cursor.swept_at)
        self.store.save_cursor(self.name, cursor, lease.guard, is_current=True)

    def _queue_own_changes(self, lease: Lease) -> None:
        feed = self.open_feed()
        for order_ids, position in self._own_changes(feed):
            self.store.wake_orders(self.name, order_ids)
            feed.save_checkpoint(subscription_name(self.name), position, lease.guard)

    def _own_changes(self, feed: EventFeed) -> Iterator[tuple[list[str], int]]:
        """Yield the orders that have changed in Orderwright, with the position up to which they are complete."""
        position = feed.checkpoint(subscription_name(self.name))
        if position is not None:
            # The order of an undecodable event has changed too. Its own synchronization reports the damage.
            for page in read_pages(feed, _OWN_CHANGES, after=position, on_damage=lambda _: None):
                changed = {require_order_id(event.stream) for event in page.events}
                yield list(changed.union(failure.order_id for failure in page.damaged)), page.position


def _needs_sweep(cursor: ShopCursor) -> bool:
    return abs(cursor.position - cursor.swept_at) >= SWEEP_INTERVAL
