"""Receive, count or transfer many SKUs from pasted or uploaded lines, after one preview.

The preview's form holds the lines and a hash of their changes and doubts, so the server stores nothing between the
requests, and the operator confirms only the doubts that the page showed. A delivery or transfer is one transaction. A
count can take several, so an interrupted one lists what was recorded.
"""

import re
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing
from dataclasses import dataclass, field, replace
from enum import StrEnum
from functools import partial
from hashlib import sha256
from typing import cast

from werkzeug.datastructures import ImmutableMultiDict

from orderwright.application.back_office.stock.commands import ReceiveStock, similar_deliveries
from orderwright.application.back_office.stock.count_batches import CountedSku, CountRun
from orderwright.application.back_office.stock.count_file import CountFile
from orderwright.application.back_office.stock.count_stock import CountStock
from orderwright.application.back_office.stock.products import save_names
from orderwright.application.back_office.stock.stock_csv import (
    NAME,
    ColumnNames,
    StockTable,
    describe_sums,
    merge_rows,
    pasted_table,
    product_names,
    skip_totals,
)
from orderwright.application.pipeline.commands.result import SUMMARY_LINES, EffectChanged
from orderwright.application.pipeline.commands.similar_skus import spelling_doubts
from orderwright.application.pipeline.commands.stock_command import (
    BATCH_SIZE,
    StockBatch,
    StockContext,
    StockQuantityCommand,
)
from orderwright.application.support.files.text_files import MemoryFile, TextLines, UnreadableTextError
from orderwright.application.support.files.xlsx_reader import table_lines
from orderwright.domain.errors import CommandRefused, Transient, reason_text
from orderwright.domain.event_summary_formatting import format_count
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.redaction import redact_repr
from orderwright.entrypoints.web.dashboard.form_parsing import idempotency_key, upload_encoding
from orderwright.entrypoints.web.dashboard.views import Page, Redirect, RequestContext, ViewResult

MAX_LINES = BATCH_SIZE
MAX_BYTES = 200_000  # the preview's form must fit into a request even if every byte is percent-encoded
LIMIT = f"{MAX_LINES:,} lines and {MAX_BYTES // 1000} kB"
_STATUS = {"changed": 409, "interrupted": 503}
_FORM_FIELDS = {"encoding", "warehouse", "destination", "delivery", "part", "date", "packed_included"}


class State(StrEnum):
    """What became of a line. Pages list the lines in this order."""

    SKIPPED = "skipped"
    PENDING = "pending"
    BOOKED = "booked"
    REPEAT = "already booked"


@redact_repr("note")
@dataclass(slots=True)
class Line:
    """All rows of one SKU. `change` is what they add to the stock on hand."""

    sku: str
    units: int
    state: State = State.PENDING
    has_units: bool = True
    on_hand: int = 0
    change: int = 0
    unknown: str = ""
    note: str = ""
    doubt: str = ""
    losing_orders: Sequence[str] = ()


def has_lines(context: RequestContext) -> bool:
    """Return whether the form has lines or a file instead of one SKU. Refuse a form that has both."""
    request = context.request
    is_filled = bool(request.files.get("file") or request.form.get("lines", "").strip())
    has_quantity = bool(request.form.get("quantity", "").strip())
    if is_filled and has_quantity:
        raise CommandRefused("enter either one SKU or many lines; clear this field or the lines", field="quantity")
    if not (is_filled or has_quantity or request.form.get("sku")):
        raise CommandRefused("enter a SKU and its units, or many lines", field="sku")
    return is_filled


def ask_about_picked_units(counts: Sequence[CountStock], context: StockContext) -> None:
    """Make the form ask whether the counts include picked units. Only allocated units can have been picked."""
    for count in counts:
        if count.packed_included is None and context.stock[count.stream()].allocated:
            problem = f"orders have units of {count.sku}; say whether you counted those that are picked or packed"
            raise CommandRefused(problem, field="packed_included")


def starts_tracking(counts: Sequence[CountStock], context: StockContext) -> bool:
    """Return whether a SKU is new at its warehouse or not tracked, which even a count without a difference changes."""
    streams = [count.stream() for count in counts]
    return not all(context.stock.version(stream) and context.stock[stream].is_tracked for stream in streams)


@dataclass(slots=True)
class StockLines:
    """The lines of one request. `create` makes a command from a warehouse, a SKU and a quantity."""

    context: RequestContext
    create: Callable[[str, str, int], StockQuantityCommand]
    subject: str
    action: str
    """The preview's heading, with `{units}` in place of the total."""
    is_count: bool = False
    reads_names: bool = False
    names: dict[str, str] = field(default_factory=dict)
    lines: list[Line] = field(default_factory=list)
    warnings: list[str] = field(default_factory=list)
    similar_ids: Sequence[str] = ()
    rows_without_sku: int = 0
    doubt: str = ""
    """The doubt about the lines as a whole."""
    needs_review: bool = True

    def confirm(self, success: str) -> ViewResult:
        """Book the lines if their changes are the confirmed ones. Otherwise show the preview."""
        try:
            self._read(self._text())
            book = self._review()
        except UnreadableTextError as error:
            raise CommandRefused(str(error), field="lines") from None
        except CommandRefused as error:
            if error.field in _FORM_FIELDS:
                raise
            names_no_line = error.field in {"quantity", MemoryFile.NAME}
            raise CommandRefused(
                reason_text(error) if names_no_line else reason_text(error, with_field=True), field="lines"
            ) from None
        confirmed = self.context.request.form.get("confirmed")
        pending = self._in(State.PENDING)
        digest = self._digest(pending)
        if confirmed and self._in(State.REPEAT) and not pending:
            return self._redirect("These lines were already booked, and were not booked again.")
        needs_review = (self.needs_review and confirmed is not None) or self._doubts(pending)
        if not pending or (needs_review and confirmed != digest):
            return self._page("changed" if confirmed else "preview")
        try:
            save_names(self.context.runtime.queries.products.catalog, self.names)
            book()
        except EffectChanged:
            return self._page("changed")
        except Transient:
            return self._page("interrupted")
        if self._digest(pending) != digest:  # another change came between two transactions of a count
            return self._page("different")
        return self._redirect(f"{success} You confirmed: {self._summary(pending)}.")

    def _text(self) -> str:
        """Return the file or else the pasted lines. Put them into the form, which the next page submits again."""
        request = self.context.request
        text = re.sub(r"\r\n?", "\n", request.form.get("lines", "")).rstrip("\n") + "\n"
        if upload := request.files.get("file"):
            if text.strip():
                self.warnings.append("the file replaces the pasted lines")
            file = table_lines(MemoryFile(upload.read()), upload_encoding(request))
            text = "\n".join(_until_over_limit(file))
            text += "" if file.ends_mid_line else "\n"  # the reader warns of a file that may be cut off
            self.warnings += file.notices
        if len(text.encode()) > MAX_BYTES or text.strip().count("\n") > MAX_LINES:
            raise CommandRefused(f"the limit is {LIMIT}; split the lines and submit each part")
        request.form = ImmutableMultiDict({**request.form.to_dict(), "lines": text})
        return text

    def _read(self, text: str) -> None:
        """Make one line per SKU, and skip those that cannot be booked. As in the CLI, an unusable row skips its SKU."""
        form = self.context.request.form
        warehouse = form.get("warehouse", "")
        names = ColumnNames(form.get("sku_column", "").strip(), form.get("quantity_column", "").strip())
        file = pasted_table(text, known=self.context.runtime.queries.products.known, has_header=any(names))
        extra_columns = [NAME] if self.reads_names else []
        table: CountFile | StockTable = StockTable(file, "quantity", extra_columns, warehouse=warehouse, names=names)
        if self.is_count:
            table = CountFile(path=file, warehouse=warehouse, names=names)
        rows = skip_totals(table, known=self.context.runtime.queries.products.existing)
        merged = merge_rows(rows)
        if not rows:
            raise CommandRefused("no line has a SKU and a quantity")
        self.warnings += table.warnings
        self.rows_without_sku = table.rows_without_sku
        problems = {row.sku: row.problem for row in rows if row.problem}
        if sums := describe_sums(row for row in rows if row.sku not in problems):
            self.warnings.append(sums)
        negative = {row.sku for row in rows if row.units < 0}
        unknown = self.context.runtime.queries.products.unknown([decode_id(row.sku) for row in merged])
        for row in merged:
            line = Line(decode_id(row.sku), row.units, unknown=unknown.get(decode_id(row.sku), ""))
            if row.sku in problems:
                line.note = f"this SKU {problems[row.sku]}"
                line.has_units = False
            elif row.sku in negative:
                line.note = "a quantity is negative"
            elif not row.units and not self.is_count:
                line.note = "the quantity is 0"
            if line.note or (line.unknown and "new_skus" not in form):
                line.state = State.SKIPPED
            self.lines.append(line)
        booked = {line.sku for line in self._in(State.PENDING)}
        self.names = product_names(row for row in rows if decode_id(row.sku) in booked)

    def _review(self) -> Callable[[], object]:
        """Find each line's change with a dry run. Return the function that books these changes."""
        lines = self._in(State.PENDING)
        commands = [self.create(self.context.request.form["warehouse"], line.sku, line.units) for line in lines]
        if not commands:
            return lambda: None
        handler = self.context.runtime.handler()
        actor = self.context.user.actor
        key = idempotency_key(self.context.request)
        stock_handler = handler.stock_handler(actor=actor, key=key, dry_run=True)
        resolved = stock_handler.resolved(commands)
        _, stock = stock_handler.context(resolved)
        for line, command in zip(lines, resolved, strict=True):
            line.on_hand = stock.stock[command.stream()].on_hand
        if self.is_count:
            counts = cast("list[CountStock]", commands)
            ask_about_picked_units(counts, stock)
            book = self._review_counts(CountRun(handler, actor, key), counts, lines)
            has_warning = self.warnings or self.rows_without_sku or self._in(State.SKIPPED)
            self.needs_review = bool(
                has_warning or any(line.change for line in lines) or starts_tracking(counts, stock)
            )
            return book
        doubts = spelling_doubts(resolved, stock)
        for line, command in zip(lines, resolved, strict=True):
            line.doubt = doubts.get(command.sku, "")
        reviewed = [replace(command, confirm=bool(line.doubt)) for line, command in zip(lines, commands, strict=True)]
        execute = partial(handler.execute, StockBatch(reviewed), actor=actor, key=key)
        effect = execute(dry_run=True).effect
        new = []
        for line, command, earlier in zip(lines, resolved, stock_handler.booked(commands), strict=True):
            if earlier:
                line.state = State.REPEAT
            else:
                new.append(command)
        plans = type(new[0]).plan(new, stock) if new else ()
        changes = Counter[tuple[str, str]]()  # several variations can change the stock of one parent
        for change in effect.stock:
            changes[change.warehouse, change.sku] += change.quantity
        for line, command, plan in zip(self._in(State.PENDING), new, plans, strict=True):
            line.change = changes[command.warehouse, command.sku]
            line.note = plan.notice or ("" if command.sku == line.sku else f"booked as {command.sku}")
        if receipts := [command for command in new if isinstance(command, ReceiveStock)]:
            self.similar_ids = similar_deliveries(receipts, stock)
        if len(new) < len(commands):
            remedy = "their delivery note number" if isinstance(commands[0], ReceiveStock) else "a new transfer ID"
            self.warnings.append(f"a SKU is booked once per ID; for further units, enter {remedy}")
        return partial(execute, expect=effect)

    def _review_counts(self, run: CountRun, counts: list[CountStock], lines: list[Line]) -> Callable[[], None]:
        def record(*, dry_run: bool) -> None:
            try:
                run.record(lambda *_: None, dry_run=dry_run)
            finally:
                for line, sku in zip(lines, run.skus, strict=True):
                    _update(line, sku)

        run.review([replace(count, confirm=True) for count in counts], lambda *_: None)
        for sku in run.skus:
            if sku.refusal and sku.refusal.field == "packed_included":
                raise sku.refusal
            sku.command = replace(sku.command, confirm=bool(sku.doubt))  # a line that becomes doubtful later is skipped
        self.doubt = run.doubt()
        record(dry_run=True)
        return partial(record, dry_run=False)

    def _in(self, state: State) -> list[Line]:
        return [line for line in self.lines if line.state is state]

    def _summary(self, lines: Sequence[Line]) -> str:
        units = format_count(sum(line.units for line in lines), "unit")
        return self.action.replace("{units}", f"{units} of {format_count(len(lines), 'SKU')}")

    def _doubts(self, lines: Sequence[Line]) -> list[str]:
        doubts = [self.doubt, *(line.doubt for line in lines)]
        return [str(doubt) for doubt in doubts if doubt]

    def _digest(self, lines: Sequence[Line]) -> str:
        """Leave out the stock on hand, so that a parcel that ships during the review does not require another one.

        A count's note states that stock. A receipt's note says, for example, that the units are no longer expected.
        """
        changes = [
            (line.sku, line.units, line.change, line.losing_orders, "" if self.is_count else line.note)
            for line in lines
            if line.state is not State.SKIPPED
        ]
        return sha256(ascii((self.subject, self.action, changes, self._doubts(lines))).encode()).hexdigest()

    def _redirect(self, message: str) -> Redirect:
        skipped = [line.sku for line in self._in(State.SKIPPED)]
        if any(line.unknown and line.state is not State.SKIPPED for line in self.lines):
            message += " New products can take a moment to appear."
        if skipped:
            more = f" and {len(skipped) - SUMMARY_LINES} more" if len(skipped) > SUMMARY_LINES else ""
            message += f" Skipped: {', '.join(skipped[:SUMMARY_LINES])}{more}."
        if self.rows_without_sku:
            message += f" Skipped {format_count(self.rows_without_sku, 'row')} without a SKU."
        has_skipped = bool(skipped or self.rows_without_sku)
        return Redirect(message, "stock", {"warehouse": self.context.request.form["warehouse"]}, has_skipped)

    def _page(self, outcome: str) -> Page:
        pending = self._in(State.PENDING)
        skus = [line.sku for line in self.lines]
        form = self.context.request.form
        can_add_skus = "new_skus" not in form and "destination" not in form  # a transfer needs existing stock
        is_interrupted = outcome == "interrupted"  # the database may still be unavailable
        data = {
            "outcome": outcome,
            "subject": self.subject,
            "summary": self._summary(pending) if pending else "",
            "is_count": self.is_count,
            "lines": sorted(
                self.lines, key=lambda line: (list(State).index(line.state), not line.doubt, not line.change)
            ),
            "doubt": self.doubt,
            "doubtful_lines": sum(bool(line.doubt) for line in pending),
            "changes": [line.change for line in pending],
            "totals": {state.value: len(self._in(state)) for state in State},
            "names": {} if is_interrupted else self.context.runtime.queries.products.names(skus) | self.names,
            "warnings": self.warnings,
            "similar_ids": self.similar_ids,
            "offers_new_skus": can_add_skus and any(line.unknown for line in self.lines),
            "fields": {**form.to_dict(), "confirmed": self._digest(pending)},
        }
        return Page("stock_lines.html", data, _STATUS.get(outcome, 200))


def _until_over_limit(file: TextLines) -> Iterator[str]:
    """Stop reading once the lines exceed a limit, because parsing a large workbook takes seconds."""
    filled = size = 0
    with closing(iter(file)) as lines:
        for line in lines:
            yield line
            filled += bool(line.strip())
            size += len(line) + 1
            if filled > MAX_LINES + 1 or size > MAX_BYTES + 1:  # the header and the last line break do not count
                return


def _update(line: Line, count: CountedSku) -> None:
    """Copy the outcome of a count. Its notice is shown only if it says more than the old and the new stock."""
    is_plain = line.on_hand + count.difference == line.units and not count.has_remark
    if not count.is_repeat:
        line.change = count.difference
        line.losing_orders = count.losing_orders
        line.note = "" if is_plain else count.notice
        line.doubt = count.doubt
    if count.refusal:
        line.state = State.SKIPPED
        line.note = reason_text(count.refusal)
    elif count.is_recorded:
        line.state = State.BOOKED
    elif count.is_repeat:
        line.state = State.REPEAT
