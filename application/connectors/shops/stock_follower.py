"""Book what staff do to the stock in a shop: first quantities, typed changes, and products that it does not count.

`stock_figures.py` has the rules that tell an edit from an order. A typed change is stored in the product's row before
it is booked, together with its idempotency key, so a crash can neither lose nor repeat it.
"""

from collections import Counter, defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from uuid import uuid4

from msgspec.structs import replace

from orderwright.application.back_office.stock.commands import AdjustStock
from orderwright.application.connectors.shops import stock_figures as figures
from orderwright.application.connectors.shops.api import OrderSnapshot, Product
from orderwright.application.connectors.shops.calls import ShopCalls
from orderwright.application.connectors.shops.line_skus import LineSkus
from orderwright.application.connectors.shops.pass_report import Entry
from orderwright.application.connectors.shops.product_skus import ProductSkus
from orderwright.application.connectors.shops.saleable_stock import SaleableStock, SkuStock
from orderwright.application.connectors.shops.stock_commands import SetTracking
from orderwright.application.pipeline.commands.handler import CommandHandler
from orderwright.application.pipeline.commands.stock_command import BATCH_SIZE, StockBatch
from orderwright.application.pipeline.leases.manager import Lease
from orderwright.application.pipeline.order_views import PAGE, read_views
from orderwright.application.pipeline.ports.shop_store import ShopOrderRow, ShopStockRow, ShopStore
from orderwright.application.pipeline.settings.shop_settings import ShopSettings
from orderwright.application.support.concurrency.batches import batches
from orderwright.domain.errors import CommandRefused
from orderwright.domain.id_encoding import decode_id, encode_id
from orderwright.domain.order.cancellation import open_units
from orderwright.domain.stock import Period, StockShipped, StockTrackingChanged
from orderwright.domain.stock.counts import Comparison
from orderwright.domain.streams import split_fulfillment_id, stock_stream, warehouse_and_sku
from orderwright.domain.variations import Variation

MAX_FIGURE = 10**9


@dataclass(slots=True)
class Round:
    """One comparison of the catalog with the rows, all by encoded SKU. `changed` has the rows that are not stored yet.

    `needs_confirmation` means that another read of the catalog can confirm a figure right away, or add a weight.
    """

    products: Mapping[str, Product]
    rows: dict[str, ShopStockRow]
    now: datetime
    history: str
    changed: dict[str, ShopStockRow] = field(default_factory=dict)
    entries: list[Entry] = field(default_factory=list)
    errors: list[str] = field(default_factory=list)
    needs_confirmation: bool = False

    def rising(self) -> set[str]:
        """Return the SKUs whose figure is higher than expected, and not confirmed yet."""
        return {sku for sku, row in self.rows.items() if row.seen is not None and row.seen > (row.expected or 0)}

    def put(self, row: ShopStockRow) -> None:
        if row != self.rows.get(row.sku):
            self.rows[row.sku] = self.changed[row.sku] = row


@dataclass(slots=True, kw_only=True)
class StockFollower:
    """Follows the stock of the shop `name`. Not thread-safe. `lease` is that of the current pass, or None in a preview."""

    name: str
    settings: ShopSettings
    calls: ShopCalls
    skus: ProductSkus
    saleable: SaleableStock
    handler: CommandHandler
    store: ShopStore
    lease: Lease | None = None
    _previewed: dict[str, Mapping[str, int]] = field(default_factory=dict)  # the deductions that a preview has read

    def line_skus(self) -> LineSkus:
        return LineSkus(self.skus, self.saleable.store, self.settings.id_prefix)

    def record(self, orders: Collection[OrderSnapshot]) -> None:
        """Move the expected figures by what these orders have deducted since their last read."""
        before = self.store.deductions(self.name, [order.id for order in orders])
        read = {order.id: figures.deductions_of(order, before.get(order.id, ())) for order in orders}
        changed = [order for order in orders if read[order.id] != before.get(order.id)]
        deductions = {order.id: read[order.id] for order in changed}
        if not (self.lease and changed):
            self._previewed |= deductions
            return
        skus = {order.id: {*deductions[order.id], *(encode_id(line.sku) for line in order.lines)} for order in changed}
        rows = self.store.stock_rows(self.name, set[str]().union(*skus.values()))
        for order in changed:
            for sku in skus[order.id] & rows.keys():
                rows[sku] = figures.after_order(rows[sku], order, before.get(order.id))
        self.store.save_stock(self.name, rows.values(), deductions, self.lease.guard)

    def compare(self, products: Sequence[Product], listed_at: datetime) -> Round:
        """Book or list what has changed. The caller has read the products, and then the orders listed at `listed_at`."""
        current = self._round(products)
        self._save_variations(current, products)
        is_first = not current.rows
        if is_first:  # nothing has recorded the deductions of the orders that were read until now
            self.store.wake_orders(self.name, self.store.unshipped_orders())
        self._end_counted_problems(current)
        self._book_typed(current)  # what a crash has left
        confirmed = self._confirmed(current, is_first=is_first)
        stock = self.saleable.stock_of(confirmed)
        switched = [sku for sku in confirmed if self._needs_switch(current, sku, stock[sku])]
        compared = confirmed.difference(switched)
        for batch in batches(self._switches(current, switched, stock, self.store.units()), BATCH_SIZE):
            self._switch(current, batch, listed_at)
        self._save(current)
        self._compare_figures(current, compared, stock, listed_at)
        self._check_shop_restore(current, stock)
        self._save(current)
        self._book_typed(current)
        self._clear_variations(current)
        current.errors += self._unsold_stock(products)
        return current

    def preview(self, products: Sequence[Product], units: Iterable[tuple[str, ShopOrderRow]]) -> Round:
        """Describe the first quantities, and the figures that differ from what the connector expects."""
        current = self._round(products)
        undecided = {
            sku for sku, product in current.products.items() if not _is_settled(current.rows.get(sku), product)
        }
        stock = self.saleable.stock_of(undecided)
        switched = [sku for sku in undecided if self._needs_switch(current, sku, stock[sku])]
        for command in self._switches(current, switched, stock, units):
            current.entries.append(self._describe(command, current.products[encode_id(command.sku)]))
        for sku in sorted(undecided.difference(switched)):
            product = current.products[sku]
            expected = current.rows[sku].expected if sku in current.rows else None
            if None not in {expected, product.quantity}:
                detail = f"{product.quantity} in the shop after {expected}; what no order explains is booked or listed"
                current.entries.append(Entry(product.sku, "stock later", detail))
        return current

    def _round(self, products: Sequence[Product]) -> Round:
        """Leave out the products whose SKU is shared, or that another place supplies."""
        products_per_sku = Counter(product.sku for product in products)
        followed = {}
        for product in products:
            sku = encode_id(product.sku)
            is_ours = not product.is_elsewhere and sku not in self.saleable.untracked
            if is_ours and products_per_sku[product.sku] == 1:
                followed[sku] = product
        current = Round(followed, self.store.stock_rows(self.name), self.handler.now(), self.store.history())
        for sku, product in followed.items():
            row = current.rows.get(sku)
            if row and product.is_successor and row.product_id != product.id:
                current.put(figures.for_successor(row, product.id))
        return current

    def _save_variations(self, current: Round, products: Sequence[Product]) -> None:
        """Store which SKUs mean their parent's stock. A variation that is no longer on sale keeps its parent."""
        skus_by_id = {product.id: product.sku for product in products}
        sharing = [each for each in current.products.values() if not each.is_sold and each.parent_id in skus_by_id]
        rows = self.store.all_products() if sharing else ()
        in_use = {row.sku for row in rows}
        in_other_shops = {row.sku for row in rows if row.shop != self.name}
        variations = {}
        for product in sharing:
            parent = skus_by_id[product.parent_id]
            if product.sku in in_other_shops and parent not in in_other_shops:  # that shop counts it separately
                continue
            variation = Variation(
                parent_sku=encode_id(parent), name=product.name, options=product.options or product.sku
            )
            variations[encode_id(product.sku)] = variation
            if product.shop_sku and product.shop_sku not in in_use:  # staff have changed the SKU in the shop
                variations[encode_id(product.shop_sku)] = variation
        listed = {encode_id(sku) for product in products for sku in (product.sku, product.shop_sku) if sku}
        self.handler.store.bundles.save_variations(self.name, variations, listed - variations.keys())

    def _clear_variations(self, current: Round) -> None:
        """Remove the units that are left under variations which now use their parent's stock, and ask for its count.

        The parent's quantity may or may not include them, or those that shipped under a variation's own SKU. This waits
        until the variations' own orders have shipped, because the count would include their units.
        """
        parent_ids = {sku: each.parent_id for sku, each in current.products.items() if not each.is_sold}
        stock = self.saleable.stock_of(parent_ids)
        levels = {sku: each.levels[each.untracked_at()] for sku, each in stock.items() if each.untracked_at()}
        left = {sku: level.on_hand for sku, level in levels.items() if level.on_hand > 0}
        if not levels:
            return
        reserved = {encode_id(sku) for _, row in self.store.units() for sku in row.uncounted}
        waiting = {parent_ids[sku] for sku, level in levels.items() if level.allocated or sku in reserved}
        ready = {each.id: sku for sku, each in current.products.items() if each.id not in waiting}
        idle = [sku for sku in levels if sku in current.rows and ready.get(parent_ids[sku]) in current.rows]
        for sku, shipped_at in self._uncounted_shipments(current, {sku: stock[sku] for sku in idle}).items():
            parent = current.rows[ready[parent_ids[sku]]]
            own = self.saleable.stock_of([parent.sku])[parent.sku]
            shipment = Period(earliest=shipped_at, latest=shipped_at)
            is_counted = any(level.corrections.include(shipment) for level in own.levels.values())
            if not (parent.problem or is_counted):
                problem = f"The stock of {decode_id(parent.sku)} may include units that shipped as {decode_id(sku)}"
                current.put(self._with_count_request(current, parent, own, problem))
        self._save(current)
        for sku, units in sorted(left.items()):
            row = current.rows.get(ready.get(parent_ids[sku], ""))
            if row is None or row.expected is None:
                continue
            if not row.problem:
                problem = (
                    f"The stock of {decode_id(row.sku)} may lack units that were recorded under its variations, such "
                    f"as {units} x {decode_id(sku)}"
                )
                current.put(self._with_count_request(current, row, self.saleable.stock_of([row.sku])[row.sku], problem))
                self._save(current)
            warehouse = stock[sku].untracked_at()
            command = AdjustStock(warehouse, decode_id(sku), -units, reason="counted in its parent", confirm=True)
            try:
                self.handler.execute(command, actor=f"shop:{self.name}")
            except CommandRefused as refusal:
                current.errors.append(f"cannot remove the stock of {command.sku}: {refusal}")

    def _uncounted_shipments(self, current: Round, stock: Mapping[str, SkuStock]) -> dict[str, datetime]:
        """Return when each of these untracked SKUs last shipped units that the shop did not deduct. Report each once."""
        after = {
            stock_stream(each.untracked_at(), sku): current.rows[sku].checked_version for sku, each in stock.items()
        }
        shipments = defaultdict[str, dict[str, datetime]](dict)  # by SKU and order ID
        for recorded in self.handler.store.read(after) if after else ():
            _, sku = warehouse_and_sku(recorded.stream)
            current.put(replace(current.rows[sku], checked_version=recorded.version))
            if isinstance(recorded.event, StockTrackingChanged):  # its own stock covered the earlier ones
                shipments[sku].clear()
            elif isinstance(recorded.event, StockShipped):
                order_id, _ = split_fulfillment_id(recorded.event.fulfillment_id)
                shipments[sku][order_id] = recorded.recorded_at
        latest: dict[str, datetime] = {}
        for sku, times in shipments.items():
            for order_ids in batches(sorted(times, key=times.__getitem__), PAGE):
                for view in read_views(self.handler.store, order_ids):
                    is_added_here = any(line.sku == sku and (line.bundle or line.edit) for line in view.placed.lines)
                    if is_added_here or not view.process.shop.last_read:
                        latest[sku] = times[view.order_id]
        return latest

    def _unsold_stock(self, products: Sequence[Product]) -> Iterator[str]:
        """Describe the stock that is recorded under a SKU which the shop's new orders do not get."""
        variations = {encode_id(each.sku) for each in products if not each.is_sold and each.quantity is None}
        for sku, stock in self.saleable.stock_of(variations).items():
            if units := _unallocated(stock):
                yield (
                    f"the shop does not offer the {units} x {decode_id(sku)} in stock, because that variation uses its "
                    "parent's stock. Turn on its Manage stock, or ship its open orders and then count all of them as "
                    f"the parent and none as {decode_id(sku)}"
                )
        on_sale = {product.sku for product in products}
        renamed = {
            encode_id(product.shop_sku): product
            for product in products
            if product.has_other_sku() and product.shop_sku not in on_sale
        }
        for sku, stock in self.saleable.stock_of(renamed).items():
            product = renamed[sku]
            if units := _unallocated(stock):
                yield (
                    f"the shop does not offer the {units} x {product.shop_sku} in stock, because its product with that "
                    f"SKU is {product.sku} here. If they are the same goods, ship the open orders for {product.shop_sku}, "
                    f"and then count all of them as {product.sku} and none as {product.shop_sku}. Otherwise give the "
                    "product another SKU in the shop"
                )

    def _confirmed(self, current: Round, *, is_first: bool) -> set[str]:
        """Return the SKUs that need a decision and whose figure is confirmed. Note the figures that are not yet."""
        has_unread = self.store.has_unread(self.name)
        confirmed = set()
        for sku, product in current.products.items():
            figure = product.quantity
            row = _weighed(current.rows.get(sku) or ShopStockRow(sku=sku), product)
            if not product.is_sold and figure is None:  # its earlier orders move another product's figure
                row = replace(row, moves=())
            if figure is None:
                if _is_settled(current.rows.get(sku), product):
                    current.put(row)
                else:
                    confirmed.add(sku)
                continue
            if not row.is_counted:
                row = replace(row, is_counted=True, is_new=not is_first)
            is_edit_possible = row.expected is not None and figure - row.expected != row.writing
            lag = self.calls.api.listing_lag * is_edit_possible
            if figures.agrees(row, figure):
                row = figures.accepted(row, figure, current.history)
            elif has_unread:
                row = replace(row, seen=None)
            elif row.seen != figure:
                row = replace(row, seen=figure, seen_at=current.now)
                current.needs_confirmation |= not lag
            elif row.seen_at and row.seen_at + lag <= current.now:
                confirmed.add(sku)
            current.put(row)
        return confirmed

    def _needs_switch(self, current: Round, sku: str, stock: SkuStock) -> bool:
        """Return whether to start or stop tracking. A SKU stays tracked if staff have only ever counted it here."""
        if stock.recipe:
            return False
        if current.products[sku].quantity is not None:
            return not stock.recorded_at or bool(stock.untracked_at())
        was_counted = sku in current.rows and current.rows[sku].is_counted
        return not stock.untracked_at() and (was_counted or not stock.recorded_at)

    def _switches(
        self,
        current: Round,
        skus: Sequence[str],
        stock: Mapping[str, SkuStock],
        units: Iterable[tuple[str, ShopOrderRow]],
    ) -> Iterator[SetTracking]:
        """Yield the commands that start or stop the tracking of these SKUs."""
        in_orders = self._deducted_on_shelf(units) if skus and not self.calls.api.stock_includes_orders else Counter()
        for sku in sorted(skus):
            product = current.products[sku]
            warehouse = stock[sku].untracked_at() or self._warehouse(stock[sku])
            if not warehouse:
                error = (
                    "cannot take a product's stock from the shop; set counter_warehouse to the warehouse that has it"
                )
                if error not in current.errors:
                    current.errors.append(error)
            elif product.quantity is None:
                yield SetTracking(warehouse, product.sku, on_hand=None)
            elif product.quantity > MAX_FIGURE:
                current.errors.append(f"cannot take the stock of {product.sku}, which exceeds {MAX_FIGURE:,} units")
            else:
                deducted = in_orders[sku]
                if stock[sku].untracked_at() and sku in current.rows:  # what staff typed includes the earlier orders
                    deducted = min(deducted, max(0, -sum(current.rows[sku].moves)))
                yield SetTracking(warehouse, product.sku, on_hand=max(0, product.quantity + deducted))

    def _switch(self, current: Round, commands: Sequence[SetTracking], listed_at: datetime) -> None:
        try:
            self.handler.execute(StockBatch(commands), actor=f"shop:{self.name}")
        except CommandRefused as refusal:
            current.errors.append(f"cannot take the stock from the shop: {refusal}")
            return
        for command in commands:
            sku = encode_id(command.sku)
            first = self._first_row(current, sku, listed_at)
            current.entries.append(self._describe(command, current.products[sku]))
            current.put(first)

    def _first_row(self, current: Round, sku: str, listed_at: datetime) -> ShopStockRow:
        """Return a row that starts from the product's present state."""
        product = current.products[sku]
        product_id = product.id if product.is_successor else ""
        earlier_weight_g = current.rows[sku].weight_g if sku in current.rows else 0
        row = _weighed(ShopStockRow(sku=sku, product_id=product_id, weight_g=earlier_weight_g), product)
        current.needs_confirmation |= product.weight_g is None  # the next read includes the weights
        if product.quantity is None:
            return row
        return figures.accepted(replace(row, is_counted=True, since=listed_at), product.quantity, current.history)

    def _describe(self, command: SetTracking, product: Product) -> Entry:
        if command.on_hand is None or product.quantity is None:
            return Entry(product.sku, "first stock", f"ships from {command.warehouse} without a count")
        detail = f"{command.on_hand} on hand at {command.warehouse}"
        if product.quantity < 0:
            detail += f"; the shop has oversold {-product.quantity}, which wait for a delivery"
        elif command.on_hand > product.quantity:
            detail += f", including {command.on_hand - product.quantity} for open orders"
        return Entry(product.sku, "first stock", detail)

    def _deducted_on_shelf(self, units: Iterable[tuple[str, ShopOrderRow]]) -> Counter[str]:
        """Return, by encoded SKU, the units that the shop has deducted for orders which have not shipped them yet."""
        only_in_shop = {
            row.shop_order_id: Counter({encode_id(sku): count for sku, count in row.uncounted.items()})
            for shop, row in units
            if shop == self.name
        }
        total = Counter[str]()
        for counts in only_in_shop.values():
            total += counts
        for order_ids in batches(self.store.unshipped_orders(), PAGE):
            views = [view for view in read_views(self.handler.store, order_ids) if view.process.shop.last_read]
            deductions = dict(self.store.deductions(self.name, [view.placed.shop_order_id for view in views]))
            for view in views:
                read = view.process.shop.last_read
                if not read or read.shop != self.name or view.order.is_ending():
                    continue
                key = view.placed.shop_order_id
                deducted = Counter(self._previewed.get(key, deductions.get(key))) - only_in_shop.get(key, Counter())
                unshipped = Counter[str]()
                for part in open_units(view.order, view.handed_over()):
                    unshipped[part.sku] += part.quantity
                total += deducted & unshipped
        return total

    def _compare_figures(
        self, current: Round, skus: Collection[str], stock: Mapping[str, SkuStock], listed_at: datetime
    ) -> None:
        """Decide on each confirmed figure: it is the first, explained, in doubt, or typed by staff."""
        products = [current.products[sku] for sku in skus]
        wanted = self.saleable.figures(self.name, products, self.store.units(), self.settings.safety_stock)
        ours = {encode_id(each.product.sku): each for each in wanted} if skus else {}
        for sku in sorted(skus):
            figure = current.products[sku].quantity
            row = current.rows.get(sku)
            if figure is None or row is None or row.expected is None:
                first = self._first_row(current, sku, listed_at)
                excess = -ours[sku].change_from(figure) if figure and sku in ours else 0
                is_contradicted = row and row.is_new and excess not in {0, self.settings.safety_stock}
                on_hand = sum(level.on_hand for level in stock[sku].levels.values())
                is_copied = current.products[sku].is_successor and figure == on_hand
                if row and row.problem and figure is not None:  # a successor inherits the request for a count
                    first = self._with_count_request(current, first, stock[sku], row.problem)
                elif is_contradicted and not is_copied:
                    first = self._listed(current, first, stock[sku], excess, "its stock was already recorded here")
                current.put(first)
                continue
            row = figures.without_finished_write(row, figure, current.now)
            expected = row.expected or 0
            difference = figure - expected
            is_bundle_without_stock = stock[sku].recipe and sku not in ours
            if difference and (row.writing or difference not in row.possible) and not is_bundle_without_stock:
                unpublished = ours[sku].change_from(expected) if sku in ours else 0
                doubt = figures.doubt(row, difference, current.history) or self._doubt(
                    stock[sku], difference, unpublished
                )
                if doubt:
                    row = self._listed(current, row, stock[sku], difference, doubt)
                else:
                    row = replace(row, unbooked=difference, booking=str(uuid4()), warehouse=self._warehouse(stock[sku]))
            elif row.writing:  # the shop may still execute it
                continue
            current.put(figures.accepted(row, figure, current.history))

    def _check_shop_restore(self, current: Round, stock: Mapping[str, SkuStock]) -> None:
        """List the typed changes instead of booking them, if the shop has lost the latest order that it once had."""
        typed = [row for row in current.changed.values() if row.unbooked]
        latest = self.store.latest_order(self.name) if typed else None
        if latest is None or self.calls.call(lambda: self.calls.api.read([latest])):
            return
        doubt = "the shop no longer has its latest order, and may have been restored"
        for row in typed:
            current.put(self._listed(current, replace(row, unbooked=0), stock[row.sku], row.unbooked, doubt))

    def _doubt(self, stock: SkuStock, difference: int, unpublished: int) -> str:
        """Return why a typed change cannot just be booked. `unpublished` is the change that we have yet to write."""
        if stock.recipe:
            return "it is a bundle, whose components have the stock"
        warehouse = self._warehouse(stock)
        if not warehouse:
            return "several warehouses have it"
        if difference * unpublished > 0:
            return "the same change may have been recorded here too"
        if difference > 0 and stock.levels[warehouse].incoming:
            return "this may be the expected delivery, which you must then receive first"
        if Comparison(recorded=stock.levels[warehouse].on_hand, difference=difference, since=Counter()).doubt():
            return "the change is unusually large"
        return ""

    def _listed(self, current: Round, row: ShopStockRow, stock: SkuStock, difference: int, doubt: str) -> ShopStockRow:
        """Return the row with a request for a count, because of a difference that was not booked."""
        sku = decode_id(row.sku)
        amount = f"{abs(difference)} x {sku} {'more' if difference > 0 else 'less'}"
        problem = f"The shop {self.name} has {amount} than expected. This was not booked, because {doubt}"
        return self._with_count_request(current, row, stock, problem)

    def _with_count_request(self, current: Round, row: ShopStockRow, stock: SkuStock, problem: str) -> ShopStockRow:
        """Return the row with a request to count the product, or the first component of a bundle."""
        current.entries.append(Entry(decode_id(row.sku), "problem", problem))
        count_sku = stock.recipe[0].sku if stock.recipe else row.sku
        warehouse = self._warehouse(stock)
        return replace(row, problem=problem, problem_since=current.now, count_sku=count_sku, warehouse=warehouse)

    def _book_typed(self, current: Round) -> None:
        for row in [row for row in current.rows.values() if row.unbooked]:
            sku = decode_id(row.sku)
            command = AdjustStock(row.warehouse, sku, row.unbooked, reason="changed in the shop")
            booked = replace(row, unbooked=0, booking="")
            try:
                self.handler.execute(command, actor=f"shop:{self.name}", key=row.booking)
            except CommandRefused as refusal:
                stock = self.saleable.stock_of([row.sku])[row.sku]
                booked = self._listed(current, booked, stock, row.unbooked, f"Orderwright refused it: {refusal.reason}")
            else:
                self.store.wake_problems(self.name)  # a counter sale may have lacked these units
                current.entries.append(
                    Entry(sku, "stock", f"{row.unbooked:+} at {row.warehouse}, as typed in the shop")
                )
            current.put(booked)
            self._save(current)

    def _end_counted_problems(self, current: Round) -> None:
        listed = [row for row in current.rows.values() if row.problem]
        stock = self.saleable.stock_of({row.count_sku for row in listed})
        for row in listed:
            corrections = [level.corrections for level in stock[row.count_sku].levels.values()]
            counts = [each.counted_at for each in corrections if each.counted_at]
            if row.problem_since and any(at > row.problem_since for at in counts):
                current.put(replace(row, problem="", problem_since=None, count_sku=""))

    def _warehouse(self, stock: SkuStock) -> str:
        """Return the warehouse whose stock the shop's figure changes, or "" if that is not clear."""
        chosen = [self.settings.counter_warehouse] if self.settings.counter_warehouse else []
        candidates = chosen or stock.recorded_at or self.saleable.warehouses
        return candidates[0] if len(candidates) == 1 and candidates[0] in self.saleable.warehouses else ""

    def _save(self, current: Round) -> None:
        if self.lease and current.changed:
            self.store.save_stock(self.name, current.changed.values(), {}, self.lease.guard)
            current.changed = {}


def _weighed(row: ShopStockRow, product: Product) -> ShopStockRow:
    """Return the row with the product's weight, if this read has it."""
    return replace(row, weight_g=row.weight_g if product.weight_g is None else product.weight_g)


def _unallocated(stock: SkuStock) -> int:
    return max(0, sum(level.unallocated() for level in stock.levels.values() if level.is_tracked))


def _is_settled(row: ShopStockRow | None, product: Product) -> bool:
    if row is None:
        return False
    return not row.is_counted if product.quantity is None else figures.agrees(row, product.quantity)
