"""Convert batches of imported orders to Orderwright's format. Classify each order as valid, skipped or rejected.

This needs no database. The importer stores the batches, whereas dry runs and the demo only `preview` them.
"""

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any, NamedTuple

from orderwright.application.connectors.imports.amount_inference import TotalMismatch
from orderwright.application.connectors.imports.order_conversion import ShopOrder, SkipReason
from orderwright.application.connectors.imports.order_file import OrderFile
from orderwright.application.pipeline.intake.submit_report import RejectedLine, SubmitReport, Tally, Writer
from orderwright.application.pipeline.submission import FieldError, OrderSubmission, Refusal, parse_order
from orderwright.application.pipeline.submission.encoding import encode_order
from orderwright.application.pipeline.submission.totals import PayableCheck, require_payable
from orderwright.application.support.files.json_stream_splitter import NumberedLine
from orderwright.application.support.files.text_files import UnreadableTextError
from orderwright.domain.errors import CommandRefused
from orderwright.domain.redaction import redact_repr

_TOO_LARGE = (FieldError(field="order", reason="exceeds the size limit for one order; check the order ID column"),)


class ValidOrder(NamedTuple):
    record: NumberedLine
    converted: ShopOrder
    submission: OrderSubmission


class ConvertedBatch:
    """The valid orders, the skipped orders, and the IDs of orders that do not add up or are otherwise invalid."""

    def __init__(self, file: OrderFile, records: Sequence[NumberedLine], rejects: Writer | None) -> None:
        self._file, self._rejects = file, rejects
        self.tally = Tally(read=len(records))
        self.valid: list[ValidOrder] = []
        self.skipped: list[tuple[NumberedLine, ShopOrder]] = []
        self.mismatched: dict[str, str] = {}
        self.invalid: list[str] = []
        for record in records:
            try:
                self._convert(record)
            except Refusal as refusal:
                self.reject(record, refusal.order_id, refusal.errors)
                if refusal.order_id and isinstance(refusal.__cause__, TotalMismatch):
                    self.mismatched[refusal.order_id] = refusal.reason
                elif refusal.order_id:
                    self.invalid.append(refusal.order_id)

    def reject(
        self, record: NumberedLine, order_id: str | None, errors: tuple[FieldError, ...], *, is_known: bool = False
    ) -> None:
        """Count a rejection and write the record to the rejects file."""
        rejection = RejectedLine(line=record.number, order_id=order_id, errors=errors)
        self.tally.reject(rejection, is_known=is_known)
        self._write(record, rejection)

    def warn_if_unshipped_items(self, record: NumberedLine, order: ShopOrder) -> None:
        """Warn about a skipped order whose customer may still be waiting for goods, and save it for correction."""
        if order.skipped in {SkipReason.PARTIALLY_FULFILLED, SkipReason.PARTIALLY_REFUNDED}:
            reason = f"is {order.skipped.replace('_', ' ')} and was skipped; ship any remaining items separately"
            self.tally.warn(f"the order {reason}", order.order_id)
            errors = (FieldError(field="order", reason=reason),)
            self._write(record, RejectedLine(line=record.number, order_id=order.order_id, errors=errors))

    def _convert(self, record: NumberedLine) -> None:
        if record.raw is None:
            raise Refusal(_TOO_LARGE)
        converted = self._file.convert(record.raw)
        if converted.order is None:
            self.tally.skipped[str(converted.skipped)] += 1
            self.skipped.append((record, converted))
            return
        self.valid.append(ValidOrder(record, converted, parse_order(encode_order(converted.order))))
        for warning in converted.warnings:
            self.tally.warn(warning, converted.order_id)

    def _write(self, record: NumberedLine, rejection: RejectedLine) -> None:
        if self._rejects is not None:
            self._rejects.write(self._file.format_reject(record.raw, rejection))


@redact_repr("first_orders")
@dataclass(frozen=True, slots=True)
class Preview:
    """The result of a dry run.

    The report counts valid orders as accepted. `totals` is their value in minor units, by currency.
    """

    report: SubmitReport
    first_orders: list[dict[str, Any]]
    totals: dict[str, int]


def preview(
    file: OrderFile,
    *,
    keep: int,
    rejects: Writer | None = None,
    check_payable: PayableCheck = lambda _amount, _token: None,
) -> Preview:
    """Read the whole file and keep the first `keep` valid orders."""
    tally, totals = Tally(), Counter[str]()
    orders: list[dict[str, Any]] = []
    try:
        for records in file.batches(500):
            batch = ConvertedBatch(file, records, rejects)
            for record, skipped in batch.skipped:
                batch.warn_if_unshipped_items(record, skipped)
            for record, converted, submission in batch.valid:
                try:
                    require_payable(submission, check_payable)
                except CommandRefused as refusal:
                    problem = FieldError(field=refusal.field or "order", reason=refusal.reason)
                    batch.reject(record, submission.order_id, (problem,))
                    continue
                batch.tally.accepted += 1
                totals[submission.currency] += submission.total
                if converted.order and len(orders) < keep:
                    orders.append(converted.order)
            tally.add(batch.tally.report())
    except UnreadableTextError as error:
        tally.stopped = str(error)
    return Preview(tally.report(), orders, dict(sorted(totals.items())))
