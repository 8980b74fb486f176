"""Notes are encrypted with the key of the order's customer."""

import psycopg
import pytest
from msgspec.structs import replace

from orderwright.application.back_office.orders.commands import CancelOrder, HoldOrder, ReleaseOrder
from orderwright.application.pipeline.commands.handler import CommandHandler
from orderwright.domain.order import HoldReason
from orderwright.domain.personal import CustomerIdentity, Person
from orderwright.domain.process import order_stream
from orderwright.domain.values import Address
from tests.kit.postgres.stores import make_key_store
from tests.kit.shop.pipeline import PostgresPipeline, new_order_request

WORDS = "Mrs Lovelace called"


@pytest.mark.parametrize("command", [HoldOrder, ReleaseOrder, CancelOrder])
def test_note_can_be_decrypted_only_with_the_customer_key(shop: PostgresPipeline, database: str, command: type) -> None:
    safe = make_key_store(shop.store)
    [key] = safe.get_or_create_keys([CustomerIdentity(customer_id="c-77")])
    person = key.encrypt_person(Person(ship_to=Address(name="Ada", street="1", city="Oslo", country="NO")))
    unit = new_order_request("o1", shop.store)
    [(stream, placed)] = unit.events
    shop.store.append([replace(unit, events=[(stream, replace(placed, customer=key.owner, person=person))])])
    handler = CommandHandler(store=shop.store, send_wakeups=shop.send_wakeups, policy=shop.policy, key_store=safe)
    handler.execute(HoldOrder("o1", reason=HoldReason.HIGH_RISK_OF_FRAUD), actor="ann")
    assert handler.execute(command("o1", note=WORDS), actor="ann").events
    noted = shop.store.read({order_stream("o1"): 0})[-1].event.note
    assert (noted.owner, safe.decrypt_note(noted)) == (key.owner, WORDS)
    with psycopg.connect(database) as connection:
        assert "Lovelace" not in str(connection.execute("SELECT e::text FROM events e").fetchall())
