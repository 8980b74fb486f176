"""Submits a large file with several processes: each judges and seals batches of its own beside the others, and they store them in turn.

So orders are stored as they follow each other in the file, as by one process: who comes first gets the last goods.

    this process    reads the file, hands out numbered batches, adds up what became of them
    a helper        judges and seals batch 7, waits until 6 is stored, stores 7, lets 8 be stored

The helpers are forked, so that they need no start of their own; each opens its own way to the database.
"""

import os
import signal
import sys
import threading
import time
from collections import deque
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import Future, ProcessPoolExecutor
from concurrent.futures.process import BrokenProcessPool
from contextlib import AbstractContextManager, ExitStack, suppress
from io import BytesIO
from multiprocessing import active_children, get_context, parent_process
from multiprocessing.context import ForkContext
from multiprocessing.util import Finalize
from types import TracebackType
from typing import Self

from orderwright.application.intake.submit import Acceptor, Source, SubmitSettings, batches_of, submit_batch
from orderwright.application.intake.submit_report import SubmitReport, Tally, Writer
from orderwright.application.support.json_documents import EndlessLineError, NumberedLine
from orderwright.application.support.text_files import UnreadableTextError
from orderwright.domain.errors import StoreUnavailable

MOST = 4
LOOK_S = 0.2

Part = tuple[SubmitReport, bytes]
"""What became of a batch, and its refused lines."""
OpenIntake = Callable[[Callable[[], None]], AbstractContextManager[Acceptor]]
"""Opens an intake that calls this before it stores."""


def how_many() -> int:
    """So many helpers are worth having here; 0 where they cannot be forked safely."""
    if sys.platform != "linux" or threading.active_count() > 1:
        return 0
    processors = len(os.sched_getaffinity(0))
    return min(processors, MOST) if processors > 1 else 0


class NotStored(Exception):
    """The turn of this batch never comes."""


class CommitSequencer:
    """Which batch may be stored now; all processes share it, and none that dies holds up the others. To who submits it is what stops him.

    `places`: so many batches are under way at most.
    """

    def __init__(self, context: ForkContext, places: int) -> None:
        self._gates = [context.Semaphore(0) for _ in range(places)]
        self._next = context.Value("q", 0, lock=False)
        self._over = context.Value("b", 0, lock=False)
        self._mine = -1
        self._gates[0].release()

    def wait_for(self, number: int) -> None:
        """Raises `NotStored`. May be called again."""
        if self._mine != number:
            self._gates[number % len(self._gates)].acquire()
            self._mine = number
        if self._next.value != number:
            raise NotStored

    def pass_on(self, number: int) -> None:
        """That one is stored."""
        if not self.is_set():
            self._next.value = number + 1
            self._gates[(number + 1) % len(self._gates)].release()

    def end(self) -> None:
        """The batch whose turn it is now is the last one."""
        self._over.value = 1
        for gate in self._gates:
            gate.release()

    def is_set(self) -> bool:
        """Whether it has ended."""
        return bool(self._over.value)

    def wait(self, timeout: float | None = None) -> bool:
        """For the end, at most so long; looks again and again, because an event of all processes would wait for dead ones."""
        until = time.monotonic() + (timeout or 0.0)
        while not self.is_set() and time.monotonic() < until:
            time.sleep(0.05)
        return self.is_set()


class ProcessPool:
    """So many processes, from here on until the end of the block. To be made while this process has one thread.

    Raises `OSError` where the system has no semaphores or no more processes to give.
    """

    def __init__(self, count: int, open_intake: OpenIntake, settings: SubmitSettings) -> None:
        context = get_context("fork")
        self.settings = settings
        self._at_once = 2 * count
        self._turns = CommitSequencer(context, self._at_once)
        self._pool = ProcessPoolExecutor(
            count, mp_context=context, initializer=_begin, initargs=(self._turns, open_intake, settings)
        )
        try:
            self._pool.submit(int)  # with the first task all of them are forked
        except OSError:
            for started in active_children():
                started.terminate()
            raise

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self._turns.end()
        self._pool.shutdown(cancel_futures=True)

    def submit(self, batches: Iterator[Sequence[NumberedLine]], stop: threading.Event) -> Iterator[Part]:
        """What became of the batches, in their order, up to the last one that was stored. An error of the source comes after that."""
        numbered, failure = enumerate(batches), None
        waiting: deque[Future[Part | None]] = deque()
        more = True
        while more or waiting:
            while more and len(waiting) < self._at_once:
                try:
                    waiting.append(self._pool.submit(_submit, *next(numbered)))
                except StopIteration:
                    more = False
                except (EndlessLineError, UnreadableTextError) as error:
                    more, failure = False, error
            if waiting and (part := self._result(waiting.popleft(), stop)) is not None:
                yield part
            more = more and not self._turns.is_set()
        if failure is not None:
            raise failure

    def _result(self, future: "Future[Part | None]", stop: threading.Event) -> Part | None:
        while True:
            if stop.is_set():
                self._turns.end()
            with suppress(TimeoutError):
                return future.result(timeout=LOOK_S)


def submit_side_by_side(
    source: Source,
    helpers: ProcessPool,
    *,
    rejects: Writer | None = None,
    on_progress: Callable[[SubmitReport], None] | None = None,
    stop: threading.Event,
) -> SubmitReport:
    """As `submit_lines`, with helpers."""
    tally = Tally()
    try:
        for part, refused in helpers.submit(batches_of(source, helpers.settings), stop):
            tally.add(part)
            if rejects is not None:
                rejects.write(refused)
            if on_progress is not None:
                on_progress(tally.report())
    except (EndlessLineError, UnreadableTextError) as error:
        tally.stopped = str(error)
    except StoreUnavailable as error:
        tally.stopped, tally.unreachable = error.reason, True
    except BrokenProcessPool:
        tally.stopped = "one of its processes was ended: submit the file again, what was accepted is known"
    tally.interrupted = stop.is_set()
    return tally.report()


class _Helper:
    """What a process works with. It connects with its first batch: what is wrong with the settings is told by who forked it."""

    def __init__(self, turns: CommitSequencer, open_intake: OpenIntake, settings: SubmitSettings) -> None:
        self._turns = turns
        self._open_intake = open_intake
        self._settings = settings
        self._intake: Acceptor | None = None
        self._opened = ExitStack()
        self._number = 0
        Finalize(None, self._opened.close, exitpriority=1)

    def submit(self, number: int, lines: Sequence[NumberedLine]) -> Part | None:
        """None if its turn did not come."""
        self._number = number
        refused = BytesIO()
        try:
            if self._intake is None:
                self._intake = self._opened.enter_context(self._open_intake(lambda: self._turns.wait_for(self._number)))
            report = submit_batch(lines, self._intake, self._settings, rejects=refused, stop=self._turns)
            self._turns.wait_for(number)  # there may have been nothing to store
        except NotStored:
            return None
        except BaseException:
            self._turns.end()
            raise
        if report.stopped:
            self._turns.end()
        else:
            self._turns.pass_on(number)
        return report, refused.getvalue()


_here: _Helper


def _begin(turns: CommitSequencer, open_intake: OpenIntake, settings: SubmitSettings) -> None:
    """In each helper. The terminal's Ctrl-C is for who forked it, and so is its death."""
    global _here  # noqa: PLW0603 - a process has one
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    threading.Thread(target=_end_with_parent, name="parent", daemon=True).start()
    _here = _Helper(turns, open_intake, settings)


def _submit(number: int, lines: Sequence[NumberedLine]) -> Part | None:
    return _here.submit(number, lines)


def _end_with_parent() -> None:
    parent = parent_process()
    if parent is not None:
        parent.join()
        os._exit(1)
