"""Read orders from a file that an online shop exported, and submit them to the fulfillment pipeline.

If an order was imported earlier and has since changed in the shop, the importer flags the order for an operator to
review. The same happens if the newer export was imported first; see `skipped_orders.py`.
"""

import time
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, tzinfo

from orderwright.application.back_office.orders.flag_shop_change import FlagShopChange
from orderwright.application.connectors.imports.converted_batch import ConvertedBatch, ValidOrder
from orderwright.application.connectors.imports.order_conversion import ShopOrder
from orderwright.application.connectors.imports.order_file import OrderFile
from orderwright.application.connectors.imports.skipped_orders import SkippedOrders
from orderwright.application.pipeline.commands.handler import CommandHandler
from orderwright.application.pipeline.intake.imported_orders import ImportedOrders, ShopReference, is_from_other_shop
from orderwright.application.pipeline.intake.outcomes import Accepted, AlreadyKnown, Outcome, Refused
from orderwright.application.pipeline.intake.submit_file import Acceptor, Stop, SubmitSettings, store_with_retries
from orderwright.application.pipeline.intake.submit_report import SubmitReport, Tally, Writer
from orderwright.application.pipeline.ports.store import NO_STREAM
from orderwright.application.pipeline.submission import FieldError, OrderSubmission, content_hash
from orderwright.application.support.files.json_stream_splitter import NumberedLine
from orderwright.domain.id_encoding import decode_id, encode_id
from orderwright.domain.order import HoldPlaced, OrderClosed, OrderPlaced
from orderwright.domain.process import order_stream
from orderwright.domain.process.core.events import ShopChange
from orderwright.domain.process.shops.changes import can_still_ship, has_shipped
from orderwright.domain.streams import require_order_id

_OTHER_SHOP = FieldError(
    field="order_id", reason="belongs to another shop's order; import this shop with an --id-prefix"
)
_OTHER_TOTAL = FieldError(field="total", reason="differs from the total of the order that was imported earlier")
_OTHER_ID = (
    "the order was already imported under another ID, which it keeps; use the same --id-prefix for every import "
    "from a shop. If this is another shop, give it a different `shop` name in its mapping"
)
_SEE_CHANGES = "see `orderwright attention list --kind shop_change`"
_STILL_ACTIVE = "the version imported earlier is still active; to stop it, use `orderwright orders hold`"


@dataclass(frozen=True, slots=True, kw_only=True)
class Importer:
    """Submits the batches of one file. Every step is idempotent, so an interrupted import can be repeated."""

    file: OrderFile
    intake: Acceptor
    skipped: SkippedOrders
    handler: CommandHandler
    settings: SubmitSettings
    zone: tzinfo

    def submit_all(
        self, *, rejects: Writer | None, on_progress: Callable[[SubmitReport], None], stop: Stop
    ) -> SubmitReport:
        """Submit the file in this process, within the rate limit."""
        tally, rate, next_at = Tally(), self.settings.rate, 0.0
        for records in self.file.batches(self.settings.batch_size):
            if tally.stopped or stop.wait(max(0.0, next_at - time.monotonic())):
                break
            started_at = time.monotonic()
            tally.add(report := self.submit_batch(records, rejects=rejects, stop=stop))
            next_at = started_at + (report.accepted / rate if rate else 0)
            on_progress(tally.report())
        tally.interrupted = stop.is_set()
        return tally.report()

    def submit_batch(self, lines: Sequence[NumberedLine], *, rejects: Writer | None, stop: Stop) -> SubmitReport:
        """Convert, store and count one batch."""
        batch = ConvertedBatch(self.file, lines, rejects)
        tally = batch.tally
        outcomes = store_with_retries(lambda: self._store(batch), len(batch.valid), self.settings, tally, stop)
        for order, outcome in zip(batch.valid, outcomes, strict=False):
            if isinstance(outcome, Refused):
                batch.reject(order.record, outcome.order_id, outcome.errors, is_known=outcome.is_known)
            tally.accepted += isinstance(outcome, Accepted)
            tally.already_known += isinstance(outcome, AlreadyKnown)
        return tally.report()

    def _store(self, batch: ConvertedBatch) -> list[Outcome]:
        self.skipped.record(order for _, order in batch.skipped)
        unknown = self._flag_unsubmitted(batch)  # first, so that cancellations are flagged even if intake is closed
        outcomes = self._accept(batch) if batch.valid else []
        imported, _ = self._load(o.order_id for o in outcomes if o.order_id and not isinstance(o, Accepted))
        for index, order in enumerate(batch.valid):
            if placed := imported.get(outcomes[index].order_id or ""):
                outcomes[index] = self._compare(order, placed, outcomes[index], batch.tally)
        for record, skipped in unknown:
            batch.warn_if_unshipped_items(record, skipped)
        return outcomes

    def _accept(self, batch: ConvertedBatch) -> list[Outcome]:
        """Store the valid orders. Those that an export showed as cancelled, refunded or fulfilled start on hold."""
        self.skipped.load([order.converted for order in batch.valid])
        outcomes = list(self.intake.accept([order.submission for order in batch.valid]))
        new = [
            order.converted
            for order, outcome in zip(batch.valid, outcomes, strict=True)
            if isinstance(outcome, Accepted)
        ]
        for flag in self.skipped.load(new):
            self.handler.execute(flag, actor="import")  # applies only if a concurrent import has just recorded it
            batch.tally.flagged += 1
            batch.tally.warn(
                f"the order is on hold, because another export showed it as {flag.change.label}; {_SEE_CHANGES}",
                flag.order_id,
            )
        return outcomes

    def _flag_unsubmitted(self, batch: ConvertedBatch) -> list[tuple[NumberedLine, ShopOrder]]:
        """Flag imported orders that are now skipped or do not add up. Return the other skipped orders."""
        earlier = ImportedOrders(self.handler.store, [order.shop_order_number for _, order in batch.skipped], self.zone)
        skipped = [(record, _with_stored_id(order, earlier)) for record, order in batch.skipped]
        imported, closed = self._load([*(order.order_id for _, order in skipped), *batch.mismatched, *batch.invalid])
        unknown = []
        for record, order in skipped:
            placed = imported.get(order.order_id)
            if placed is None or is_from_other_shop(order.shop_order_id, placed):
                unknown.append((record, order))
            else:
                self._flag_skipped(order, batch.tally, is_closed=order.order_id in closed)
        # These orders are not held, because forgetting an option such as --sku-from-name would hold every order.
        for order_id in sorted((imported.keys() - closed).intersection(batch.invalid)):
            batch.tally.warn(f"this version of the order was rejected, but {_STILL_ACTIVE}", order_id)
        for order_id, reason in batch.mismatched.items():
            if order_id in imported:
                self._flag(FlagShopChange(order_id, change=ShopChange.EDITED, revision=reason), batch.tally)
        return unknown

    def _flag_skipped(self, order: ShopOrder, tally: Tally, *, is_closed: bool) -> None:
        for change in order.changes:
            if change.suggests_refund or not is_closed:
                revision = order.refund_revision if change is ShopChange.PARTIALLY_REFUNDED else ""
                flag = FlagShopChange(order.order_id, change=change, revision=revision, content=order.digest)
                self._flag(flag, tally)

    def _compare(self, order: ValidOrder, placed: OrderPlaced, outcome: Outcome, tally: Tally) -> Outcome:
        submission, order_id = order.submission, decode_id(placed.order_id)
        if order_id != submission.order_id:
            tally.warn(_OTHER_ID, order_id)
        if is_from_other_shop(order.converted.shop_order_id, placed):
            return Refused(order_id=order_id, errors=(_OTHER_SHOP,))
        if submission.currency == placed.total.currency and submission.total != placed.total.amount:
            outcome = Refused(order_id=order_id, errors=(_OTHER_TOTAL,), is_known=True)
        if isinstance(outcome, Refused) and outcome.is_known:
            self._flag(FlagShopChange(order_id, change=ShopChange.EDITED, revision=content_hash(submission)), tally)
        elif self._has_other_amount_to_collect(submission, placed):
            revision = f"cash on delivery {submission.cash_on_delivery}"
            self._flag(FlagShopChange(order_id, change=ShopChange.EDITED, revision=revision), tally)
        return outcome

    def _has_other_amount_to_collect(self, submission: OrderSubmission, placed: OrderPlaced) -> bool:
        """Return whether the customer of an unshipped cash on delivery order has paid since its import."""
        is_comparable = submission.currency == placed.total.currency or not submission.cash_on_delivery
        if not is_comparable or placed.cash_on_delivery in {0, submission.cash_on_delivery}:
            return False
        view = self.handler.load_order(placed.order_id).view
        return can_still_ship(view) or not has_shipped(view)

    def _flag(self, command: FlagShopChange, tally: Tally) -> None:
        result = self.handler.execute(command, actor="import")
        if not result.applied:
            return
        view = self.handler.load_order(encode_id(command.order_id)).view
        if view.process.shop_changes[-1].needs_review:
            advice = _SEE_CHANGES
        elif HoldPlaced.__name__ in result.events:
            advice = "its replacement is on hold; see `orderwright attention list --kind hold`"
        elif view.placed.cash_on_delivery and not (has_shipped(view) or can_still_ship(view)):
            advice = (
                "the customer may have paid for cancelled goods; see `orderwright attention list --kind money_owed`"
            )
        else:
            return
        tally.flagged += 1
        tally.warn(f"the order was {command.change.label} in the shop after its import; {advice}", command.order_id)

    def _load(self, order_ids: Iterable[str]) -> tuple[Mapping[str, OrderPlaced], set[str]]:
        """Return those of the orders that were imported earlier, and the IDs of the closed ones."""
        streams = {order_stream(encode_id(order_id)): NO_STREAM for order_id in order_ids}
        imported, closed = {}, set()
        for recorded in self.handler.store.read(streams) if streams else ():
            if isinstance(recorded.event, OrderPlaced) and recorded.event.shop_order_id:
                imported[decode_id(recorded.event.order_id)] = recorded.event
            elif isinstance(recorded.event, OrderClosed):
                closed.add(decode_id(require_order_id(recorded.stream)))
        return imported, closed


def _with_stored_id(order: ShopOrder, earlier: ImportedOrders) -> ShopOrder:
    ordered_at = order.ordered_at and order.ordered_at.astimezone(UTC).replace(microsecond=0)  # as it is stored
    reference = ShopReference(
        shop=order.shop, number=order.shop_order_number, shop_order_id=order.shop_order_id, ordered_at=ordered_at
    )
    order_id = earlier.stored_id(order.order_id, reference)
    return order if order_id == order.order_id else replace(order, order_id=order_id)
