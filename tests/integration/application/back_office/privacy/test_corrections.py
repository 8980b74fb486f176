"""Search, export and erasure follow the correction of an email address, and spare the mistyped address's owner."""

import json

import pytest

from orderwright import Client, commands
from tests.kit.orders import BERLIN
from tests.kit.postgres.projections import catch_up

TYPO, RIGHT = "ann@example.com", "anna@example.com"


def exported(site, arguments):
    document = json.loads(site.run(f"customers export {arguments}").stdout)
    return [order["order_id"] for order in document["orders"]], len(document["messages_that_were_never_orders"])


def found(site, email):
    catch_up(site.database)
    return [row["order_id"] for row in json.loads(site.run(f"orders list --email {email} --json").stdout)]


@pytest.mark.parametrize("customer_id", [None, "c1", TYPO])
def test_a_corrected_order_belongs_only_to_its_new_address(site, customer_id):
    mistyped = site.order("A", "Anna", email=TYPO, customer_id=customer_id)
    site.deliver(mistyped, site.order("B", "Ann", email=TYPO))
    site.reject(mistyped)
    site.run(f"orders change A --email {RIGHT}")
    assert site.submit(mistyped) == ["AlreadyKnown"]
    assert (found(site, RIGHT), found(site, TYPO)) == (["A"], ["B"])
    assert (exported(site, f"--email {RIGHT}")[0], exported(site, f"--email {TYPO}")) == (["A"], (["B"], 0))
    with site.runtime() as runtime:
        assert runtime.customers.finder().email(TYPO).mislinked == ()
    site.erase(f"--email {TYPO}")
    assert site.readable_orders() == {"A"}
    backup = site.backup()
    site.erase(f"--email {RIGHT}")
    assert (site.readable_orders(), site.linked(TYPO), site.linked(RIGHT)) == (set(), [], [])
    for line in ("change A --phone 030555012", "resend A 1"):
        assert "erased" in site.run(f"orders {line}", 3).stderr
    site.restore(backup)
    site.erase("--again")
    assert site.readable_orders() == set()


def test_two_people_who_share_an_email_address_as_customer_id_are_kept_apart(site):
    site.deliver(*(site.order(name, email=TYPO, customer_id=TYPO) for name in "AB"))
    site.deliver(site.order("C", email=RIGHT, customer_id=RIGHT))
    site.run(f"orders change A --email {RIGHT}")
    for option in ("", "--email "):
        assert (sorted(exported(site, option + RIGHT)[0]), exported(site, option + TYPO)[0]) == (["A", "C"], ["B"])
        assert "was corrected: B;" in site.erase(option + RIGHT, 3)
        assert "was corrected: A;" in site.erase(option + TYPO, 3)
    assert "current email address" in site.erase("--order A", 3)
    assert site.readable_orders() == {"A", "B", "C"}
    site.run(f"orders change B --email {RIGHT}")
    site.erase(f"--email {RIGHT}")
    assert site.readable_orders() == set()


def test_changed_texts_are_exported_and_erased_with_the_order(site):
    site.submit(site.order("A", email=RIGHT))
    site.run("orders change A --text '1:For Grandma' --gift-message 'Many happy returns'")
    export = site.run(f"customers export --email {RIGHT}").stdout
    assert ("For Grandma" in export, "Many happy returns" in export) == (True, True)
    site.run("orders cancel A --reason customer")
    site.deliver()
    site.erase(f"--email {RIGHT}")
    assert site.readable_orders() == set()
    assert "erased" in site.run("orders change A --order-note Hello", 3).stderr


def test_companies_and_phone_numbers_are_indexed(site):
    address = BERLIN | {"name": "Jürgen Müller", "company": "Nordlicht GmbH"}
    site.submit(site.order("A", ship_to=address, phone="+49 30 55501234"), site.order("B"))
    site.run("orders change A --phone '0171 3920012'")
    texts = ["Juergen Mueller", "J. Müller", "nordlicht", "030 555 01 234", "+491713920012"]
    assert [len(site.named(text)) for text in texts] == [1] * 5
    site.sql("UPDATE person_keys SET name_hashes = '{}'")
    site.run("customers index")
    assert [len(site.named(text)) for text in texts] == [1] * 5


def test_the_cli_and_the_client_list_and_resend_emails(site):
    site.deliver(site.order("A", email=TYPO))
    assert "parcel 1 shipped" in site.run("orders emails A").stdout
    assert "queued again" in site.run("orders resend A 1").stderr
    with Client.connect() as client:
        assert client.execute(commands.ChangeContact("A", email=RIGHT)).applied
        assert client.get_order("A", personal_data=True).customer.email == RIGHT
        assert [(email.number, email.status) for email in client.list_emails("A")] == [(1, "sent"), (None, "queued")]
