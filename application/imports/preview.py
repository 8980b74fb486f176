"""Convert and validate the orders in a file without connecting to a database. Dry runs and the demo use this."""

from collections import Counter
from dataclasses import dataclass
from typing import Any

from orderwright.application.files.json_stream_splitter import EndlessLineError
from orderwright.application.files.text_files import UnreadableTextError
from orderwright.application.imports.converted_batch import ConvertedBatch
from orderwright.application.imports.order_file import OrderFile
from orderwright.application.intake.submit_report import SubmitReport, Tally, Writer


@dataclass(frozen=True, slots=True)
class Preview:
    """The result of a dry run.

    The report counts valid orders as accepted. `totals` is their value in minor units, by currency.
    """

    report: SubmitReport
    first_orders: list[dict[str, Any]]
    totals: dict[str, int]


def preview(file: OrderFile, *, keep: int, rejects: Writer | None = None) -> Preview:
    """Read the whole file and keep the first `keep` valid orders."""
    tally, totals = Tally(), Counter[str]()
    orders: list[dict[str, Any]] = []
    try:
        for records in file.batches(500):
            batch = ConvertedBatch(file, records, rejects)
            for record, skipped in batch.skipped:
                batch.warn_if_unshipped_items(record, skipped)
            for _, converted, submission in batch.valid:
                totals[submission.currency] += submission.total
                if converted.order and len(orders) < keep:
                    orders.append(converted.order)
            batch.tally.accepted = len(batch.valid)
            tally.add(batch.tally.report())
    except (EndlessLineError, UnreadableTextError) as error:
        tally.stopped = str(error)
    return Preview(tally.report(), orders, dict(sorted(totals.items())))
