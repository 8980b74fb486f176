"""Submit a large order file using several processes.

The parent process reads the file and distributes batches of orders. Child processes validate and encrypt the batches in
parallel. The child processes commit the batches in the same sequence as in the file. The sequence matters when stock is
low, because earlier orders get stock first.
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
from typing import Protocol, Self, cast, runtime_checkable

from orderwright.application.pipeline.intake.submit_file import (
    Acceptor,
    Source,
    Stop,
    SubmitSettings,
    batches_of,
    submit_batch,
)
from orderwright.application.pipeline.intake.submit_report import SubmitReport, Tally, Writer
from orderwright.application.support.concurrency.threads import OwnThread
from orderwright.application.support.files.json_stream_splitter import NumberedLine
from orderwright.application.support.files.text_files import UnreadableTextError
from orderwright.domain.errors import StoreUnavailable

MAX_PROCESSES = 4
POLL_INTERVAL_S = 0.2


@runtime_checkable
class BatchSubmitter(Protocol):
    """An intake that parses its own batches, for formats other than Orderwright's JSON."""

    def submit_batch(self, lines: Sequence[NumberedLine], *, rejects: Writer, stop: Stop) -> SubmitReport: ...


BatchResult = tuple[SubmitReport, bytes]
"""A batch's report and its rejected lines."""
OpenIntake = Callable[[Callable[[], None]], AbstractContextManager[Acceptor | BatchSubmitter]]
"""A factory for an intake that calls the given function before each append."""


def process_count() -> int:
    """Return the number of child processes to use, or 0 if forking is unsafe or there is only one CPU."""
    if sys.platform != "linux" or threading.active_count() > 1:
        return 0
    processors = len(os.sched_getaffinity(0))
    return min(processors, MAX_PROCESSES) if processors > 1 else 0


class BatchAborted(Exception):
    """The submission stopped before this batch could be committed."""


class CommitSequencer:
    """Make processes commit batches in order. Also serves as their stop event, which a dead process cannot block."""

    def __init__(self, context: ForkContext, max_in_flight: int) -> None:
        self._semaphores = [context.Semaphore(0) for _ in range(max_in_flight)]
        self._next = context.Value("q", 0, lock=False)
        self._stopped = context.Value("b", 0, lock=False)
        self._acquired = -1
        self._semaphores[0].release()

    def wait_for(self, number: int) -> None:
        """Block until this batch may commit, or raise `BatchAborted`. Idempotent."""
        if self._acquired != number:
            self._semaphores[number % len(self._semaphores)].acquire()
            self._acquired = number
        if self._next.value != number:
            raise BatchAborted

    def mark_committed(self, number: int) -> None:
        """Unblock the batch that follows `number`."""
        if not self.is_set():
            self._next.value = number + 1
            self._semaphores[(number + 1) % len(self._semaphores)].release()

    def end(self) -> None:
        """Abort all batches after the current one."""
        self._stopped.value = 1
        for semaphore in self._semaphores:
            semaphore.release()

    def is_set(self) -> bool:
        """Return whether the submission was stopped."""
        return bool(self._stopped.value)

    def wait(self, timeout: float | None = None) -> bool:
        """Wait until stopped or timed out. Polls, because a multiprocessing event can hang on a dead process."""
        deadline = time.monotonic() + (timeout or 0.0)
        while not self.is_set() and time.monotonic() < deadline:
            time.sleep(0.05)
        return self.is_set()


class ProcessPool:
    """Context manager for the child processes. Create it while the parent is still single-threaded.

    The children are forked to avoid startup cost, and each opens its own database connection. Raises `OSError` if the
    system cannot provide semaphores or processes.
    """

    def __init__(self, count: int, open_intake: OpenIntake, settings: SubmitSettings) -> None:
        context = get_context("fork")
        self.settings = settings
        self._max_in_flight = 2 * count
        self._sequencer = CommitSequencer(context, self._max_in_flight)
        self._pool = ProcessPoolExecutor(
            count, mp_context=context, initializer=_init_child, initargs=(self._sequencer, open_intake, settings)
        )
        try:
            self._pool.submit(int)  # the first task forks all children
        except OSError:
            for started in active_children():
                started.terminate()
            raise

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._sequencer.end()
        self._pool.shutdown(cancel_futures=True)

    def submit(self, batches: Iterator[Sequence[NumberedLine]], stop: threading.Event) -> Iterator[BatchResult]:
        """Yield results in order, up to the last committed batch. Then raise any error from reading the source."""
        numbered, failure = enumerate(batches), None
        pending: deque[Future[BatchResult | None]] = deque()
        more = True
        while more or pending:
            while more and len(pending) < self._max_in_flight:
                try:
                    pending.append(self._pool.submit(_submit, *next(numbered)))
                except StopIteration:
                    more = False
                except UnreadableTextError as error:
                    more, failure = False, error
            if pending and (part := self._result(pending.popleft(), stop)) is not None:
                yield part
            more = more and not self._sequencer.is_set()
        if failure is not None:
            raise failure

    def _result(self, future: "Future[BatchResult | None]", stop: threading.Event) -> BatchResult | None:
        while True:
            if stop.is_set():
                self._sequencer.end()
            with suppress(TimeoutError):
                return future.result(timeout=POLL_INTERVAL_S)


def submit_parallel(
    source: Source | Iterator[Sequence[NumberedLine]],
    pool: ProcessPool,
    *,
    rejects: Writer | None = None,
    on_progress: Callable[[SubmitReport], None] | None = None,
    stop: threading.Event,
) -> SubmitReport:
    """Submit a file, or batches that the caller reads, like `submit_lines` but using a process pool."""
    batches = batches_of(cast("Source", source), pool.settings) if hasattr(source, "read") else source
    tally = Tally()
    try:
        for part, refused in pool.submit(batches, stop):
            tally.add(part)
            if rejects is not None:
                rejects.write(refused)
            if on_progress is not None:
                on_progress(tally.report())
    except UnreadableTextError as error:
        tally.stopped = str(error)
    except StoreUnavailable as error:
        tally.stopped, tally.unreachable = error.reason, True
    except BrokenProcessPool:
        tally.stopped = "a child process was killed: submit the file again; accepted orders are not duplicated"
    tally.interrupted = stop.is_set()
    return tally.report()


class _ChildSubmitter:
    """Submit batches in a child process. Connects lazily, so that the parent reports configuration errors."""

    def __init__(self, sequencer: CommitSequencer, open_intake: OpenIntake, settings: SubmitSettings) -> None:
        self._sequencer = sequencer
        self._open_intake = open_intake
        self._settings = settings
        self._intake: Acceptor | BatchSubmitter | None = None
        self._resources = ExitStack()
        self._number = 0
        Finalize(None, self._resources.close, exitpriority=1)

    def submit(self, number: int, lines: Sequence[NumberedLine]) -> BatchResult | None:
        """Submit a batch. Return None if it was aborted."""
        self._number = number
        refused = BytesIO()
        try:
            if self._intake is None:
                self._intake = self._resources.enter_context(
                    self._open_intake(lambda: self._sequencer.wait_for(self._number))
                )
            if isinstance(self._intake, BatchSubmitter):
                report = self._intake.submit_batch(lines, rejects=refused, stop=self._sequencer)
            else:
                report = submit_batch(lines, self._intake, self._settings, rejects=refused, stop=self._sequencer)
            self._sequencer.wait_for(number)  # there may have been nothing to store
        except BatchAborted:
            return None
        except BaseException:
            self._sequencer.end()
            raise
        if report.stopped:
            self._sequencer.end()
        else:
            self._sequencer.mark_committed(number)
        return report, refused.getvalue()


_submitter: _ChildSubmitter


def _init_child(sequencer: CommitSequencer, open_intake: OpenIntake, settings: SubmitSettings) -> None:
    """Set up a child process to ignore Ctrl-C, which the parent handles, and to exit when the parent dies."""
    global _submitter  # noqa: PLW0603 - one per process
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    OwnThread(target=_exit_with_parent, name="parent", daemon=True).start()
    _submitter = _ChildSubmitter(sequencer, open_intake, settings)


def _submit(number: int, lines: Sequence[NumberedLine]) -> BatchResult | None:
    return _submitter.submit(number, lines)


def _exit_with_parent() -> None:
    parent = parent_process()
    if parent is not None:
        parent.join()
        os._exit(1)
