"""A subprocess that appends events from four threads until its standard input closes or it is killed.

It prints `appended <text>` for each confirmed event and `undone <text>` for each rolled-back one. The outcome of any
other event is unknown.
"""

import random
import sys
import threading
from collections import defaultdict
from collections.abc import Callable
from contextlib import closing, suppress

from orderwright.application.pipeline.ports.store import AppendRequest
from orderwright.infrastructure.postgres.store import PostgresStore
from tests.kit.contracts.store_helpers import meta, text_event

THREADS = 4
STREAMS = [f"{kind}-{n}" for kind in ("order", "payment", "stock") for n in range(30)]


class _Rollback(Exception):
    """Raised to roll back."""


class Writer:
    """One thread's view of the streams; it learns their versions from its appends and its conflicts."""

    def __init__(self, store: PostgresStore, name: str, report: Callable[[str, AppendRequest], None]) -> None:
        self._store = store
        self._name = name
        self._report = report
        self._random = random.Random(name)
        self._versions: defaultdict[str, int] = defaultdict(int)
        self._count = 0

    def write(self, stop: threading.Event) -> None:
        while not stop.is_set():
            requests = [self._random_request() for _ in range(self._random.randint(1, 3))]
            if self._random.random() < 0.2:
                self._append_and_roll_back(requests)
            else:
                self._append(requests)

    def _random_request(self) -> AppendRequest:
        written = self._random.choices(STREAMS, k=self._random.randint(1, 4))
        read_streams = {*written, *self._random.choices(STREAMS, k=self._random.randint(0, 1))}
        events = []
        for stream in written:
            self._count += 1
            events.append((stream, text_event(f"{self._name}:{self._count}")))
        command = meta(f"{self._name}:{self._count}")
        expected = {stream: self._versions[stream] for stream in read_streams}
        return AppendRequest(lock=self._random.choice(STREAMS), expected=expected, events=events, meta=command)

    def _append(self, requests: list[AppendRequest]) -> None:
        for request, result in zip(requests, self._store.append(requests), strict=True):
            if result.outcome == "appended":
                for stream, _ in request.events:
                    self._versions[stream] += 1
                self._report("appended", request)
            elif result.stream:
                self._versions[result.stream] = result.current

    def _append_and_roll_back(self, requests: list[AppendRequest]) -> None:
        with suppress(_Rollback), self._store.transaction() as transaction:
            transaction.append(requests)
            raise _Rollback
        for request in requests:
            self._report("undone", request)


def main(dsn: str, name: str) -> None:
    stop, lock = threading.Event(), threading.Lock()

    def report(outcome: str, request: AppendRequest) -> None:
        with lock:
            sys.stdout.write("".join(f"{outcome} {event.note}\n" for _, event in request.events))
            sys.stdout.flush()

    with closing(PostgresStore(dsn, size=THREADS)) as store:
        writers = [Writer(store, f"{name}-{n}", report) for n in range(THREADS)]
        threads = [threading.Thread(target=writer.write, args=(stop,)) for writer in writers]
        for thread in threads:
            thread.start()
        sys.stdin.read()
        stop.set()
        for thread in threads:
            thread.join()


if __name__ == "__main__":
    main(*sys.argv[1:])
