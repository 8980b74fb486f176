"""Tests for concurrent creation of encryption keys."""

from concurrent.futures import ThreadPoolExecutor
from threading import Barrier

from orderwright.domain.personal import KeyRow
from orderwright.infrastructure.postgres.store import PostgresStore

WRITERS = 8
ROUNDS = 60


def test_the_first_processes_of_an_installation_agree_on_its_key(database: str) -> None:
    """All writers use the same name, so their inserts conflict on both `owner` and `lookup`."""
    store, barrier = PostgresStore(database, size=WRITERS), Barrier(WRITERS)

    def create_keys(writer: int) -> list[bytes | None]:
        wrapped_keys = []
        for number in range(ROUNDS):
            name = f"installation {number}"
            row = KeyRow(owner=name, lookup=name.encode(), wrapped=bytes([writer]), master="m")
            barrier.wait(30)
            wrapped_keys.append(store.person_keys.add([row])[row.lookup].wrapped)
        return wrapped_keys

    try:
        with ThreadPoolExecutor(WRITERS) as writers:
            keys = list(writers.map(create_keys, range(WRITERS)))
    finally:
        store.close()
    assert all(wrapped_keys == keys[0] for wrapped_keys in keys)
