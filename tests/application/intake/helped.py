"""A process that submits a file with helpers, into a text file in place of a database: `helped.py SOURCE STORED MISCHIEF`.

Prints its report. It is a process of its own, because only one with a single thread may fork helpers.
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

from orderwright.application.intake import parallel
from orderwright.application.intake.accept import Accepted, Outcome
from orderwright.application.intake.parallel import ProcessPool, submit_side_by_side
from orderwright.application.intake.submit import SubmitSettings
from orderwright.application.submission import OrderSubmission
from orderwright.domain.errors import StoreUnavailable

BATCH = 10


class Log:
    """Every third batch is ready later than those behind it. Does its mischief at the order with the number 150."""

    def __init__(self, path: Path, mischief: str, before_storing: Callable[[], None]) -> None:
        self._path = path
        self._mischief = mischief
        self._before_storing = before_storing

    def accept(self, batch: Sequence[OrderSubmission]) -> list[Outcome]:
        time.sleep(0.01 * (int(batch[0].order_id[1:]) // BATCH % 3 == 0))  # work that takes long
        self._before_storing()
        if any(one.order_id == "A150" for one in batch):
            self._misbehave()
        with self._path.open("a") as file:
            file.writelines(f"{one.order_id}\n" for one in batch)
        return [Accepted(order_id=one.order_id) for one in batch]

    def _misbehave(self) -> None:
        match self._mischief:
            case "kill":
                os.kill(os.getpid(), signal.SIGKILL)
            case "away":
                raise StoreUnavailable("it is away")
            case "stop":
                os.kill(os.getppid(), signal.SIGUSR1)
                assert parallel._here._turns.wait(30), "nobody was told to stop"
            case "orphan":
                sys.stderr.write(str(os.getpid()))
                sys.stderr.flush()
                os.kill(os.getppid(), signal.SIGKILL)
                signal.pause()
            case "crash":
                raise RuntimeError("a mistake of ours")


def main() -> None:
    source, stored, mischief = sys.argv[1:]

    @contextmanager
    def intake(before_storing: Callable[[], None]) -> Iterator[Log]:
        if mischief == "no way":
            raise StoreUnavailable("it has no connection left")
        yield Log(Path(stored), mischief, before_storing)

    stop, rejects = threading.Event(), []
    signal.signal(signal.SIGUSR1, lambda *_: stop.set())
    writer = type("Writer", (), {"write": rejects.append})()
    with ProcessPool(3, intake, SubmitSettings(batch=BATCH, patience_s=0)) as helpers, Path(source).open("rb") as file:
        report = submit_side_by_side(file, helpers, rejects=writer, stop=stop)
    sys.stdout.buffer.write(orjson.dumps({**asdict(report), "rejects": b"".join(rejects).decode()}))


if __name__ == "__main__":
    main()
