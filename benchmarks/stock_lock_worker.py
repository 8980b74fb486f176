"""Run `benchmarks.worker` and time its stock transactions. Another checkout's interpreter can run this module.

The last line of output has the CPU seconds of the worker and of PostgreSQL, and the number of transactions.
"""

import time
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any
from unittest.mock import patch

import psycopg

from benchmarks import worker
from orderwright.infrastructure.postgres import store


def main() -> None:
    transaction = vars(store)["transaction"]  # releases define it in different modules
    worker_s: list[float] = []
    postgres_s: list[float] = []

    @contextmanager
    def timed_transaction(connection: psycopg.Connection[Any]) -> Iterator[None]:
        backend_clock = (~connection.info.backend_pid << 3) | 2  # the result of clock_getcpuclockid(3) on Linux
        with transaction(connection):
            postgres_started = time.clock_gettime(backend_clock)
            worker_started = time.thread_time()
            yield
        worker_s.append(time.thread_time() - worker_started)
        postgres_s.append(time.clock_gettime(backend_clock) - postgres_started)

    with patch.object(store, "transaction", timed_transaction):
        worker.main()
    print(sum(worker_s), sum(postgres_s), len(worker_s))


if __name__ == "__main__":
    main()
