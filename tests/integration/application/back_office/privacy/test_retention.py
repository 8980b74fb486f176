"""`customers erase --older-than` applies a retention period."""

from unittest.mock import patch

import pytest
from psycopg import Cursor

from orderwright.application.back_office.privacy.customer_orders import OrderReader
from orderwright.infrastructure.postgres import customer_orders
from tests.kit.postgres.projections import catch_up

RESET = "TRUNCATE order_summary_v1; UPDATE checkpoints SET position = 0 WHERE model = 'order_summary'"
BACKDATE = """
SET session_replication_role = replica;
UPDATE events SET recorded_at = recorded_at - interval '100 days';
UPDATE events SET data = jsonb_set(data, '{placed_at}', to_jsonb(recorded_at)) WHERE type = 'OrderPlaced';
UPDATE dead_letters SET died_at = died_at - interval '100 days'
"""


def test_inactive_customers_are_erased_with_one_wait_and_the_refused_ones_are_listed(site, monkeypatch):
    members = [site.order(name, customer_id=name.lower()) for name in ("OLD", "BACK", "REFUNDED", "RETURNING")]
    site.deliver(*members, site.order("GUEST"), site.order("REPLACED"))
    site.run("returns create REPLACED --all")
    site.run("returns receive REPLACED 1 --restock --exchange --warehouse MAIN")
    site.run("returns create RETURNING --all")
    site.deliver()
    site.submit(site.order("OPEN"))
    site.run("orders hold OPEN")
    resolved, unresolved = site.reject(site.order("X")), site.reject(site.order("Y"))
    site.run(f"dlq discard {resolved} --reason invalid")
    site.sql(BACKDATE)
    recent = site.reject(site.order("Z"))
    site.run(f"dlq discard {recent} --reason invalid")
    site.run("payments refund REFUNDED --amount 1.00")
    site.deliver(site.order("NEW", customer_id="back"))
    everything, backup = site.readable_orders(), site.backup()

    preview = site.run("customers erase --older-than 90 --dry-run", code=4).stderr
    assert preview.splitlines() == [
        "would erase the personal data of 3 customers in 4 orders, and 1 dead letter",
        "not erased: order RETURNING has an open return",
        "not erased: order OPEN is open",
        f"not erased: dead letter {unresolved} is open; retry or discard it",
    ]
    site.run("customers erase --older-than 90", code=2)
    assert (site.readable_orders(), site.log.exists()) == (everything, False)

    waits = []
    monkeypatch.setattr("orderwright.entrypoints.bootstrap.privacy.time", type("Time", (), {"sleep": waits.append}))
    summary, advice, *refusals = site.run("customers erase --older-than 90 --yes", code=4).stderr.splitlines()
    assert [summary, *refusals] == preview.replace("would erase", "erased").splitlines()
    assert str(site.log) in advice
    expected = (everything - {"OLD", "GUEST", "REPLACED", "REPLACED-R1"}, [unresolved, recent])
    assert (site.readable_orders(), list(site.readable_messages()), len(waits)) == (*expected, 1)

    site.restore(backup)
    site.erase("--again")
    assert (site.readable_orders(), list(site.readable_messages())) == expected


@pytest.mark.parametrize("read_model", ["current", "lagging", "partly filled", "reset"])
def test_the_state_of_the_read_model_does_not_change_who_is_erased(site, monkeypatch, read_model):
    monkeypatch.setattr(customer_orders, "_ORDERS_PER_QUERY", 2)
    members = [site.order(name, customer_id=name.lower()) for name in ("OLD", "BACK", "REKEYED")]
    site.deliver(*members, site.order("GUEST"))
    if read_model == "partly filled":
        site.sql(BACKDATE)
        catch_up(site.database)
    site.deliver(site.order("OLD2", customer_id="old"), site.order("GUEST2"))
    site.submit(site.order("OPEN"))
    site.run("orders hold OPEN")
    site.sql(BACKDATE)
    if read_model == "lagging":
        catch_up(site.database)
    with site.runtime() as runtime:  # an interrupted erasure
        runtime.storage.person_keys().withdraw(runtime.customers.pseudonyms("rekeyed"))
    site.submit(site.order("BACK2", customer_id="back"), site.order("REKEYED2", customer_id="rekeyed"))
    if read_model in {"current", "reset"}:
        catch_up(site.database)
    if read_model == "reset":
        site.sql(RESET)

    summary, _advice, *refusals = site.erase("--older-than 90", code=4).splitlines()
    assert [summary, *refusals] == [
        "erased the personal data of 3 customers in 4 orders, and 0 dead letters",
        "not erased: order OPEN is open",
    ]
    assert site.readable_orders() == {"BACK", "BACK2", "REKEYED", "REKEYED2", "OPEN"}


def test_a_reset_of_the_read_model_between_two_pages_loses_no_candidate(site, monkeypatch):
    monkeypatch.setattr(customer_orders, "_ORDERS_PER_QUERY", 1)
    site.submit(*map(site.order, "ABC"))
    catch_up(site.database)
    with site.runtime() as runtime:
        store = runtime.storage.store()
        owners = customer_orders.CustomerOrders(store).possibly_inactive(store.now())
        first = next(owners)
        site.sql(RESET)
        assert len({first, *owners}) == 3


@pytest.mark.parametrize("is_projected", [True, False])
def test_a_recent_unencrypted_order_keeps_its_customer(site, is_projected):
    site.deliver(site.order("OLD", customer_id="ada"), site.order("GUEST"))
    site.sql(BACKDATE)
    site.submit(site.order("PLAIN", customer_id="ada"), encrypted=False)
    if is_projected:
        catch_up(site.database)
    site.erase("--older-than 90")
    assert site.readable_orders() == {"OLD", "PLAIN"}


def test_the_orders_of_recent_returning_and_erased_customers_are_not_loaded(site, monkeypatch):
    site.deliver(site.order("DUE"), site.order("ERASED"), site.order("BACK", customer_id="back"))
    site.erase("--order ERASED")
    site.sql(BACKDATE)
    site.submit(site.order("BACK2", customer_id="back"), site.order("RECENT"))
    catch_up(site.database)
    loaded = []
    read = OrderReader._read

    def record(reader, order_ids, **options):
        order_ids = list(order_ids)
        loaded.extend(order_ids)
        return read(reader, order_ids, **options)

    monkeypatch.setattr(OrderReader, "_read", record)
    site.erase("--older-than 730")
    assert loaded == []
    site.erase("--older-than 90")
    assert loaded == ["DUE", "DUE"]  # before and after the wait for cached keys


def test_a_recent_order_that_is_missing_from_the_read_model_keeps_its_customer(site):
    site.deliver(site.order("OLD", customer_id="ada"), site.order("GUEST"))
    site.sql(BACKDATE)
    site.submit(site.order("RECENT", customer_id="ada"))
    catch_up(site.database)
    site.sql("DELETE FROM order_summary_v1 WHERE order_id = 'RECENT'")
    site.erase("--older-than 90")
    assert site.readable_orders() == {"OLD", "RECENT"}


@pytest.mark.parametrize("encrypted", [True, False])
def test_no_customer_id_is_sent_to_the_database_which_may_log_it(site, encrypted):
    site.deliver(site.order("OLD", customer_id="ada@example.com"))
    site.sql(BACKDATE)
    site.submit(site.order("RECENT"), encrypted=encrypted)
    catch_up(site.database)
    with patch.object(Cursor, "execute", autospec=True, side_effect=Cursor.execute) as execute:
        site.erase("--older-than 90")
    assert site.readable_orders() == {"RECENT"}
    assert execute.called
    assert not [call for call in execute.call_args_list if "ada@example.com" in str(call)]


@pytest.mark.parametrize("part", [{"by": "Invoice", "paid_later": True}, {"by": "Shopify (unpaid at import)"}])
def test_a_debtor_is_listed_and_can_be_erased_at_once_after_a_write_off(site, part):
    invoice = [part | {"amount": 2480}]
    site.deliver(site.order("UNPAID", customer_id="debtor", payment=None, settled=invoice))
    site.sql(BACKDATE)
    assert "not erased: order UNPAID is not paid" in site.run("customers erase --older-than 90 --yes", code=4).stderr
    site.run("payments refund UNPAID --amount 24.80 --outside-gateway --reason other")
    site.run("customers erase --older-than 90 --yes")
    assert site.readable_orders() == {"UNPAID"}  # the write-off counts as activity
    site.run("customers erase debtor --reason retention --yes")
    assert not site.readable_orders()


def test_include_unpaid_erases_debtors_but_no_customer_with_other_unfinished_business(site):
    invoice = [{"by": "Invoice", "amount": 2480, "paid_later": True}]
    names = ("OLD", "ASKING", "RETURNING")
    site.deliver(*(site.order(name, customer_id=name.lower(), payment=None, settled=invoice) for name in names))
    site.run("returns create RETURNING --all")
    site.sql(BACKDATE)
    assert "--include-unpaid" in site.run("customers erase asking --reason request --yes", code=3).stderr
    site.run("customers erase asking --include-unpaid --reason request --yes")
    assert site.readable_orders() == {"OLD", "RETURNING"}
    assert "--include-unpaid" in site.run("customers erase --older-than 90 --yes", code=4).stderr
    site.run("customers erase --older-than 90 --include-unpaid --yes", code=4)
    assert site.readable_orders() == {"RETURNING"}
    site.run("orders collect OLD --how elsewhere --amount 24.80")  # the invoice has stayed open
