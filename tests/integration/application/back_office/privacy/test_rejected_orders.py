"""A rejected order stores nothing, and the email links that earlier releases stored for one do no harm."""

import json
from dataclasses import replace

import pytest

from orderwright.application.pipeline.submission import parse_order
from orderwright.domain.errors import StoreUnavailable
from orderwright.domain.personal import CustomerIdentity
from orderwright.entrypoints.bootstrap.doctor import health_checks
from orderwright.entrypoints.bootstrap.order_intake import intake
from tests.kit.postgres.projections import catch_up

KEYS = "SELECT owner, cardinality(emails) FROM person_keys WHERE wrapped IS NOT NULL AND owner <> 'index' ORDER BY 1"
BRUNO = "bruno@example.org"


def conflicts(site, order_id):
    """Return orders with this ID from a guest, a new customer and an existing customer."""
    return [site.order(order_id, "Bruno", email=BRUNO, customer_id=name) for name in (None, "new", "existing")]


def add_old_links(site, *identities):
    with site.runtime() as runtime:
        runtime.storage.key_store().get_or_create_keys(identities)


@pytest.mark.parametrize("keys_url", [False, True])
def test_a_conflicting_order_stores_neither_a_key_nor_a_link(site, keys_url, monkeypatch):
    site.submit(site.order("GUEST"), site.order("MEMBER", customer_id="existing"))
    monkeypatch.setattr("orderwright.application.pipeline.intake.accept.KEY_TTL_S", 60)
    if keys_url:
        monkeypatch.setenv("ORDERWRIGHT_KEYS_URL", site.database)
    before = site.sql("SELECT * FROM person_keys ORDER BY owner")
    with site.runtime() as runtime:
        batch = [parse_order(text.encode()) for name in ("GUEST", "MEMBER") for text in conflicts(site, name)]
        assert all(outcome.is_known for outcome in intake(runtime).accept(batch))
    assert site.sql("SELECT * FROM person_keys ORDER BY owner") == before


def test_a_conflict_within_one_batch_stores_only_the_first_order(site):
    outcomes = site.submit(site.order("1001", email="ada@example.org"), *conflicts(site, "1001"))
    assert outcomes == ["Accepted", "Refused", "Refused", "Refused"]
    assert [emails for _, emails in site.sql(KEYS)] == [1]
    assert site.linked(BRUNO) == []


def test_the_resubmission_of_an_erased_order_stores_nothing(site):
    order = site.order("A", customer_id="c1", email="ada@example.org")
    site.deliver(order)
    site.erase("c1")
    assert (site.submit(order), site.sql(KEYS)) == (["AlreadyKnown"], [])


@pytest.mark.parametrize("retried", [False, True])
def test_the_loser_of_a_race_leaves_nothing(site, retried):
    site.submit(site.order("MEMBER", customer_id="existing"))
    batch = [parse_order(conflicts(site, f"R{number}")[number].encode()) for number in range(3)]
    winners = [site.order(f"R{number}") for number in range(3)]

    def let_the_others_win():
        if site.submit(*winners)[0] == "Accepted" and retried:
            raise StoreUnavailable("connection lost")

    with site.runtime() as runtime:
        loser = intake(runtime, before_storing=let_the_others_win)
        loser._clock = lambda: 0
        if retried:
            with pytest.raises(StoreUnavailable):
                loser.accept(batch)
        assert all(outcome.is_known for outcome in loser.accept(batch))
    assert [emails for _, emails in site.sql(KEYS)] == [0] * 4
    assert (site.named("Bruno"), len(site.named("Ada"))) == ([], 4)
    assert len(site.readable_orders()) == 4


def test_an_order_uses_the_key_that_another_process_created_first(site):
    mine = [site.order("A", "Bruno", customer_id="c1", email=BRUNO), site.order("B", customer_id="c2")]
    with site.runtime() as runtime:
        slow = intake(runtime, before_storing=lambda: site.submit(site.order("FIRST", customer_id="c1")))
        slow._clock = lambda: 0
        outcomes = slow.accept([parse_order(text.encode()) for text in mine])
    assert [type(outcome).__name__ for outcome in outcomes] == ["Accepted", "Accepted"]
    assert (len(site.sql(KEYS)), site.readable_orders()) == (2, {"FIRST", "A", "B"})
    assert site.linked(BRUNO) == site.named("Bruno") != []
    assert site.sql("SELECT count(DISTINCT data ->> 'customer') FROM events WHERE type = 'OrderPlaced'") == [(2,)]


@pytest.mark.parametrize("keys_url", [False, True])
def test_a_new_key_shares_the_commit_of_its_order_unless_it_has_its_own_login(site, keys_url, monkeypatch):
    monkeypatch.setattr("orderwright.application.pipeline.intake.accept.KEY_TTL_S", 60)
    if keys_url:
        monkeypatch.setenv("ORDERWRIGHT_KEYS_URL", site.database)
    with site.runtime() as runtime:
        intake(runtime).accept([parse_order(site.order("A", "Bruno", email=BRUNO).encode())])
    assert site.sql("SELECT count(*) FROM events e JOIN person_keys k ON k.xmin = e.xmin") == [(0 if keys_url else 1,)]
    assert site.readable_orders() == {"A"}
    assert site.linked(BRUNO) == site.named("Bruno") != []


def test_export_and_erasure_do_not_follow_an_old_link_to_another_person(site):
    site.deliver(site.order("1001"), site.order("1002", customer_id="c1"), site.order("B", "Bruno", email=BRUNO))
    add_old_links(site, CustomerIdentity(order_id="1001", email=BRUNO), CustomerIdentity(customer_id="c1", email=BRUNO))
    backup = site.backup()
    export = json.loads(site.run(f"customers export --email {BRUNO}").stdout)
    assert (export["known_as"], [order["order_id"] for order in export["orders"]]) == ([BRUNO], ["B"])
    site.erase(f"--email {BRUNO}")
    assert (site.readable_orders(), site.linked(BRUNO)) == ({"1001", "1002"}, [])
    site.restore(backup)
    site.erase("--again")
    assert (site.readable_orders(), site.linked(BRUNO)) == ({"1001", "1002"}, [])


def test_doctor_lists_old_links_and_prune_removes_them(site):
    def finding():
        with site.runtime() as runtime:
            return next(item for item in health_checks(runtime).data["master key"]() if item.check == "email links")

    site.submit(site.order("1001", email="ada@example.org"))
    before = site.sql(KEYS)
    add_old_links(site, CustomerIdentity(order_id="1001", email=BRUNO), CustomerIdentity(customer_id="c2"))
    assert "order 1001" in site.run("customers prune --dry-run").stderr
    found = finding()
    assert (found.state, "order 1001" in found.why, "has no order" in found.why) == ("warn", True, True)
    catch_up(site.database)
    site.sql("DELETE FROM order_summary_v1")
    site.run("customers prune")
    site.sql("UPDATE checkpoints SET position = 0")
    assert (finding().state, site.sql(KEYS), len(site.linked("ada@example.org"))) == ("ok", before, 1)


def test_prune_keeps_the_key_and_link_of_an_order_that_was_being_stored(site):
    order = parse_order(site.order("A", customer_id="c1", email=BRUNO).encode())
    add_old_links(site, CustomerIdentity(customer_id="c1", email=BRUNO))
    [(owner, _)] = before = site.sql(KEYS)
    with site.runtime() as runtime:
        keys, slow = runtime.storage.key_store(), intake(runtime)
        drafts = keys.draft_keys([CustomerIdentity(customer_id="c1", order_id="A", email=BRUNO)])
        keys.draft_keys, slow._clock = lambda _people: drafts, lambda: 0
        links = replace(runtime.customers.email_links(), wait_for_key_expiry=lambda: slow.accept([order]))
        assert links.prune([owner]) == []
        assert keys.is_usable(owner)
    assert (site.sql(KEYS), site.readable_orders()) == (before, {"A"})
