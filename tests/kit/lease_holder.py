"""Test subprocess that holds a lease and writes under it continuously until stdin closes or it is killed.

Each write is a fenced transaction that increments a counter and records the fencing token and PID. The process prints
`holds <epoch>` on acquiring the lease, `refused <epoch>` when fencing rejects a write, and `ended <epoch>` when the
server closed its session while it was suspended. It then tries again. Leases are stored in PostgreSQL or etcd.

Usage: lease_holder.py DSN SECONDS [COORDINATION_URL PREFIX]
"""

import logging
import os
import sys
import threading
from contextlib import closing
from datetime import timedelta

import psycopg

from orderwright.application.pipeline.leases.manager import Lease, LeaseManager
from orderwright.application.pipeline.ports.leases import LeaseLost, LeaseStore, LeaseTaken
from orderwright.domain.errors import StoreUnavailable
from orderwright.infrastructure.etcd.client import Etcd
from orderwright.infrastructure.etcd.connection_settings import build_config
from orderwright.infrastructure.etcd.leases import EtcdLeases
from orderwright.infrastructure.postgres.database import Connection, connect
from orderwright.infrastructure.postgres.fencing_tokens import FencingTokens
from orderwright.infrastructure.postgres.leases import PostgresLeases

NAME = "the counter"
PREPARE = (
    "CREATE TABLE counter (n bigint NOT NULL)",
    "INSERT INTO counter VALUES (0)",
    "CREATE TABLE written (n bigint PRIMARY KEY, epoch bigint NOT NULL, pid integer NOT NULL)",
)
COUNT = "WITH c AS (UPDATE counter SET n = n + 1 RETURNING n) INSERT INTO written SELECT c.n, %s, %s FROM c"


def prepare(dsn: str) -> None:
    with psycopg.connect(dsn) as connection:
        for statement in PREPARE:
            connection.execute(statement)


def write(connection: Connection, lease: Lease) -> None:
    with connection.transaction():
        lease.guard(connection)
        connection.execute(COUNT, [lease.epoch, os.getpid()])


def report(status: str, epoch: int) -> None:
    sys.stdout.write(f"{status} {epoch}\n")
    sys.stdout.flush()


def hold(leases: LeaseManager, connection: Connection, stop: threading.Event) -> None:
    with leases.hold(NAME, wait_s=1.0) as lease:
        report("holds", lease.epoch)
        while not stop.is_set():
            try:
                write(connection, lease)
            except LeaseLost:
                report("refused", lease.epoch)
                return
            except (psycopg.OperationalError, psycopg.InternalError):
                report("ended", lease.epoch)
                raise


def table(dsn: str, url: str, prefix: str) -> LeaseStore:
    if not url:
        return PostgresLeases(dsn)
    return EtcdLeases(Etcd(build_config(url, prefix=prefix)), FencingTokens(dsn))


def work(dsn: str, leases: LeaseManager, stop: threading.Event) -> None:
    while not stop.is_set():
        try:
            with closing(connect(dsn, application="lease holder")) as connection:
                while not stop.is_set():
                    hold(leases, connection, stop)
        except (LeaseTaken, StoreUnavailable, psycopg.OperationalError, psycopg.InternalError):
            continue
    leases.close()


def main(dsn: str, seconds: str, url: str = "", prefix: str = "") -> None:
    logging.getLogger("orderwright").setLevel(logging.CRITICAL)
    stop = threading.Event()
    leases = LeaseManager(table(dsn, url, prefix), "holder", timedelta(seconds=float(seconds)))
    thread = threading.Thread(target=work, args=(dsn, leases, stop))
    thread.start()
    sys.stdin.read()
    stop.set()
    thread.join()


if __name__ == "__main__":
    main(*sys.argv[1:])
