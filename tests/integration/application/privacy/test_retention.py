"""`customers erase --older-than` applies a retention period."""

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
    assert site.run("customers erase --older-than 90 --yes", code=4).stderr == preview.replace("would erase", "erased")
    expected = (everything - {"OLD", "GUEST", "REPLACED", "REPLACED-R1"}, [unresolved, recent])
    assert (site.readable_orders(), list(site.readable_messages()), len(waits)) == (*expected, 1)

    site.restore(backup)
    site.erase("--again")
    assert (site.readable_orders(), list(site.readable_messages())) == expected
