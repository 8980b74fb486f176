"""Processes disagree on the settings that protect personal data."""

import json

import pytest

from orderwright.application.pipeline.submission import parse_order
from orderwright.domain.errors import Misconfigured
from orderwright.entrypoints.bootstrap import order_intake

OLD = "o" * 32
NEW = "n" * 32


@pytest.fixture
def site(site, monkeypatch):
    monkeypatch.setattr(
        "orderwright.application.pipeline.intake.accept.KEY_TTL_S", 60
    )  # these intakes use the real clock
    return site


def accept(site, intake, order_id):
    intake.accept([parse_order(site.order(order_id).encode())])


@pytest.mark.parametrize("setting", ["MASTER_KEY", "KEYS_URL"])
def test_a_process_with_other_keys_accepts_no_order(site, monkeypatch, setting):
    monkeypatch.setenv("ORDERWRIGHT_MASTER_KEY", OLD)
    with site.runtime() as runtime:
        accept(site, order_intake.intake(runtime, "test"), "o1")
    with monkeypatch.context() as changed:
        changed.setenv(f"ORDERWRIGHT_{setting}", NEW if setting == "MASTER_KEY" else site.backup())
        with site.runtime() as runtime, pytest.raises(Misconfigured):
            accept(site, order_intake.intake(runtime, "test"), "o2")
    assert site.readable_orders() == {"o1"}


def test_a_second_rewrap_covers_the_orders_of_a_process_that_missed_the_rotation(site, monkeypatch):
    monkeypatch.setenv("ORDERWRIGHT_MASTER_KEY", OLD)
    with site.runtime() as runtime:
        outdated = order_intake.intake(runtime, "test")
        accept(site, outdated, "o1")
        monkeypatch.setenv("ORDERWRIGHT_MASTER_KEY", NEW)
        monkeypatch.setenv("ORDERWRIGHT_PREVIOUS_MASTER_KEY", OLD)
        site.run("customers rewrap")
        accept(site, outdated, "o2")
    with monkeypatch.context() as changed:
        changed.delenv("ORDERWRIGHT_PREVIOUS_MASTER_KEY")
        with pytest.raises(Misconfigured):  # the order does not count as erased
            site.readable_orders()
    site.run("customers rewrap")
    monkeypatch.delenv("ORDERWRIGHT_PREVIOUS_MASTER_KEY")
    assert site.readable_orders() == {"o1", "o2"}


def test_a_copy_of_the_erasure_log_that_missed_the_rotation_asks_for_the_previous_key(site, monkeypatch):
    monkeypatch.setattr("orderwright.application.pipeline.intake.accept.KEY_TTL_S", 0)  # an erasure waits for this long
    site.deliver(site.order("o1"))
    monkeypatch.setenv("ORDERWRIGHT_MASTER_KEY", OLD)
    site.erase("--order o1")
    copy = site.log.read_bytes()
    site.log.unlink()
    monkeypatch.setenv("ORDERWRIGHT_MASTER_KEY", NEW)
    monkeypatch.setenv("ORDERWRIGHT_PREVIOUS_MASTER_KEY", OLD)
    output = site.run("customers rewrap").output
    assert "copies of the erasure log" in output
    assert "no erasure log" in output

    site.log.write_bytes(copy)
    with monkeypatch.context() as changed:
        changed.delenv("ORDERWRIGHT_PREVIOUS_MASTER_KEY")
        advice = r"the erasure log .* ORDERWRIGHT_PREVIOUS_MASTER_KEY\b"
        with site.runtime() as runtime, pytest.raises(Misconfigured, match=advice):
            list(runtime.customers.erasure_log().entries())
    assert "no erasure log" not in site.run("customers rewrap").output
    monkeypatch.delenv("ORDERWRIGHT_PREVIOUS_MASTER_KEY")
    site.erase("--again")


def test_a_request_is_compared_after_a_rewrap_and_a_restore_but_not_its_personal_data_after_an_erasure(
    site, monkeypatch
):
    def change(email, code=0):
        return json.loads(site.run(f"orders change o1 --email {email} --key k --json", code).stdout)

    monkeypatch.setattr("orderwright.application.pipeline.intake.accept.KEY_TTL_S", 0)  # an erasure waits for this long
    site.deliver(site.order("o1"))
    assert change("ada@example.com")["status"] == "applied"
    site.run("payments refund o1 --amount 1.00 --key k")
    site.deliver()
    monkeypatch.setenv("ORDERWRIGHT_MASTER_KEY", NEW)
    site.run("customers rewrap")
    site.restore(site.backup())
    assert (change("ada@example.com")["uncompared"], change("bob@example.com", 3)["status"]) == (False, "refused")
    site.erase("--order o1")
    assert change("ada@example.com") == change("bob@example.com")
    assert change("ada@example.com")["uncompared"]
    site.run("payments refund o1 --amount 2.00 --key k", 3)
