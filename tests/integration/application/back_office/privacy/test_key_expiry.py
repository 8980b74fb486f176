"""When an erasure returns, no other process can read the data."""

from dataclasses import replace

import pytest

from orderwright.application.pipeline.dead_letters.decisions import Operator
from orderwright.application.pipeline.intake.accept import KEY_TTL_S
from orderwright.domain.errors import CommandRefused


def erase(runtime, meanwhile):
    eraser = replace(runtime.customers.eraser(Operator(by="test", reason="wish")), wait_for_key_expiry=meanwhile)
    customer = runtime.customers.finder().customer("c1")
    eraser.execute(eraser.plan(customer), lambda _owners: eraser.plan(customer))


def test_a_process_that_reads_throughout_the_erasure_loses_access_when_it_returns(site, monkeypatch):
    now = [1.0]
    monkeypatch.setattr("orderwright.infrastructure.encryption.key_store.monotonic", lambda: now[0])
    site.deliver(site.order("A", customer_id="c1"))
    with site.runtime() as api, site.runtime() as operator:
        keys, person = api.storage.key_store(), api.storage.store().read({"order-A": 0})[0].event.person

        def keep_reading():
            now[0] += KEY_TTL_S
            assert keys.decrypt_person(person)
            assert "is being erased" in site.run("returns create A --all --label", code=3).stderr

        assert keys.decrypt_person(person)
        erase(operator, keep_reading)
        assert (keys.decrypt_person(person), keys.is_usable(person.owner)) == (None, False)


def test_a_refused_erasure_reinstates_the_key_even_if_the_customer_has_a_new_one(site):
    def return_goods_and_order_again():
        site.run("returns create A --all")
        site.submit(site.order("B", customer_id="c1"))

    site.deliver(site.order("A", customer_id="c1"))
    with site.runtime() as runtime, pytest.raises(CommandRefused, match="order A has an open return"):
        erase(runtime, return_goods_and_order_again)
    with site.runtime() as runtime:
        owners = runtime.customers.finder().customer("c1").owners
        assert [runtime.storage.key_store().is_usable(owner) for owner in owners] == [True, True]
    assert not site.log.exists()
