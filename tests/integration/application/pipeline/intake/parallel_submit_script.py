"""Submit orders in parallel, with a text file as the store, and print the report. Arguments: SOURCE STORED FAULT.

This is a separate program because only a single-threaded process can fork safely.
"""

import os
import signal
import sys
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import asdict
from pathlib import Path

import orjson

from orderwright.application.pipeline.intake import parallel_submit
from orderwright.application.pipeline.intake.outcomes import Accepted, Outcome
from orderwright.application.pipeline.intake.parallel_submit import ProcessPool, submit_parallel
from orderwright.application.pipeline.intake.submit_file import SubmitSettings
from orderwright.application.pipeline.submission import OrderSubmission
from orderwright.domain.errors import StoreUnavailable

BATCH = 10


class FileIntake:
    """Write order IDs to a file. Delay every third batch, and inject the fault at order A150."""

    def __init__(self, path: Path, fault: str, before_storing: Callable[[], None]) -> None:
        self._path = path
        self._fault = fault
        self._before_storing = before_storing

    def accept(self, batch: Sequence[OrderSubmission]) -> list[Outcome]:
        time.sleep(0.01 * (int(batch[0].order_id[1:]) // BATCH % 3 == 0))  # simulate slow encryption
        self._before_storing()
        if any(order.order_id == "A150" for order in batch):
            self._inject_fault()
        with self._path.open("a") as file:
            file.writelines(f"{order.order_id}\n" for order in batch)
        return [Accepted(order_id=order.order_id) for order in batch]

    def _inject_fault(self) -> None:
        match self._fault:
            case "kill":
                os.kill(os.getpid(), signal.SIGKILL)
            case "outage":
                raise StoreUnavailable("database unavailable")
            case "stop":
                os.kill(os.getppid(), signal.SIGUSR1)
                assert parallel_submit._submitter._sequencer.wait(30), "the parent did not stop the submission"
            case "orphan":
                sys.stderr.write(str(os.getpid()))
                sys.stderr.flush()
                os.kill(os.getppid(), signal.SIGKILL)
                signal.pause()
            case "crash":
                raise RuntimeError("unexpected error")


def main() -> None:
    source, stored, fault = sys.argv[1:]

    @contextmanager
    def intake(before_storing: Callable[[], None]) -> Iterator[FileIntake]:
        if fault == "no connection":
            raise StoreUnavailable("too many connections")
        yield FileIntake(Path(stored), fault, before_storing)

    stop, rejects = threading.Event(), []
    signal.signal(signal.SIGUSR1, lambda *_: stop.set())
    writer = type("Writer", (), {"write": rejects.append})()
    with (
        ProcessPool(3, intake, SubmitSettings(batch=BATCH, retry_timeout_s=0)) as pool,
        Path(source).open("rb") as file,
    ):
        report = submit_parallel(file, pool, rejects=writer, stop=stop)
    sys.stdout.buffer.write(orjson.dumps({**asdict(report), "rejects": b"".join(rejects).decode()}))


if __name__ == "__main__":
    main()
