"""Customer emails about returns, from the command to a real SMTP server."""

from contextlib import closing
from dataclasses import replace

import pytest

from orderwright import commands as c
from orderwright.domain.personal import CustomerIdentity, Person
from orderwright.domain.values import Address
from orderwright.infrastructure.encryption.decrypting_gateway import DecryptingGateway
from orderwright.infrastructure.gateways.mail.notifier import smtp_notifier
from tests.kit.servers.smtp import smtp_server

HOME = Address(name="Test Customer", street="Weg 2", postal_code="53111", city="Bonn", country="DE")
WAREHOUSES = {"north": Address(name="Shop", street="Weg 1", postal_code="10115", city="Berlin", country="DE")}


class MemoryLabelFiles(dict):
    add = dict.setdefault

    def __bool__(self):
        return True


@pytest.fixture
def inbox(stocked):
    """The emails that the German customer of order `o1` gets after its delivery."""
    world = stocked.world
    [key] = world.key_store.get_or_create_keys([CustomerIdentity(customer_id="c1")])
    stocked.submit(language="de", person=key.encrypt_person(Person(ship_to=HOME, email="customer@example.com")))
    stocked.ship()
    options = {"sender": "Shop <orders@shop.example>", "warehouses": WAREHOUSES, "threads": 1, "deadline_s": 30}
    with smtp_server() as server, closing(smtp_notifier(f"smtp://127.0.0.1:{server.port}", **options)) as mail:
        router = replace(world.services.gateways(), mail=mail)
        world._outside = DecryptingGateway(router, world.key_store, MemoryLabelFiles())
        yield server.messages


def test_the_customer_gets_one_email_for_each_step(stocked, inbox):
    stocked.world.services.behave(sample_labels=True)
    for command in (
        c.CreateReturn("o1", approve=False),
        c.RejectReturn("o1", number=1),
        c.CreateReturn("o1", lines={1: 2}),
        c.RequestReturnLabel("o1", number=2),
        c.ReceiveReturn("o1", number=2, lines={1: 1}, restock=True),
        c.ReceiveReturn("o1", number=2, restock=True),
        c.SettleReturn("o1", number=2, resolution="replace"),
    ):
        stocked.do(command)
    expected = ("nicht zurücknehmen", "Shop, Weg 1, 10115 Berlin", "2 x cup", "zurückerhalten", "Bestellnummer o1-R2")
    for email, text in zip(inbox, expected, strict=True):
        assert text in email.get_body(("plain",)).get_content()
        assert text in email.get_body(("html",)).get_content()
    [label] = inbox[2].iter_attachments()
    assert stocked.view("o1").returns.require(2).label.purchased.tracking.encode() in label.get_content()


def test_a_label_email_without_a_file_needs_attention(stocked, inbox):
    stocked.do(c.CreateReturn("o1", label=True))
    assert (len(inbox), stocked.items()) == (1, ["email-1"])


def test_a_return_that_is_cancelled_before_its_email_sends_nothing(stocked, inbox):
    stocked.handler.execute(c.CreateReturn("o1"), actor="staff")
    stocked.do(c.CancelReturn("o1", number=1))
    assert not inbox
    assert stocked.is_idle()


def test_the_return_of_an_erased_customer_is_refunded_without_emails_or_problems(stocked, inbox, monkeypatch):
    monkeypatch.setattr(stocked.world.key_store, "decrypt_person", lambda _person: None)
    stocked.take_back("o1", None)
    assert (stocked.amounts("refunds"), len(inbox), stocked.items(), list(stocked.store.runs())) == ([4000], 0, [], [])
