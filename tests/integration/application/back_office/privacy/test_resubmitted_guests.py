"""A restore loses a guest's pseudonym, which external services received as the customer ID."""

from orderwright.application.back_office.orders.emails import order_emails
from orderwright.application.pipeline.order_views import read_views

DEAD_STEPS = "SELECT step FROM step_runs WHERE state = 'dead'"


def test_a_resubmitted_guest_order_has_no_dead_letter_and_no_second_email(site, simulator, monkeypatch, tmp_path):
    monkeypatch.setenv("ORDERWRIGHT_GATEWAY_URL", simulator.url)
    backup = site.backup()
    site.deliver(site.order("lost"))
    site.restore(backup)
    (tmp_path / "forgotten.jsonl").touch()
    site.run("recover --yes")
    site.deliver(site.order("lost"), site.order("new"))

    assert site.sql(DEAD_STEPS) == []
    with site.runtime() as runtime:
        lost, new = read_views(runtime.storage.store(), ["lost", "new"])
    assert lost.order.closed == "delivered"
    assert {email.status for email in order_emails(lost)} == {"not_sent"}
    assert {email.status for email in order_emails(new)} == {"sent"}
