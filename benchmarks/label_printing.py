"""Compare the cost of printing labels for the first time with that of another commit.

Each commit buys the labels, and prints them in batches of the largest size. `benchmarks.commit_comparison` describes
the rounds.

ZPL labels are only concatenated, so they show the cost of recording a printout most clearly. PNG labels, which are
EasyPost's default, are converted to PDF.
"""

import argparse
import threading
import time
from io import BytesIO
from random import Random

import psycopg
from msgspec.structs import replace
from PIL import Image

from benchmarks.commit_comparison import compare, measure
from benchmarks.flow import TIMEOUT_S, _accept, _order_id
from orderwright.application.back_office.shipping.batch_types import MAX_BATCH, Selection
from orderwright.application.pipeline.settings.loader import load
from orderwright.application.support.concurrency.batches import batches
from orderwright.application.support.diagnostics import logs
from orderwright.domain import outside
from orderwright.domain.shipping import LabelDocument
from orderwright.entrypoints.bootstrap import Runtime, processes
from orderwright.infrastructure.gateways.inprocess import StatelessServices
from orderwright.infrastructure.postgres import migrate
from tests.kit.keys import MASTER_KEY_ENV

ZPL_BYTES = 8_000
PNG_PIXELS = (800, 1200)  # 4 by 6 inches at 200 dpi
PICKED = "SELECT count(*) FROM events WHERE type = 'PickAccepted'"


def buy_labels(dsn: str, count: int, file_format: str) -> None:
    """Run a worker until `count` parcels and one more are on the pick list."""
    document = _label_file(file_format)

    class Services(StatelessServices):
        def buy_label(self, request: outside.BuyLabel) -> outside.LabelBought:
            return replace(super().buy_label(request), document=document)

    migrate.up(dsn)
    with _runtime(dsn) as runtime, psycopg.connect(dsn, autocommit=True) as connection:
        _accept(runtime.storage.store(), count + 1)
        worker = processes.step_worker(runtime, gateways=Services().gateways())
        thread = threading.Thread(target=worker.run, daemon=True)
        thread.start()
        runtime.messaging.wake_ups().send(("risk", _order_id(number)) for number in range(count + 1))
        deadline = time.monotonic() + TIMEOUT_S
        while connection.execute(PICKED).fetchone() != (count + 1,):
            assert time.monotonic() < deadline, "timed out waiting for the pick list"
            time.sleep(0.2)
        worker.stop()
        thread.join(TIMEOUT_S)
        connection.execute("VACUUM ANALYZE")


def print_labels(dsn: str, count: int, _file_format: str, *, count_calls: bool) -> None:
    """Measure the printing of `count` labels. One further label warms the process up."""
    with _runtime(dsn) as runtime:
        builder = runtime.queries.print_batches(runtime.web_users().log_data_access)

        def print_parcels(numbers: range) -> list[str]:
            printed: list[str] = []
            for batch in batches(numbers, MAX_BATCH):
                selection = Selection(parcels=[f"{_order_id(number)}/1" for number in batch])
                printed += builder.labels(selection, actor="bench").parcels
            assert len(printed) == len(numbers), f"{len(printed)} of {len(numbers)} labels were printed"
            return printed

        print_parcels(range(count, count + 1))
        measure(lambda: print_parcels(range(count)), dsn=dsn, count_calls=count_calls)


def _runtime(dsn: str) -> Runtime:
    logs.configure(pretty=False, level="error")
    return Runtime(load({"database_url": dsn, "warehouse_service": "manual"}, environment=MASTER_KEY_ENV)[0])


def _label_file(file_format: str) -> LabelDocument:
    random = Random(0)
    if file_format == "ZPL":
        content = b"^XA^FD" + random.randbytes(ZPL_BYTES // 2).hex().encode() + b"^FS^XZ"
        return LabelDocument(media_type="application/zpl", content=content)
    width, height = (pixels // 5 for pixels in PNG_PIXELS)
    image = Image.frombytes("1", (width, height), random.randbytes(width * height // 8))
    output = BytesIO()
    image.resize(PNG_PIXELS).save(output, "PNG")
    return LabelDocument(media_type="image/png", content=output.getvalue())


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.label_printing", description=__doc__)
    parser.add_argument("commit", help="the commit to compare with")
    parser.add_argument("--labels", type=int, default=1000)
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--formats", nargs="+", choices=["ZPL", "PNG"], default=["ZPL", "PNG"])
    options = parser.parse_args()
    for file_format in options.formats:
        print(f"\n{options.labels:,} {file_format} labels", flush=True)
        arguments = [options.labels, file_format]
        compare(options.commit, prepare=buy_labels, run=print_labels, arguments=arguments, rounds=options.rounds)


if __name__ == "__main__":
    main()
