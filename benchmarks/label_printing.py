"""Compare the rate at which labels print for the first time with that of another commit.

Each commit buys the labels in its own template database. In each round, the commits take turns to print all labels
from a new copy of their template, in batches of the largest size. CPU time includes PostgreSQL's backends.

ZPL labels are only concatenated, so they show the cost of recording a printout most clearly. PNG labels, which are
EasyPost's default, are converted to PDF.
"""

import argparse
import json
import os
import subprocess
import sys
import tempfile
import threading
import time
from io import BytesIO
from pathlib import Path
from random import Random
from statistics import median

import psycopg
from msgspec.structs import replace
from PIL import Image
from psycopg.conninfo import make_conninfo

from benchmarks.flow import TIMEOUT_S, _accept, _order_id
from benchmarks.growth import cpu_time
from benchmarks.resource_usage import postmaster_of
from benchmarks.submission import code_of
from orderwright.application.concurrency.batches import batches
from orderwright.application.diagnostics import logs
from orderwright.application.settings.loader import load
from orderwright.application.shipping.batch_types import MAX_BATCH, Selection
from orderwright.domain import outside
from orderwright.domain.shipping import LabelDocument
from orderwright.entrypoints.bootstrap import Runtime, processes
from orderwright.infrastructure.embedded import EmbeddedPostgres
from orderwright.infrastructure.gateways.inprocess import StatelessServices
from orderwright.infrastructure.postgres import migrate

ROOT = Path(__file__).parents[1]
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


def print_labels(dsn: str, count: int, _file_format: str) -> None:
    """Print `count` labels, and write the elapsed and the CPU seconds. One further label warms the process up."""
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
        postmaster = postmaster_of(dsn)
        started = time.monotonic()
        cpu_s = cpu_time(lambda: print_parcels(range(count)), postmaster)
        print(json.dumps([time.monotonic() - started, cpu_s]))


def compare(baseline: Path, file_format: str, count: int, rounds: int) -> None:
    """Print the median seconds of both commits, and the current rate as a share of the baseline's."""
    checkouts = {"current": ROOT, "baseline": baseline}
    results: dict[str, list[list[float]]] = {name: [] for name in checkouts}
    with (
        tempfile.TemporaryDirectory(prefix="ow-bench-") as folder,
        EmbeddedPostgres(Path(folder)) as server,
        psycopg.connect(server.dsn, autocommit=True) as admin,
    ):

        def run(name: str, function: str, database: str) -> str:
            """Run a function of this file with a commit's code."""
            code = code_of(checkouts[name])
            environment = os.environ | code | {"PYTHONPATH": f"{code['PYTHONPATH']}{os.pathsep}{checkouts[name]}"}
            arguments = [make_conninfo(server.dsn, dbname=database), count, file_format]
            program = f"import runpy; runpy.run_path({__file__!r})[{function!r}](*{arguments!r})"
            return subprocess.check_output([sys.executable, "-c", program], env=environment, cwd=folder, text=True)

        for name in checkouts:
            admin.execute(f"CREATE DATABASE {name}_labels".encode())
            run(name, "buy_labels", f"{name}_labels")
        for number in range(rounds):
            for name in sorted(checkouts, reverse=bool(number % 2)):
                admin.execute(f"CREATE DATABASE printing TEMPLATE {name}_labels".encode())
                results[name].append(json.loads(run(name, "print_labels", "printing")))
                admin.execute("DROP DATABASE printing WITH (FORCE)")
    for index, clock in enumerate(("elapsed", "CPU")):
        current, earlier = ([seconds[index] for seconds in results[name]] for name in checkouts)
        ratios = [old / new for old, new in zip(earlier, current, strict=True)]
        spread = f"{median(ratios):.2f} ({min(ratios):.2f}-{max(ratios):.2f})"
        print(f"{file_format:5}{clock:15}{median(current):>10.2f}{median(earlier):>10.2f}  {spread}", flush=True)


def _runtime(dsn: str) -> Runtime:
    logs.configure(pretty=False, level="error")
    return Runtime(load({"database_url": dsn, "warehouse_service": "manual"}, environment={})[0])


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
    with tempfile.TemporaryDirectory(prefix="ow-bench-") as checkout:
        archive = subprocess.check_output(["git", "archive", options.commit], cwd=ROOT)
        subprocess.run(["tar", "--extract", "--directory", checkout], input=archive, check=True)
        print(f"{'median seconds':20}{'current':>10}{'baseline':>10}  rate / baseline rate", flush=True)
        for file_format in options.formats:
            compare(Path(checkout), file_format, options.labels, options.rounds)


if __name__ == "__main__":
    main()
