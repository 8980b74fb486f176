"""After a restore, the erasure log removes everything that the first erasure removed, and nothing else."""

import json

import pytest

from orderwright.application.pipeline.dead_letters.decisions import Operator


def repeat(site, **options):
    with site.runtime() as runtime:
        return runtime.customers.repeat_erasures(Operator(by="test", reason="restore"), **options)


def downgrade_log(site):
    """Remove the fields that earlier releases did not write."""
    lines = [json.loads(line) for line in site.log.read_text().splitlines()]
    old = [{name: line[name] for name in line.keys() - {"orders", "messages", "mislinked"}} for line in lines]
    site.log.write_text("".join(f"{json.dumps(line)}\n" for line in old))


@pytest.mark.parametrize("log_format", ["current", "old"])
def test_customers_guests_and_dead_letters_are_erased_again_although_their_orders_are_open(site, log_format):
    site.submit(
        site.order("A", customer_id="2480", email="ada@example.org"),
        site.order("1001", "Guest", email="guest@example.org"),
        site.order("B", "Bruno", customer_id="1001"),
    )
    site.reject(site.order("X", customer_id="2480"))
    site.reject(site.order("Y", "Never", email="never@example.org"))
    site.reject(site.order("1001", "Guest"))
    damaged = site.reject('{"customer_id": "2480", "ship_to": {"na')
    kept = [site.reject(site.order("2480", "Carl")), site.reject(site.order("Z", "Bruno", customer_id="1001"))]
    backup = site.backup()
    site.deliver()
    for who in (f"2480 --dead-letter {damaged}", "--order 1001", "--email never@example.org"):
        site.erase(who)
    if log_format == "old":
        downgrade_log(site)
    site.restore(backup)
    later = site.reject(site.order("NEW", customer_id="2480"))

    preview = repeat(site, dry_run=True)
    assert (preview.customers, preview.dead_letters, sorted(preview.unfinished_orders)) == (2, 4, ["1001", "A"])
    assert site.readable_orders() == {"A", "1001", "B"}
    assert repeat(site, processes_stopped=True) == preview
    assert "nothing was erased" in site.erase("--again")
    assert (site.readable_orders(), list(site.readable_messages())) == ({"B"}, [*kept, later])
    assert site.linked("ada@example.org") == site.linked("guest@example.org") == []


def test_lost_orders_are_erased_after_their_resubmission_but_new_orders_are_not(site):
    backup = site.backup()
    lost = [site.order("A", customer_id="c1"), site.order("G", email="g@example.org")]
    site.deliver(*lost, site.order("C", customer_id="c2"), site.order("1001", email="h@example.org"))
    for who in ("c1", "c2", "--order G", "--order 1001"):
        site.erase(who)
    site.restore(backup)
    site.submit(*lost, site.order("NEW", customer_id="c2"), site.order("1001", "Bruno", email="bruno@example.org"))
    assert "2 customers erased again" in site.erase("--again")
    assert site.readable_orders() == {"NEW", "1001"}


def test_a_key_that_also_encrypts_a_later_order_is_kept_and_reported(site):
    site.deliver(site.order("OLD", customer_id="c1"))
    backup = site.backup()
    site.erase("c1")
    site.restore(backup)
    site.submit(site.order("NEW", customer_id="c1"))
    assert "with certainty: OLD;" in site.erase("--again", code=4)
    assert site.readable_orders() == {"OLD", "NEW"}


def test_an_old_entry_for_a_lost_guest_order_does_not_erase_the_customer_with_that_number(site):
    site.submit(site.order("B", "Bruno", customer_id="1001"))
    backup = site.backup()
    site.deliver(site.order("1001"))
    site.erase("--order 1001")
    downgrade_log(site)
    site.restore(backup)
    assert (repeat(site).kept_orders, site.readable_orders()) == (("B",), {"B"})


def test_a_missing_log_is_reported_and_not_created(site):
    assert "forgotten.jsonl does not exist" in site.erase("--again")
    assert not repeat(site).log_exists
    site.log.touch()
    assert "forgotten.jsonl is empty" in site.erase("--again")


def test_the_logs_of_two_machines_can_be_concatenated_and_edited_on_windows(site):
    backup, orders, logs = site.backup(), [site.order(name) for name in "ABC"], []
    site.deliver(*orders)
    for name in "AB":
        site.erase(f"--order {name}")
        logs.append(site.log.read_text())
        site.log.unlink()
    site.log.write_text("\n".join(logs).strip(), encoding="utf-8-sig", newline="\r\n")
    site.erase("--order C")
    site.restore(backup)
    site.submit(*orders)
    assert repeat(site).customers == 3
    site.log.write_text(site.log.read_text()[:-20])
    assert "is damaged or is not an erasure log (line 6" in site.erase("--again", code=3)
