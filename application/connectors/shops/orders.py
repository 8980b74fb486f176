"""Apply each order that was read from a shop: update an imported one, and act on `import_decision` for any other."""

from collections import Counter
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from datetime import UTC, timedelta
from functools import partial

from orderwright.application.back_office.orders.commands import AddComment, HoldOrder
from orderwright.application.connectors.imports.order_conversion import ImportOptions
from orderwright.application.connectors.shops import (
    conversion,
    counter_sales,
    import_decision,
    older_orders,
    restored_orders,
)
from orderwright.application.connectors.shops.api import OrderSnapshot
from orderwright.application.connectors.shops.calls import ShopCalls
from orderwright.application.connectors.shops.import_decision import FINAL, LEFT_OPEN, AskStaff, Import, Older, Skip
from orderwright.application.connectors.shops.order_sync import BRIEF_WAIT, SyncResult, SyncShopOrder
from orderwright.application.connectors.shops.pass_report import Outcome
from orderwright.application.connectors.shops.refunds import unsettled_decrease
from orderwright.application.connectors.shops.return_receipts import finish_returns
from orderwright.application.connectors.shops.shipments import is_reported
from orderwright.application.pipeline.commands.command import CommandContext
from orderwright.application.pipeline.commands.handler import CommandHandler
from orderwright.application.pipeline.intake.accept import Intake, Origin
from orderwright.application.pipeline.intake.imported_orders import (
    ImportedOrders,
    ShopReference,
    is_from_other_shop,
    times_conflict,
)
from orderwright.application.pipeline.intake.outcomes import Accepted, Refused
from orderwright.application.pipeline.order_views import PAGE, read_each, read_views, view_of
from orderwright.application.pipeline.ports.shop_store import ShopCursor, ShopOrderRow, ShopStore
from orderwright.application.pipeline.settings.shop_settings import ShopSettings
from orderwright.application.pipeline.submission import OrderSubmission, Refusal
from orderwright.application.support.concurrency.batches import batches
from orderwright.domain.errors import CommandRefused, Misconfigured, Poison
from orderwright.domain.event import TimelineEvent
from orderwright.domain.id_encoding import decode_id, encode_id
from orderwright.domain.order import HoldPlaced
from orderwright.domain.process import OrderView
from orderwright.domain.process.core.context import Changes
from orderwright.domain.process.core.shop_connection import AWAITS_DEPARTURE, LINES, ShopOrderRead
from orderwright.domain.process.shops.changes import can_still_ship
from orderwright.domain.values import Money, format_money

FollowUp = Callable[[OrderView], Changes]
DAILY = timedelta(days=1)
_MIN_RECHECK = timedelta(seconds=20)
_URL_SAMPLE = 50


class ShopOrders:
    """Applies one shop's orders. Not thread-safe. `build_intake` is None in a dry run, which imports nothing."""

    def __init__(  # noqa: PLR0913 - the shop and its dependencies
        self,
        name: str,
        settings: ShopSettings,
        options: ImportOptions,
        handler: CommandHandler,
        build_intake: Callable[[FollowUp], Intake] | None,
        *,
        stock_includes_orders: bool,
        other_shops: Collection[str],
    ) -> None:
        self._other_shops = other_shops  # the other configured shops, whose orders this one must not take over
        self._name = name
        self._actor = f"shop:{name}"
        self._dry_run = build_intake is None
        self._settings = settings
        self._options = options
        self._handler = handler
        self._intake = build_intake(self._follow_up) if build_intake else None
        self._stock_includes_orders = stock_includes_orders
        self._is_url_verified = False
        self._importing: dict[str, SyncShopOrder] = {}  # by encoded order ID, what `_follow_up` runs for each new order
        self._import_results: dict[str, SyncResult] = {}  # what those commands returned

    def apply(
        self, rows: Sequence[ShopOrderRow], orders: Mapping[str, OrderSnapshot], cursor: ShopCursor
    ) -> Iterator[Outcome]:
        """Yield an outcome for each row. New orders share one commit and come last."""
        unlinked = [orders[row.shop_order_id] for row in rows if not row.order_id and row.shop_order_id in orders]
        stored = self._find_stored(unlinked)
        new = []
        for row in rows:
            order = orders.get(row.shop_order_id)
            if row.order_id:  # it was imported
                yield self.update(row, order)
            elif order is None:  # it was never imported, and the shop no longer has it
                cleared = ShopOrderRow(shop_order_id=row.shop_order_id, due_at=row.due_at)
                yield Outcome(row=cleared, label=row.shop_order_id)
            elif view := stored.get(order.id):
                yield self._link(row, order, view)
            else:
                decision = self._decide(row, order, cursor)
                if isinstance(decision, Import):
                    new.append((row, order, decision.submission))
                else:
                    yield self._skip_or_list(order, decision)
        yield from self._import(new)

    def comment(self, order_id: str, text: str) -> None:
        """Store a warning or the shop's own words about an order, encrypted with the customer's key."""
        with suppress(CommandRefused):  # the customer was erased
            self._handler.execute(AddComment(order_id, note=text), actor=self._actor, dry_run=self._dry_run)

    def update(
        self,
        row: ShopOrderRow,
        order: OrderSnapshot | None,
        *,
        written: int = 0,
        incident: str = "",
        may_refund: bool = False,
        has_refund_failed: bool = False,
    ) -> Outcome:
        """Bring an imported order in line with the shop. With `may_refund`, the caller sends the outcome's `refund`."""
        command = replace(self._command(decode_id(row.order_id), order), written=written, incident=incident)
        restore = self._handler.store.latest_restore() if may_refund else None
        command = replace(command, may_refund=may_refund, has_refund_failed=has_refund_failed, restore=restore)
        result = self._handler.execute_for_result(command, command.sync, actor=self._actor, dry_run=self._dry_run)
        if order and result.is_other_order:
            problem = "has the ID of another order that was imported earlier; the shop may have been restored"
            problem += ". Create the order again in the shop, and cancel this one"
            return self._not_imported(row, order, problem=problem)
        state = result.view.order
        is_closed_with_cancellation = state.is_ending() and not state.cancelling and state.cancelled
        if order and is_closed_with_cancellation:
            continued = self._link_to_successor(row, order, result)
            if continued:
                return continued
        done = list(_summaries(result.changes))
        if order and not self._dry_run:
            done += finish_returns(self._handler, result.view, order, result.restocked_parcels, self._actor)
        news = "; ".join(done)
        outcome = self._synced(row, order, result)
        return replace(outcome, action="update", detail=news) if news else outcome

    def unlinked(self, store: ShopStore) -> Iterator[str]:
        """Yield the shop's ID of each unshipped order of this platform that came from a file or a former connection."""
        for page in batches(store.unshipped_orders(), PAGE):
            views = self._undamaged(page)  # each sweep looks again
            known = {row.shop_order_id for row in store.rows(self._name, [view.placed.shop_order_id for view in views])}
            for view in views:
                placed = view.placed
                read = view.process.shop.last_read
                is_followed = read and (read.shop in self._other_shops or placed.shop_order_id in known)
                if placed.shop.lower() == self._settings.platform and view.has_unshipped_goods() and not is_followed:
                    yield placed.shop_order_id

    def verify_url(self, store: ShopStore, calls: ShopCalls) -> None:
        """Raise `Misconfigured` if `url` has changed, and the shop there has none of the latest imported orders.

        The stored IDs of orders and products would name other ones there. An unchanged `url` costs no request.
        """
        if self._is_url_verified:
            return
        ids = {row.order_id: row.shop_order_id for row in store.latest_imports(self._name, _URL_SAMPLE)}
        views = self._undamaged(ids)
        reads = {ids[view.order_id]: read for view in views if (read := view.process.shop.last_read) and read.url}
        pages = tuple(f"{self._settings.url.rstrip('/')}/{path}/" for path in ("wp-admin", "admin"))
        if reads and not any(read.url.startswith(pages) for read in reads.values()):
            found = calls.call(partial(calls.api.read, list(reads)))
            if not any(order.created_at == reads[key].created_at for key, order in found.items()):
                raise Misconfigured(
                    f"{self._settings.url} has none of the latest orders of the shop {self._name}, such as "
                    f"{next(iter(reads.values())).url}; restore its URL, or connect the other shop under a new name "
                    "and with its own ID prefix"
                )
        self._is_url_verified = True

    def _command(self, order_id: str, order: OrderSnapshot | None) -> SyncShopOrder:
        return SyncShopOrder(
            order_id,
            confirm=True,
            shop=self._name,
            order=order,
            options=self._options,
            shop_sends_emails=self._settings.emails == "shop",
            follows_stock=self._settings.follow_stock,
            counter_warehouse=self._settings.counter_warehouse,
        )

    def _link_to_successor(self, row: ShopOrderRow, order: OrderSnapshot, result: SyncResult) -> Outcome | None:
        """Link the row to the order that replaces a cancelled one which staff restored. Import it if necessary.

        The row is saved last, so the next read repeats whatever a crash has interrupted.
        """
        order_id = decode_id(row.order_id)
        successor_id = encode_id(order_id + restored_orders.SUFFIX)
        [successor] = read_views(self._handler.store, [successor_id])
        is_imported = successor.order.placed and successor.placed.shop_order_id == order.id
        if is_imported:
            outcome = self.update(replace(row, order_id=successor_id), order)
        elif result.is_restored:
            submission = restored_orders.successor_submission(order_id, order, self._options)
            incident = (
                f"the order was restored in the shop after {order_id} had been cancelled. This order replaces it, "
                "without its holds and changes; check that none of its goods have left"
            )
            [outcome] = self._import([(row, order, submission)], incident)
            [successor] = read_views(self._handler.store, [successor_id])
        else:
            return None
        if outcome.row.order_id != row.order_id:
            command = replace(self._command(order_id, order), successor=successor)
            self._handler.execute(command, actor=self._actor, dry_run=self._dry_run)
        return outcome

    def _import_id(self, order: OrderSnapshot) -> str:
        """Return the ID that an import gives the order, or the shop's internal ID if its number is unreadable."""
        try:
            return self._settings.id_prefix + order.exported.number()
        except CommandRefused:
            return order.id

    def _find_stored(self, orders: Sequence[OrderSnapshot]) -> dict[str, OrderView]:
        """Return, by the shop's ID, the stored order that each one was imported as or whose ID it would take."""
        numbers = {order.id: self._import_id(order).removeprefix(self._settings.id_prefix) for order in orders}
        imported = ImportedOrders(self._handler.store, numbers.values(), self._options.zone)
        ids = {}
        for order in orders:
            at = order.created_at.astimezone(UTC).replace(microsecond=0)
            reference = ShopReference(
                shop=order.exported.shop, number=numbers[order.id], shop_order_id=order.id, ordered_at=at
            )
            ids[order.id] = encode_id(imported.stored_id(self._import_id(order), reference))
        views = {view.order_id: view for view in read_views(self._handler.store, list(ids.values()))} if ids else {}
        return {shop_id: views[order_id] for shop_id, order_id in ids.items() if views[order_id].order.placed}

    def _undamaged(self, order_ids: Iterable[str]) -> list[OrderView]:
        views = read_each(self._handler.store, order_ids, view_of)
        return [view for view in views.values() if isinstance(view, OrderView)]

    def _link(self, row: ShopOrderRow, order: OrderSnapshot, view: OrderView) -> Outcome:
        """Connect a shop's order to the stored order that has its ID, unless that one came from elsewhere."""
        placed = view.placed
        read = view.process.shop.last_read
        has_other_internal_id = is_from_other_shop(order.id, placed)
        if read and read.shop in self._other_shops and not has_other_internal_id:
            problem = f"was imported through the shop {read.shop}; move it back there" if order.status == "open" else ""
            return self._not_imported(row, order, problem=problem, why=f"imported through the shop {read.shop}")
        is_other_order = has_other_internal_id or times_conflict(order.created_at, placed.ordered_at)
        if placed.shop == order.exported.shop and not is_other_order:
            return self.update(replace(row, order_id=placed.order_id), order)
        problem = (
            "has the ID of an order that came from elsewhere. If they are different orders, give the shop an ID prefix in "
            "the settings; otherwise complete it in the shop by hand"
        )
        return self._not_imported(row, order, problem=problem if order.status == "open" else "", why="its ID is in use")

    def _decide(self, row: ShopOrderRow, order: OrderSnapshot, cursor: ShopCursor) -> Import | Skip | AskStaff | Older:
        follows_stock = self._settings.follow_stock
        is_missed = import_decision.is_missed(row, order, cursor, follows_stock=follows_stock)
        was_booked = is_missed and counter_sales.was_booked(self._handler, order, since=cursor.connected_at)
        return import_decision.decide(
            row, order, cursor, options=self._options, follows_stock=follows_stock, was_booked=was_booked
        )

    def _skip_or_list(self, order: OrderSnapshot, decision: Skip | AskStaff | Older) -> Outcome:
        match decision:
            case Skip(row, reason):
                return self._not_imported(row, order, why=reason)
            case AskStaff(row, problem):
                return self._not_imported(row, order, problem=problem)
            case Older(row):
                return self._older(row, order)

    def _older(self, row: ShopOrderRow, order: OrderSnapshot) -> Outcome:
        """List an open order from before the start date."""
        units = [
            f"{line.quantity - line.refunded} x {line.sku}" for line in order.lines if line.quantity > line.refunded
        ]
        goods = ", ".join([*units[:5], "and more"] if len(units) > 5 else units)
        facts = f"ordered {order.created_at.astimezone(self._options.zone):%Y-%m-%d}, {goods}"
        state = "paid and open" if order.collected else "open"
        if order.completed_at:
            facts += "; it was completed before, so count these products if you import it"
        outcome = self._not_imported(row, order, problem=f"is {state}, but older than the start date ({facts})")
        detail = f"{state} ({facts}); {older_orders.command_advice(self._name, order)}"
        return replace(outcome, delay=DAILY, action="older", detail=detail)

    def _import(
        self, new: Sequence[tuple[ShopOrderRow, OrderSnapshot, OrderSubmission]], incident: str = ""
    ) -> Iterator[Outcome]:
        """Accept the orders in one commit, held if there is an `incident`. Link one that another source just stored."""
        if self._intake is None:
            for row, order, submission in new:
                warnings = conversion.conversion_warnings(order, self._options)
                detail = "; ".join([_describe(order, submission), *warnings])
                yield replace(self._not_imported(row, order), action="import", detail=detail)
            return
        self._importing = {
            encode_id(item.order_id): replace(self._command(item.order_id, order), incident=incident, is_import=True)
            for _, order, item in new
        }
        self._import_results = {}
        replies = self._intake.accept([item for *_, item in new], [Origin()] * len(new)) if new else []
        for (row, order, submission), reply in zip(new, replies, strict=True):
            linked = replace(row, order_id=encode_id(reply.order_id or ""))
            if isinstance(reply, Accepted):
                result = self._import_results[linked.order_id]
                warnings = conversion.conversion_warnings(order, self._options)
                if warnings:
                    self.comment(reply.order_id, f"Import {'; '.join(warnings)}")
                detail = "; ".join([_describe(order, submission), *_summaries(result.changes), *warnings])
                read = result.view.process.shop.last_read
                awaits_departure = read and read.reason == AWAITS_DEPARTURE
                outcome = self.update(linked, order) if awaits_departure else self._synced(linked, order, result)
                yield replace(outcome, action="import", detail=detail)
            elif isinstance(reply, Refused) and not reply.is_known:  # invalid, as opposed to an ID that is in use
                yield self._skip_or_list(order, import_decision.after_refusal(row, order, Refusal(reply.errors)))
            else:
                [view] = read_views(self._handler.store, [linked.order_id])
                yield self._link(row, order, view)

    def _follow_up(self, view: OrderView) -> Changes:
        """Link a new order to the shop before any worker sees it. Its key may not be stored yet, so none is used."""
        command = self._importing.get(view.order_id)
        if command is None:
            return ()
        now = view.placed.placed_at
        context = CommandContext(
            now=now, policy=self._handler.policy, actor=self._actor, key_store=None, dry_run=False, warehouses=()
        )
        result = command.sync(view, context)
        self._import_results[view.order_id] = result
        return result.changes

    def _not_imported(self, row: ShopOrderRow, order: OrderSnapshot, *, problem: str = "", why: str = "") -> Outcome:
        """List an order with its `problem` until it is final in the shop. Otherwise skip it for the reason `why`."""
        label = self._import_id(order)
        is_reopened = self._settings.follow_stock and order.completed_at and row.decision == older_orders.PENDING
        row = self._after_read(row, order, {} if is_reopened else order.reserved)  # its goods have left the stock
        if problem and order.status not in FINAL:
            name = f"{order.number} (ID {label})" if order.number else label
            row = replace(row, problem=f"Order {name} of the shop {self._name} {problem}")
            return Outcome(row=row, delay=self._recheck_delay(order), label=label, action="problem", detail=problem)
        delay = DAILY if row.uncounted else None
        if order.status == "blocked":
            delay = self._recheck_delay(order)
        return Outcome(row=replace(row, problem=""), delay=delay, label=label, action="skip", detail=why)

    def _synced(self, row: ShopOrderRow, order: OrderSnapshot | None, result: SyncResult) -> Outcome:
        """Describe an imported order. Clear the intent in `writing` once the shop shows that parcel or time is up."""
        is_open = result.view.has_unshipped_goods() or (order is not None and order.status not in FINAL)
        is_found = is_reported(result.view, row.writing)
        if is_found or not row.writing_until or row.writing_until <= self._handler.now():
            row = replace(row, writing=0, writing_until=None)
        shop = result.view.process.shop
        is_debt_in_doubt = order is not None and shop.unresolved() and unsettled_decrease(result.view) > 0
        delay = DAILY if is_open or is_debt_in_doubt else None  # no listing shows a deletion
        may_end_silently = shop.unresolved(LINES) and result.view.order.holds  # as when a product gets its old SKU back
        if order and (order.status == "blocked" or row.writing or order.pending_refunds or may_end_silently):
            delay = self._recheck_delay(order)
        if order and shop.is_waiting_briefly():  # a later read finds that the wait lasts
            delay = min(self._recheck_delay(order), BRIEF_WAIT / 6)
        may_change_silently = order is not None and order.changes_silently and can_still_ship(result.view)
        read = result.view.process.shop.last_read
        awaits_refund = order is not None and read is not None and read.refund_status == "sent"
        if may_change_silently or awaits_refund or result.is_restored:  # a successor waits for the cancellation
            delay = timedelta(seconds=self._settings.poll_s)
        row = replace(row, number=order.number if order else row.number)
        label = decode_id(row.order_id)
        problem = f"Order {label} of the shop {self._name} {LEFT_OPEN}" if result.is_left_open else ""
        return Outcome(
            row=replace(self._after_read(row, order, result.uncounted), problem=problem),
            order=order,
            delay=delay,
            label=label,
            report=result.report,
            refund_due=result.view.money(result.refund_due) if result.refund_due else None,
            refund=result.refund,
            complete=result.complete,
        )

    def _after_read(self, row: ShopOrderRow, order: OrderSnapshot | None, uncounted: Mapping[str, int]) -> ShopOrderRow:
        """Return the row after a successful read, with the reserved units that the published stock must allow for."""
        return replace(
            row,
            failures=0,
            listed_restock=None,
            uncounted=dict(+Counter(uncounted)) if order and order.status not in FINAL else {},
            included=order.committed() if order and self._stock_includes_orders else {},
        )

    def _recheck_delay(self, order: OrderSnapshot) -> timedelta:
        """Return when to look for a change that does not modify the order, such as a product's new SKU."""
        return min(max((self._handler.now() - order.updated_at) / 10, _MIN_RECHECK), DAILY / 24)


def hold_unshipped_orders(shop: str, store: ShopStore, handler: CommandHandler, *, actor: str) -> Iterator[str]:
    """Hold the orders of a shop that is being disconnected, whose cancellations no longer arrive.

    Yields:
        A sentence for each order that was held, or that could not be checked.
    """
    note = "The shop was disconnected. Release the order if it is still open there."
    for order_id in store.unshipped_orders():
        try:
            [view] = read_views(handler.store, [order_id])
            read = view.process.shop.last_read
            if read and read.shop == shop and can_still_ship(view):
                hold = HoldOrder(decode_id(order_id), name="disconnected-shop", note=note)
                if handler.execute(hold, actor=actor).applied:
                    yield f"held the order {hold.order_id}, which has unshipped goods"
        except Poison as error:  # such as an undecodable event, which must not block the other orders
            yield (
                f"could not check the order {decode_id(order_id)}, so it got no hold. If it is from this shop, hold it "
                f"after you have fixed this error: {error}"
            )


def _describe(order: OrderSnapshot, submission: OrderSubmission) -> str:
    total = format_money(Money(amount=submission.total, currency=submission.currency))
    return f"ordered {order.created_at:%Y-%m-%d}, {sum(line.quantity for line in submission.lines)} unit(s), {total}"


def _summaries(changes: Changes) -> Iterator[str]:
    for _, events in changes:
        for event in events:
            is_routine = isinstance(event, ShopOrderRead) and not event.reason
            if isinstance(event, TimelineEvent) and not is_routine and not isinstance(event, HoldPlaced):
                yield event.summary()
