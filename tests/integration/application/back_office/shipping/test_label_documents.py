"""Test that shipping label files from the simulated carrier are stored in PostgreSQL and can be retrieved."""

from base64 import b64decode
from xml.etree import ElementTree as ET

import pytest
from msgspec.structs import replace

from orderwright.application.back_office.orders.commands import AddComment
from orderwright.application.back_office.privacy.customer_keys import CustomerMatch
from orderwright.application.back_office.shipping.label_documents import LabelDocuments
from orderwright.application.pipeline.ports.shipping_labels import EncryptedLabel
from orderwright.application.pipeline.settings.loader import load
from orderwright.commands import (
    CancelOrder,
    CancelReturn,
    CreateReturn,
    DeliveryOutcome,
    DismissItem,
    HoldOrder,
    RecordDelivery,
    ReleaseOrder,
    ShipParcel,
)
from orderwright.domain.errors import CommandRefused, StoreUnavailable
from orderwright.domain.outside import BuyLabel
from orderwright.entrypoints.bootstrap import Runtime
from orderwright.infrastructure.encryption.decrypting_gateway import MAX_DEFERRED_BYTES
from orderwright.infrastructure.encryption.key_store import EnvelopeKeyStore
from orderwright.infrastructure.encryption.master_key import MasterKeys
from tests.kit.contracts.store_helpers import queue_request
from tests.kit.fixtures.labels import NAME, buy
from tests.kit.postgres.projections import catch_up, execute
from tests.kit.shop.faulty_stores import AFTER, BEFORE
from tests.kit.shop.pipeline import drive


def text_of(document):
    return list(ET.fromstring(document.content).itertext())


def test_a_label_is_stored_encrypted_and_erased_with_the_customer(shop, labels):
    buy(shop)
    assert {NAME, shop.view("o1").fulfillments[1].tracking} <= set(text_of(labels.of_parcel(shop.view("o1"), 1)))
    stored = labels.files.get("o1+1:label:1")
    assert b"Test Street" not in stored.ciphertext
    table = shop.store.person_keys
    table.destroy([stored.owner])
    with pytest.raises(CommandRefused, match="erased"):
        LabelDocuments(labels.store, labels.files, EnvelopeKeyStore(table, MasterKeys([]))).of_parcel(
            shop.view("o1"), 1
        )


def assert_bought_once(shop, labels, *, lookups):
    assert labels.of_parcel(shop.view("o1"), 1).content
    assert [inquired for _, inquired in shop.world.requests(BuyLabel)] == [False] + [True] * lookups
    assert shop.world.services.summary()["counts"]["labels"] == 1


def test_a_file_is_stored_in_the_transaction_that_records_its_label(shop, labels):
    buy(shop)
    same_transaction = "SELECT e.type FROM events e JOIN label_documents d ON d.xmin = e.xmin"
    assert ("LabelPurchased",) in shop.store.sql(same_transaction)


@pytest.mark.parametrize("fault", [BEFORE, AFTER])
def test_a_file_survives_a_failed_append(shop, labels, fault):
    shop.world.after_call[BuyLabel] = lambda: shop.store.faults.queued["append"].append(fault)
    buy(shop)
    assert not shop.store.faults.queued["append"]
    assert_bought_once(shop, labels, lookups=0)


def test_a_file_survives_a_version_conflict(shop, labels):
    shop.world.after_call[BuyLabel] = lambda: shop.handler.execute(AddComment("o1", note="Fragile"), actor="test")
    buy(shop)
    assert shop.workers[0].loop.counters.conflicts == 1
    assert_bought_once(shop, labels, lookups=0)


@pytest.mark.parametrize("is_dismissed", [False, True])
def test_a_parcel_needs_attention_until_it_ships_if_the_lookup_returns_no_file(shop, labels, database, is_dismissed):
    def kinds():
        catch_up(database)
        return shop.store.sql("SELECT kind FROM attention_items_v1")

    carrier = shop.world.services.carrier
    inquire = carrier.inquire
    carrier.inquire = lambda request: replace(inquire(request), document=None)
    [first] = shop.workers
    drive(shop, lambda: shop.world.requests(BuyLabel), wake_ready_jobs=True)
    shop.store.release(first.lease.current)
    second = shop.worker(policy=first.loop.settings.policy)
    drive(shop, lambda: "PickAccepted" in shop.event_types("o1"), second, wake_ready_jobs=True)
    assert kinds() == [("label_file",)]
    if is_dismissed:  # a hold takes the parcel off the pick list, but staff have still printed its label
        shop.handler.execute(DismissItem("o1", item="label-file-1-1", note="printed"), actor="test")
        shop.handler.execute(HoldOrder("o1"), actor="test")
        drive(shop, lambda: not shop.view("o1").fulfillments[1].picking, second, wake_ready_jobs=True)
        shop.handler.execute(ReleaseOrder("o1"), actor="test")
        drive(shop, lambda: shop.view("o1").fulfillments[1].picking, second, wake_ready_jobs=True)
        assert kinds() == []
    shop.handler.execute(ShipParcel("o1", parcel=1), actor="test")
    assert kinds() == []


def test_a_carrier_that_sells_a_label_without_a_file_needs_no_attention(shop, labels):
    shop.world.services.behave(sample_labels=False)
    buy(shop)
    assert not shop.view("o1").fulfillments[1].lacks_file


def test_the_next_owner_of_a_job_fetches_a_lost_file_again(shop, labels):
    [first] = shop.workers
    drive(shop, lambda: shop.world.requests(BuyLabel), wake_ready_jobs=True)
    shop.store.release(first.lease.current)
    assert labels.files.get("o1+1:label:1") is None
    second = shop.worker(policy=first.loop.settings.policy)
    drive(shop, lambda: "PickAccepted" in shop.event_types("o1"), second, wake_ready_jobs=True)
    assert_bought_once(shop, labels, lookups=1)


def test_a_large_file_does_not_wait_in_memory(shop, labels):
    shop.world.services.behave(label_bytes=MAX_DEFERRED_BYTES + 1)
    drive(shop, lambda: shop.world.requests(BuyLabel), wake_ready_jobs=True)
    assert "LabelPurchased" not in shop.event_types("o1")
    assert len(labels.by_key("o1+1:label:1").content) == MAX_DEFERRED_BYTES + 1


def test_a_large_file_that_could_not_be_stored_is_fetched_again_without_a_second_purchase(shop, labels):
    def fail_once(*_):
        del labels.files.add
        raise StoreUnavailable("down")

    shop.world.services.behave(label_bytes=MAX_DEFERRED_BYTES + 1)
    labels.files.add = fail_once
    buy(shop)
    assert_bought_once(shop, labels, lookups=1)


def test_the_label_of_a_cancelled_parcel_is_not_printed(shop, labels):
    buy(shop)
    shop.handler.execute(CancelOrder("o1", reason="customer"), actor="test")
    drive(shop, lambda: shop.closed("o1"))
    with pytest.raises(CommandRefused, match="cancelled"):
        labels.of_parcel(shop.view("o1"), 1)


def test_a_return_label_has_the_customer_as_its_sender(shop, labels):
    buy(shop)
    [(request, _)] = shop.world.requests(BuyLabel)
    request = replace(request, key="o1:return-label:1", is_return=True)
    labels.files.add(shop.world.call(request, inquire_first=False, before_acting=lambda: None).files)
    assert text_of(labels.by_key(request.key))[1:3] == ["FROM", NAME]


def deliver(shop):
    for command in (ShipParcel("o1"), RecordDelivery("o1", parcel=1, outcome=DeliveryOutcome.DELIVERED)):
        shop.handler.execute(command, actor="test")
    drive(shop, lambda: shop.closed("o1"), wake_ready_jobs=True)


def files_after(shop, database, *, days, in_append=False):
    """Let the days pass, store another file, and return the keys of the earlier files that remain."""
    catch_up(database)
    shop.store.sql(f"UPDATE label_documents SET stored_at = stored_at - interval '{days} days'")
    files = {"new": EncryptedLabel("owner", "image/png", b"data")}
    if in_append:
        shop.store.append([queue_request(label_files=files)])
    else:
        shop.store.label_files.add(files)
    return {key for (key,) in execute(database, "SELECT key FROM label_documents WHERE key <> 'new'")}


@pytest.mark.parametrize("in_append", [False, True])
def test_storing_a_file_deletes_the_expired_ones_of_closed_orders(shop, labels, database, in_append):
    buy(shop)
    deliver(shop)
    assert files_after(shop, database, days=89, in_append=in_append) == {"o1+1:label:1"}
    assert files_after(shop, database, days=2, in_append=in_append) == set()


def test_an_expired_label_stays_while_its_parcel_or_return_is_open(shop, labels, database):
    buy(shop)
    assert files_after(shop, database, days=91) == {"o1+1:label:1"}
    assert labels.of_parcel(shop.view("o1"), 1).content
    deliver(shop)
    shop.handler.execute(CreateReturn("o1", label=True), actor="test")
    drive(shop, lambda: "ReturnLabelPurchased" in shop.event_types("o1"), wake_ready_jobs=True)
    assert files_after(shop, database, days=91) == {"o1:return:1:label:1"}
    shop.handler.execute(CancelReturn("o1", number=1), actor="test")
    assert files_after(shop, database, days=2) == set()


def test_labels_that_must_stay_do_not_delay_the_deletion_of_others(shop, labels, database):
    unknown = {f"unknown{number}+1:label:1" for number in range(30)}  # as while the read models lag
    shop.store.label_files.add(dict.fromkeys(unknown, EncryptedLabel("owner", "image/png", b"data")))
    buy(shop)
    deliver(shop)
    files_after(shop, database, days=91)
    assert files_after(shop, database, days=0) == unknown


def test_a_customer_export_includes_shipping_and_return_labels(shop, labels, database):
    buy(shop)
    for command in (ShipParcel("o1"), CreateReturn("o1", label=True)):
        shop.handler.execute(command, actor="test")
    drive(shop, lambda: "ReturnLabelPurchased" in shop.event_types("o1"), wake_ready_jobs=True)
    catch_up(database)
    values = {"database_url": database, "broker_url": "memory://", "accept_data_loss": True}
    customer = CustomerMatch(owners=(shop.view("o1").order.placed.person.owner,), identifiers=("c1",))
    with Runtime(load(values, environment={})[0]) as runtime:
        [order] = runtime.customers.export().document(customer)[0]["orders"]
    expected = {labels.of_parcel(shop.view("o1"), 1).content, labels.of_return("o1", 1).content}
    assert {b64decode(file["content"]) for file in order["label_files"]} == expected
