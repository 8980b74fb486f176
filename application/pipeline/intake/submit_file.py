"""Read orders from a file, pipe or terminal and submit them to the pipeline, using bounded memory.

A background thread reads and parses while the main thread waits for the database. If a line is rejected, the report
shows the line number, the invalid field and the reason. The remaining lines are still submitted. Submission is
idempotent, so a user can submit the same file again after an interruption.
"""

import os
import stat
import threading
import time
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import closing, contextmanager, suppress
from dataclasses import dataclass
from io import FileIO
from queue import Full, Queue
from tempfile import TemporaryFile
from typing import IO, Generic, NamedTuple, Protocol, TypeVar, cast

from orderwright.application.pipeline.intake.outcomes import Accepted, AlreadyKnown, Outcome
from orderwright.application.pipeline.intake.submit_report import RejectedLine, SubmitReport, Tally, Writer
from orderwright.application.pipeline.submission import MAX_BYTES, FieldError, OrderSubmission, Refusal, parse_order
from orderwright.application.support.concurrency.backoff import Backoff
from orderwright.application.support.concurrency.batches import batches
from orderwright.application.support.concurrency.threads import OwnThread
from orderwright.application.support.files.json_stream_splitter import MAX_LINE_BYTES, NumberedLine, read_documents
from orderwright.application.support.files.text_files import (
    CHUNK,
    UnreadableTextError,
    as_utf8,
    check_text,
    decode_chunks,
)
from orderwright.domain.errors import IntakeClosed, OrderwrightError, StoreUnavailable

_TOO_LONG = (FieldError(field="order", reason=f"is longer than {MAX_BYTES} bytes"),)
T = TypeVar("T")

POLL_INTERVAL_S = 0.2


class Acceptor(Protocol):
    """The intake operation that stores a batch of orders."""

    def accept(self, batch: Sequence[OrderSubmission]) -> Sequence[Outcome]: ...


class Source(Protocol):
    """An open file."""

    def read(self, size: int, /) -> bytes | None: ...


class Stop(Protocol):
    """A stop signal, shared between threads or processes."""

    def is_set(self) -> bool: ...

    def wait(self, timeout: float | None = None) -> bool: ...


@dataclass(frozen=True, slots=True, kw_only=True)
class SubmitSettings:
    """Batch size, rate limit in orders per second, how long to retry an unavailable database, and file encoding."""

    batch: int = 500
    rate: float | None = None
    retry_timeout_s: float = 30.0
    encoding: str | None = None

    @property
    def batch_size(self) -> int:
        """The number of orders in a batch: `batch`, but no more than the rate limit allows in one second."""
        return min(self.batch, max(1, int(self.rate))) if self.rate else self.batch


class UnreadableSourceError(OrderwrightError):
    """The input cannot be opened for reading."""


def open_source(name: str) -> FileIO:
    """Open a file, a FIFO, or standard input for `-`. Raise `UnreadableSourceError` on failure."""
    label = "the standard input" if name == "-" else name.encode(errors="backslashreplace").decode()
    try:
        file = FileIO(os.dup(0)) if name == "-" else FileIO(name)
    except (OSError, ValueError) as error:
        reason = error.strerror if isinstance(error, OSError) else "invalid file name"
        raise UnreadableSourceError(f"{label} cannot be read: {reason}") from error
    if stat.S_ISDIR(os.fstat(file.fileno()).st_mode):
        file.close()
        raise UnreadableSourceError(f"{label} is a directory; specify a JSON Lines file")
    os.set_blocking(file.fileno(), True)  # otherwise an empty pipe looks like end of file
    return file


@contextmanager
def checked_source(source: FileIO, encoding: str | None) -> Iterator[FileIO]:
    """Give the same input once all of it has proved to be text. Raises `UnreadableTextError` or `OSError`.

    A pipe or terminal can be read only once, so its content goes into a temporary file that has no name.
    """
    if stat.S_ISREG(os.fstat(source.fileno()).st_mode):
        start = source.tell()
        check_text(source, encoding)
        source.seek(start)
        yield source
        return
    with TemporaryFile() as copy:
        deque(decode_chunks(_copied_chunks(source, copy), encoding), maxlen=0)
        copy.flush()
        with FileIO(os.dup(copy.fileno())) as file:
            file.seek(0)
            yield file


def submit_lines(
    source: Source | Iterable[bytes],
    intake: Acceptor,
    settings: SubmitSettings | None = None,
    *,
    rejects: Writer | None = None,
    on_progress: Callable[[SubmitReport], None] | None = None,
    stop: threading.Event | None = None,
) -> SubmitReport:
    """Submit every line. If `stop` is set or on Ctrl-C, return early with a report of the progress so far."""
    settings = settings or SubmitSettings()
    stop = stop or threading.Event()
    tally = Tally(rejects=rejects)
    submitter = _Submitter(intake, settings, tally, stop)
    try:
        with closing(Prefetcher(map(_parse_batch, batches_of(source, settings)))) as parsed_batches:
            for parsed in parsed_batches:
                tally.interrupted = stop.is_set()
                if tally.interrupted or tally.unreachable:
                    break
                submitter.submit(parsed)
                if on_progress is not None:
                    on_progress(tally.report())
    except KeyboardInterrupt:
        tally.interrupted = True
    except UnreadableTextError as error:
        tally.stopped = str(error)
    return tally.report()


def batches_of(source: Source | Iterable[bytes], settings: SubmitSettings) -> Iterator[list[NumberedLine]]:
    """Yield batches of at most `batch_size` lines."""
    read = getattr(source, "read", None)
    if read is None:
        yield from number_lines(cast("Iterable[bytes]", source), limit=MAX_BYTES, batch_size=settings.batch_size)
        return
    chunks = iter(lambda: read(CHUNK) or b"", b"")
    for lines in read_documents(as_utf8(chunks, settings.encoding), limit=MAX_BYTES):
        yield from batches(lines, settings.batch_size)


def submit_batch(
    lines: Sequence[NumberedLine], intake: Acceptor, settings: SubmitSettings, *, rejects: Writer, stop: Stop
) -> SubmitReport:
    """Validate and submit lines that the caller has already read."""
    tally = Tally(rejects=rejects)
    _Submitter(intake, settings, tally, stop).submit(_parse_batch(lines))
    return tally.report()


def store_with_retries(
    store: Callable[[], Sequence[Outcome]], orders: int, settings: SubmitSettings, tally: Tally, stop: Stop
) -> Sequence[Outcome]:
    """Store a batch. If the database stays unavailable, record the reason and return no outcomes."""
    tally.unknown += orders
    backoff = Backoff(within_s=settings.retry_timeout_s)
    while True:
        try:
            outcomes = store()
        except (IntakeClosed, StoreUnavailable) as error:
            if isinstance(error, IntakeClosed) or backoff.is_expired():
                tally.stopped, tally.unreachable = error.reason, True
                return ()
            if stop.wait(backoff.next_delay()):
                return ()
        else:
            tally.unknown -= orders
            return outcomes


def number_lines(lines: Iterable[bytes], *, limit: int, batch_size: int) -> Iterator[list[NumberedLine]]:
    """Number the lines and return them in batches, dropping the content of lines over `limit` bytes."""
    numbered = (
        NumberedLine(number, raw if len(raw) <= limit + 1 else None) for number, raw in enumerate(lines, start=1)
    )
    return batches(numbered, batch_size)


@dataclass(frozen=True, slots=True)
class _Parsed:
    """The valid orders and rejected lines of one batch."""

    orders: list[tuple[int, OrderSubmission]]
    refused: list[RejectedLine]
    size: int


class _Submitter:
    """Submit parsed batches with rate limiting and retries, and count the outcomes."""

    def __init__(self, intake: Acceptor, settings: SubmitSettings, tally: Tally, stop: Stop) -> None:
        self._intake = intake
        self._settings = settings
        self._tally = tally
        self._stop = stop
        self._next_at = time.monotonic()

    def submit(self, parsed: _Parsed) -> None:
        tally = self._tally
        tally.read += len(parsed.orders) + len(parsed.refused)
        tally.bytes_read += parsed.size
        for refused in parsed.refused:
            tally.reject(refused)
        if not parsed.orders:
            return
        orders = [order for _, order in parsed.orders]
        self._throttle(len(orders))
        outcomes = store_with_retries(
            lambda: self._intake.accept(orders), len(orders), self._settings, tally, self._stop
        )
        for (number, _), outcome in zip(parsed.orders, outcomes, strict=False):
            match outcome:
                case Accepted():
                    tally.accepted += 1
                case AlreadyKnown():
                    tally.already_known += 1
                case _:
                    refused = RejectedLine(line=number, order_id=outcome.order_id, errors=outcome.errors)
                    tally.reject(refused, is_known=outcome.is_known)

    def _throttle(self, orders: int) -> None:
        if self._settings.rate is None:
            return
        now = time.monotonic()
        self._stop.wait(max(0.0, self._next_at - now))
        self._next_at = max(self._next_at, now) + orders / self._settings.rate


def _copied_chunks(source: FileIO, copy: IO[bytes]) -> Iterator[bytes]:
    """Yield the chunks and write them to `copy`. Stop at a line that never ends, which would fill the disk."""
    unended = 0
    while chunk := source.read(CHUNK):
        unended = 0 if b"\n" in chunk or b"}" in chunk else unended + len(chunk)
        if unended > MAX_LINE_BYTES:
            raise UnreadableTextError(
                f"a line does not end within {MAX_LINE_BYTES // 1_048_576} MB: check that the input is JSON"
            )
        copy.write(chunk)
        yield chunk


def _parse_batch(lines: Sequence[NumberedLine]) -> _Parsed:
    parsed = _Parsed([], [], sum(len(line.raw or b"") + 1 for line in lines))
    for line in lines:
        if line.raw is None:
            parsed.refused.append(RejectedLine(line=line.number, order_id=None, errors=_TOO_LONG))
        elif not line.raw.isspace() and line.raw:
            try:
                parsed.orders.append((line.number, parse_order(line.raw)))
            except Refusal as refusal:
                parsed.refused.append(RejectedLine(line=line.number, order_id=refusal.order_id, errors=refusal.errors))
    return parsed


class _End(NamedTuple):
    """End-of-input marker, with the producer's exception if it failed."""

    error: BaseException | None


class Prefetcher(Generic[T]):
    """Iterate over items that another thread produces in advance."""

    def __init__(self, items: Iterable[T]) -> None:
        self._items = items
        self._queue: Queue[T | _End] = Queue(maxsize=2)
        self._closed = threading.Event()
        self._thread = OwnThread(target=self._produce, name="prefetch", daemon=True)

    def __iter__(self) -> Iterator[T]:
        self._thread.start()
        while True:
            item = self._queue.get()
            if isinstance(item, _End):
                if item.error is not None:
                    raise item.error
                return
            yield item

    def close(self) -> None:
        """Stop the thread after its current item."""
        self._closed.set()

    def _produce(self) -> None:
        error: BaseException | None = None
        try:
            for item in self._items:
                if not self._put(item):
                    return
        except BaseException as raised:  # noqa: BLE001 - re-raised in the consuming thread
            error = raised
        self._put(_End(error))

    def _put(self, item: T | _End) -> bool:
        while not self._closed.is_set():
            with suppress(Full):
                self._queue.put(item, timeout=POLL_INTERVAL_S)
                return True
        return False
