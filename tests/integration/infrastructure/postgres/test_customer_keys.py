"""Tests for the creation of customer encryption keys."""

from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from threading import Barrier

from orderwright.domain.personal import CustomerIdentity, KeyRow
from orderwright.infrastructure.encryption.key_store import EnvelopeKeyStore
from orderwright.infrastructure.encryption.master_key import MasterKeys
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


def test_every_email_address_in_a_batch_finds_its_customer(database: str) -> None:
    with closing(PostgresStore(database)) as store:
        keys = EnvelopeKeyStore(store.person_keys, MasterKeys([]))
        for customer_state in ("new", "existing"):
            emails = [f"{customer_state}{number}@example.com" for number in range(3)]
            people = [CustomerIdentity(customer_id="C1", email=email) for email in [*emails, ""]]
            guest = CustomerIdentity(order_id=customer_state, email=f"{customer_state}-guest@example.com")
            guest_key, key, *_ = keys.get_or_create_keys([guest, *people])
            assert [keys.owners_by_email(email) for email in emails] == [[key.owner]] * 3
            assert keys.owners_by_email(guest.email) == [guest_key.owner]
