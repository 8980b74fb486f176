"""Export and erasure act on the right person."""

import json
from uuid import uuid4

import pytest
from kombu.utils.json import dumps


def test_a_numeric_customer_id_does_not_match_another_persons_total_or_order_id(site):
    site.deliver(site.order("A", customer_id="2480"))
    own = site.order("X", customer_id=2480)
    site.reject(own)
    unrelated = [
        site.reject(site.order("B", "Bruno", customer_id="7311")),
        site.reject(site.order("2480", "Bruno", email="bruno@example.org")),
    ]
    export = site.run("customers export 2480")
    assert [message["text"] for message in json.loads(export.stdout)["messages_that_were_never_orders"]] == [own]
    assert "may contain" not in export.stderr + site.erase("2480")
    assert (site.readable_orders(), list(site.readable_messages())) == (set(), unrelated)


def test_a_rejected_order_with_the_same_id_is_only_a_possible_match(site):
    site.deliver(site.order("1001", email="ada@example.org"))
    site.reject(site.order("1001", email="ADA@example.org", total=1))
    unrelated = [
        site.reject(site.order("1001", "Bruno", **who))
        for who in ({"email": "b@example.org"}, {"customer_id": "b"}, {})
    ]
    assert "Bruno" not in site.run("customers export --order 1001").stdout
    assert "were not erased: 2, 3, 4" in site.erase("--order 1001")
    assert list(site.readable_messages()) == unrelated


def test_an_unparsable_message_is_exported_and_erased_only_on_request(site):
    site.deliver(site.order("G"))
    damaged = site.reject('{"order_id": "G", "ship_to": {"name": "Lovelace"')
    unrelated = site.reject(site.order("B", "Bruno", customer_id="7311"))
    export = site.run("customers export --order G")
    assert "Lovelace" not in export.stdout
    assert f"were not exported: {damaged}\n" in export.stderr
    assert "Lovelace" in site.run(f"customers export --order G --dead-letter {damaged}").stdout
    assert "not a possible match" in site.erase(f"--order G --dead-letter {unrelated}", code=3)
    assert "would erase the personal data in 1 order and" in site.run("customers erase --order G --dry-run").stderr
    assert site.readable_orders() == {"G"}
    assert f"were not erased: {damaged}\n" in site.erase("--order G")
    assert list(site.readable_messages()) == [damaged, unrelated]
    site.erase(f"--order G --dead-letter {damaged}")
    assert list(site.readable_messages()) == [unrelated]


@pytest.mark.parametrize("template", ["{}\n{}", "[{}, {}]"])
def test_other_peoples_orders_in_the_same_message_are_neither_exported_nor_lost(site, template):
    ada, bruno = site.order("A", customer_id="c1"), site.order("B", "Bruno", customer_id="c2")
    site.reject(template.format(ada, bruno))
    [message] = json.loads(site.run("customers export c1").stdout)["messages_that_were_never_orders"]
    assert message["text"] == ada
    assert "the other orders of dead letter 1 are now in dead letter 2" in site.erase("c1")
    assert site.readable_messages() == {2: bruno}


@pytest.mark.parametrize("encoding", ["utf-16", "utf-16-le", "utf-16-be", "utf-32"])
def test_a_rejected_order_is_erased_in_every_unicode_encoding(site, encoding):
    site.reject(site.order("A", customer_id="c1"), encoding)
    site.erase("c1")
    assert not site.readable_messages()


def test_a_rejected_order_is_found_by_a_uuid_that_kombu_has_wrapped(site):
    customer_id = uuid4()
    site.reject(dumps(json.loads(site.order("A")) | {"customer_id": customer_id}))
    site.erase(str(customer_id))
    assert not site.readable_messages()
