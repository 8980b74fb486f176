"""Readers that query the read models while a test or benchmark changes their tables."""

import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from dataclasses import dataclass, field

import psycopg
from psycopg.sql import SQL, Identifier

from orderwright.application.pipeline.projections.query_interface import OrderFilter
from orderwright.domain.errors import OrderwrightError
from orderwright.infrastructure.postgres.database import Database
from orderwright.infrastructure.postgres.projections import READ_MODELS
from orderwright.infrastructure.postgres.projections.queries import ReadModelQueries
from tests.kit.waiting import await_that

TABLES = [table.name for model in READ_MODELS.values() for table in model.tables]
PAUSE_S = 0.02


@dataclass
class Reads:
    """The successful reads of each reader, and the errors of all."""

    counts: list[int] = field(default_factory=lambda: [0, 0, 0])
    errors: list[str] = field(default_factory=list)


@contextmanager
def busy_readers(dsn: str) -> Iterator[Reads]:
    """Run three readers on a database that has orders. One lists them, and two join all tables in opposite orders."""
    reads, stop = Reads(), threading.Event()

    def read(number: int, tables: list[str]) -> None:
        with closing(Database(dsn, size=1)) as database, psycopg.connect(dsn, autocommit=True) as connection:
            queries = ReadModelQueries(database)
            while not stop.wait(PAUSE_S):
                try:
                    if tables:
                        _report(connection, tables)
                    else:
                        assert queries.page(OrderFilter(), limit=5)
                    reads.counts[number] += 1
                except (psycopg.Error, OrderwrightError) as error:
                    reads.errors.append(repr(error))

    with ThreadPoolExecutor(3) as pool:
        readers = [pool.submit(read, number, tables) for number, tables in enumerate([[], TABLES, TABLES[::-1]])]
        try:
            await_that(lambda: all(reads.counts), within_s=60)
            yield reads
        finally:
            stop.set()
            for reader in readers:
                reader.result()


def _report(connection: psycopg.Connection, tables: list[str]) -> None:
    """Read in two statements, so that the transaction holds some of each model's locks before it requests the rest."""
    with connection.transaction():
        for names in (tables[::2], tables):
            parts = [SQL("(SELECT count(*) FROM {0}) AS {0}").format(Identifier(name)) for name in names]
            connection.execute(SQL("SELECT * FROM {}").format(SQL(", ").join(parts)))
