"""Apply the counts of many SKUs: review them all first, then record them in batches."""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from functools import partial

from orderwright.application.back_office.stock.count_stock import CountHistory, CountStock
from orderwright.application.pipeline.commands.handler import CommandHandler
from orderwright.application.pipeline.commands.repetitions import is_callers_key, with_repetition_doubt
from orderwright.application.pipeline.commands.result import CommandResult, Effect, refuse_doubts
from orderwright.application.pipeline.commands.similar_skus import spelling_doubts, with_doubt
from orderwright.application.pipeline.commands.stock_changes import needs_orders
from orderwright.application.pipeline.commands.stock_command import BATCH_SIZE, StockBatch, StockContext
from orderwright.application.pipeline.commands.stock_handler import StockHandler
from orderwright.application.pipeline.damaged_orders import DamagedOrder
from orderwright.application.support.concurrency.batches import batches
from orderwright.domain.errors import CommandRefused
from orderwright.domain.stock.counts import is_large_loss
from orderwright.domain.text import Text


@dataclass(slots=True)
class CountedSku:
    """The outcome for one SKU. `refusal` is set if it was skipped, and `losing_orders` lose allocated units."""

    command: CountStock
    recorded: int = 0  # the units on hand at the time of the count, according to the records
    difference: int = 0
    notice: str = ""
    has_remark: bool = False  # see `Assessment`
    doubt: str = ""  # why it needs confirmation, even if it has it
    is_repeat: bool = False  # the count is already recorded
    is_recorded: bool = False  # this run has recorded it
    affects_parcels: bool = False  # its write-off may change orders, so it needs its own transaction
    refusal: CommandRefused | None = None
    losing_orders: Sequence[str] = ()


@dataclass(slots=True)
class CountRun:
    """The counts of one file. Those without a time count as made when the review starts."""

    handler: CommandHandler
    actor: str
    key: str
    skus: list[CountedSku] = field(default_factory=list)

    def review(self, counts: Sequence[CountStock], on_progress: Callable[[int, int], None]) -> None:
        """Compare the counts with the records, without changing anything."""
        started = self.handler.now()
        for batch in batches(counts, BATCH_SIZE):
            for sku in self._review(batch):
                sku.command = replace(sku.command, at=sku.command.at or started)
                self.skus.append(sku)
            on_progress(len(self.skus), len(counts))

    def doubt(self) -> str:
        """Return why the counts as a whole need confirmation. A failed export often lists every SKU with 0."""
        recorded = sum(sku.recorded for sku in self.skus)
        lost = -sum(sku.difference for sku in self.skus if sku.difference < 0)
        if len(self.skus) > 1 and is_large_loss(lost, recorded):
            return f"the counts write off {lost} of the {recorded} recorded units"
        return ""

    def record(self, on_progress: Callable[[int, int], None], *, dry_run: bool) -> None:
        """Record the reviewed counts. A dry run only finds the orders that would lose units."""
        with self.handler.batching_wakeups() as handler:
            self._record(handler, on_progress, dry_run=dry_run)

    def _record(self, handler: CommandHandler, on_progress: Callable[[int, int], None], *, dry_run: bool) -> None:
        key = str(self.key)  # not a `GeneratedKey`, because the review shows what a repeated count changes
        execute = partial(handler.execute, actor=self.actor, key=key, dry_run=dry_run)
        pending = [sku for sku in self.skus if not (sku.refusal or sku.is_repeat)]
        done = 0
        for batch in batches(pending, BATCH_SIZE):
            separate = [sku for sku in batch if sku.affects_parcels]
            together = [sku.command for sku in batch if not sku.affects_parcels]
            if together and not dry_run:
                try:
                    execute(StockBatch(together))
                except CommandRefused:  # something has changed since the review
                    separate = list(batch)
                else:
                    for sku in batch:
                        sku.is_recorded = not sku.affects_parcels
            for sku in separate:
                _record_one(sku, execute)
                sku.is_recorded = not (dry_run or sku.refusal)
            done += len(batch)
            on_progress(done, len(pending))

    def _review(self, counts: Sequence[CountStock]) -> Iterator[CountedSku]:
        stock = self.handler.stock_handler(actor=self.actor, key=self.key, dry_run=True)
        booked = stock.booked(counts)
        _, context = stock.context(counts)
        history = CountHistory(counts, context)
        doubts = spelling_doubts(counts, context)
        for count, earlier in zip(counts, booked, strict=True):
            if not earlier:
                yield _assess(count, stock, history, context, doubts.get(count.sku))
            elif conflict := count.conflict(earlier):
                yield CountedSku(count, refusal=CommandRefused(Text("it ", conflict)))
            else:
                yield CountedSku(count, is_repeat=True)


def _assess(
    count: CountStock, handler: StockHandler, history: CountHistory, context: StockContext, doubt: str | None
) -> CountedSku:
    """Return what one count would change, or why it would be refused."""
    sku = CountedSku(count)
    try:
        handler.require_tracked(count)
        assessment = history.assess(count)
        sku.recorded = assessment.comparison.recorded
        sku.difference = assessment.comparison.difference
        plan = with_doubt(assessment.plan, doubt)
        # The time that `review` adds would hide a repetition from the handler.
        if not (is_callers_key(handler.key) or count.is_dated()):
            plan = with_repetition_doubt(replace(count, confirm=False), plan, context)
        sku.doubt = plan.doubt
        if not count.confirm:
            refuse_doubts([plan.doubt], Effect())
    except CommandRefused as refusal:
        return replace(sku, refusal=refusal.with_traceback(None))
    sku.notice = plan.notice
    sku.has_remark = assessment.has_remark
    sku.affects_parcels = needs_orders(plan, context.stock)
    sku.is_repeat = not plan.changes
    return sku


def _record_one(sku: CountedSku, execute: Callable[[CountStock], CommandResult]) -> None:
    try:
        result = execute(sku.command)
    except CommandRefused as refusal:
        sku.refusal = refusal.with_traceback(None)
        return
    except DamagedOrder as error:  # the count would take units from that order
        sku.refusal = CommandRefused(str(error))
        return
    sku.difference = sum(change.quantity for change in result.effect.stock)
    sku.notice = result.notice
    sku.is_repeat = not result.applied
    sku.losing_orders = result.effect.other_orders if sku.difference < 0 else ()
