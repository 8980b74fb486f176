"""Test the CLI commands for orders that need an operator's attention or have money owed, on a real database."""

import json
from datetime import timedelta

import msgspec
import psycopg
import pytest

from orderwright.application.pipeline.breakers.model import Breaker, State
from orderwright.application.pipeline.breakers.service_health import ServiceHealth
from orderwright.application.pipeline.breakers.shared_breakers import SharedBreakers
from orderwright.domain import outside
from orderwright.domain.errors import Poison, Transient, Unavailable
from orderwright.domain.order import SettledElsewhere
from orderwright.domain.process.core.jobs import Step
from orderwright.entrypoints.bootstrap.doctor import health_checks
from orderwright.infrastructure.postgres.projections.comparison import verify
from orderwright.workers.alerts.scanner import select_alerts
from tests.kit.paths import ROOT
from tests.kit.postgres.projections import catch_up
from tests.kit.shop.pipeline import drive

GIFT_CARD = (SettledElsewhere(by="Gift card", amount=2500),)


def test_a_lost_parcel_of_a_closed_order_is_listed_until_its_goods_are_refunded(operator):
    operator.place()
    operator.work(skip=Step.DELIVER)
    operator.run("orders parcel o1 1 lost")
    operator.work()
    assert operator.shop.closed("o1")
    assert operator.alerts() == {"undelivered parcels"}
    assert "parcel 1 lost" in operator.run("orders list --stuck").stdout
    [before] = operator.items()
    operator.run("payments refund o1 --line 1:3")
    [item] = operator.items()
    assert (item.amount.amount, item.since) == (3000, before.since)
    operator.run(item.command)
    assert (operator.items(), operator.alerts()) == ([], set())


def test_the_list_prints_a_command_for_each_action_with_its_condition(operator):
    operator.place()
    operator.run("orders hold o1 --reason INCORRECT_ADDRESS")
    operator.items()
    assert [line.strip() for line in operator.run("attention list").stdout.splitlines()[2:]] == [
        "orderwright orders change o1 --ship-to FILE",
        "orderwright orders cancel o1 --reason other",
        "orderwright orders release o1 --reason INCORRECT_ADDRESS  # if the goods must ship regardless",
        "orderwright attention dismiss o1 hold-1 --reason ...",
    ]
    [row] = json.loads(operator.run("attention list --json").stdout)
    assert row["actions"][0] == {"name": "change_address", "when": None, "command": row["command"]}


def test_a_declined_order_lists_the_command_that_records_a_payment_made_elsewhere(operator):
    operator.shop.world.services.behave(soft_decline_share=1)
    operator.place()
    operator.work(skip=Step.EXPIRE)
    operator.items()
    command = "orderwright orders collect o1 --how elsewhere --amount 44.99"
    assert f"{command}  # if the customer has paid" in operator.run("attention list").stdout
    operator.run("orders collect o1 --how elsewhere --amount 44.00", code=3)
    operator.run(command)
    operator.work()
    assert operator.shop.closed("o1")
    assert operator.items() == []


def test_an_item_of_an_earlier_release_keeps_its_command_until_the_projector_recomputes_it(operator):
    operator.place()
    operator.run("orders hold o1")
    [item] = operator.items()
    with psycopg.connect(operator.database) as connection:
        connection.execute("ALTER TABLE attention_items_v1 DROP COLUMN actions")
        connection.execute((ROOT / "migrations/0074_attention_actions.sql").read_bytes())
    assert item.command in operator.run("attention list").stdout
    assert "hold OTHER" in operator.run("orders list --stuck").stdout
    assert operator.items() == [item]


def test_a_dismissal_is_audited_survives_a_replay_and_does_not_hide_the_next_hold(operator):
    operator.place()
    operator.run("orders hold o1")
    [hold] = operator.items()
    assert operator.alerts() == {"holds"}
    operator.run("attention dismiss o1 hold-1 --reason ' '", code=3)
    operator.run("attention dismiss o1 hold-2 --reason early", code=3)
    operator.run("attention dismiss o1 hold-1 --reason 'on vacation'")
    operator.run("replay attention")
    assert operator.items() == []
    assert operator.runtime.queries.audit_log.actions(1)[0].decision.kind == "AttentionDismissed"
    operator.run(hold.command)
    operator.run("orders hold o1")
    assert [item.key for item in operator.items()] == ["hold-2"]
    assert verify(operator.database, ["attention"], page=2) == []


@pytest.mark.parametrize(("error", "end"), [(Transient, "success"), (Unavailable, "cancellation")])
def test_a_single_order_that_waits_for_a_failing_service_is_listed(operator, error, end):
    shop = operator.shop
    store = operator.runtime.breakers.control().store
    operator.place()
    shop.world.faults[outside.AssessRisk] = [error("no response", retry_after_s=600)]
    worker = shop.worker(breakers=SharedBreakers(store, process="w"))
    drive(shop, lambda: bool(store.outages(shop.store.now())), worker, wake_ready_jobs=True)
    assert operator.items() == []

    store.merge_health({"risk": ServiceHealth(failing_since=shop.store.now() - timedelta(minutes=1))})
    [item] = operator.items()
    assert item.order_id == "o1"
    assert item.problem.endswith("no response; 1 job waiting")
    assert "check the order" in operator.run(item.command).stdout
    assert operator.alerts() == {"breaker risk"}

    if end == "success":
        store.merge_health({"risk": ServiceHealth(succeeded_at=shop.store.now())})
    else:
        operator.run("orders cancel o1 --reason other")
    assert operator.items() == []


def test_pages_list_breakers_dead_letters_and_order_items_once(operator):
    for order_id in ("a", "b", "c"):
        operator.place(order_id)
    operator.run("orders hold a")
    operator.run("orders hold b")
    operator.shop.world.faults[outside.AssessRisk] = [Poison("nonsense")]
    operator.work()
    operator.run("breakers open carrier --reason maintenance")
    listed, after = [], ""
    for _ in range(3):
        page = operator.run(f"attention list --json --limit 1 {after}")
        listed += [(row["kind"], row["order_id"]) for row in json.loads(page.stdout)]
        after = page.stderr.partition("next page: ")[2]
    assert (listed, after) == ([("breaker", None), ("dead_letter", "c"), ("hold", "b"), ("hold", "a")], "")
    assert operator.alerts() == {"breaker carrier", "dead letters", "holds"}
    operator.run("attention list --after nonsense", code=3)


def test_a_cancellation_owes_the_gift_card_until_it_is_settled(operator):
    operator.place(settled=GIFT_CARD)
    assert (
        "reduce the total by EUR 19.99, owe the customer EUR 10.01"
        in operator.run("orders cancel o1 --line 2:1").stderr
    )
    operator.work()
    assert "EUR 10.01 is owed to the customer (paid by Gift card)" in operator.run("orders show o1").stdout
    [first] = operator.items()
    operator.run(f"attention dismiss o1 {first.key} --reason no", code=3)
    assert "settle EUR 10.01" in operator.run(first.command).stderr
    assert operator.items() == []
    assert "owe the customer EUR 14.99" in operator.run("payments refund o1 --all").stderr
    operator.run(first.command, code=3)
    assert [item.amount.amount for item in operator.items()] == [1499]


def test_the_cli_takes_the_choices_of_a_refund(operator):
    operator.place()
    operator.work()
    operator.run("payments refund o1 --amount 25.00 --outside-gateway")
    operator.run("payments refund o1 --line 2:1", code=3)
    assert "refund EUR 5.00" in operator.run("payments refund o1 --line 2:1 --earlier-refunds deduct").stderr
    assert "no open question" in operator.run("payments decide o1 refund-2 --earlier-refunds deduct", code=3).stderr
    assert "has deducted" in operator.run("payments withdraw o1 1", code=3).stderr
    operator.run("payments withdraw o1 2")
    operator.run("payments withdraw o1 1")


def test_a_refund_beyond_the_card_payment_owes_the_rest_to_the_gift_card(operator):
    operator.place(settled=GIFT_CARD)
    operator.work()
    operator.run("payments refund o1 --amount 45.00", code=3)
    assert "refund EUR 19.99, owe the customer EUR 10.01" in operator.run("payments refund o1 --line 2:1").stderr
    for _ in range(2):
        operator.run("payments refund o1 --line 1:3 --shipping --key return-1")
    for repeated in ("--line 2:1", "--line 1:1", "--shipping", "--all"):
        operator.run(f"payments refund o1 {repeated}", code=3)
    operator.work()
    assert [request.amount.amount for request, _ in operator.shop.world.requests(outside.RefundPayment)] == [1999]
    assert [item.amount.amount for item in operator.items()] == [2500]


def test_a_refund_blocks_erasure_until_the_customer_has_the_money(operator):
    erase = "customers erase c1 --reason asked --yes"
    operator.place()
    operator.work()
    operator.run("payments refund o1 --amount 9.00")
    catch_up(operator.database)
    assert "refund in progress" in operator.run(erase, code=3).stderr
    operator.work()
    [share] = operator.shop.view("o1").payment.refunds[1].shares.values()
    operator.run(f"payments refund-failed o1 {share.reference}")
    operator.work()
    assert "EUR 9.00 is owed to the customer" in operator.run(erase, code=3).stderr
    operator.run("attention settle o1 refund-1 --reason 'bank transfer'")
    assert operator.items() == []
    operator.run(erase)


def test_erasure_by_email_finds_it_as_a_customer_id_and_a_later_refund_sends_no_email(operator):
    operator.place(customer_id="Ada@Buyer.example")
    operator.work()
    operator.run("customers erase --email ada@buyer.example --reason asked --yes")
    assert json.loads(operator.run("orders show o1 --json").stdout)["person"] == "erased"
    operator.run("payments refund o1 --amount 2.00")
    operator.work()
    assert operator.shop.view("o1").payment.refunds[1].is_done()
    assert operator.items() == []


def test_no_item_recommends_a_charge_after_an_erasure(operator):
    operator.place()
    operator.work(skip=Step.HAND_OVER)
    operator.run("orders cancel o1 --reason other")
    operator.work()
    operator.run("parcels shipped o1 --parcel 1 --yes")
    assert operator.items()[0].command.endswith("--how again")
    operator.run("customers erase c1 --reason asked --yes")
    [listed] = json.loads(operator.run("attention list --json").stdout)
    [shown] = json.loads(operator.run("orders show o1 --json").stdout)["attention"]
    for item in (listed, shown):
        assert item["command"] == "orderwright orders collect o1 --how elsewhere"
        assert item["action"].startswith("Record a payment made elsewhere")
        assert "charge_again" not in [action["name"] for action in item["actions"]]
    operator.run(listed["command"])
    assert operator.items() == []


def test_the_migration_gives_an_item_of_an_earlier_release_its_values(operator):
    operator.place()
    operator.run("orders hold o1 --until 2100-01-01T20:00:00")
    operator.items()
    with psycopg.connect(operator.database) as connection:
        connection.execute("ALTER TABLE attention_items_v1 DROP COLUMN parts")
        connection.execute((ROOT / "migrations/0090_attention_values.sql").read_bytes())
    assert "2100-01-01 20:00 UTC" in operator.run("attention list").stdout
    operator.items()
    [row] = json.loads(operator.run("attention list --json").stdout)
    assert [value["time"] for value in row["values"]] == ["2100-01-01T20:00:00Z"]


def test_doctor_does_not_blame_a_service_whose_backlog_is_draining(operator):
    store = operator.runtime.queries.breakers.store
    now, _ = store.read()
    breaker = Breaker(dependency="payment", state=State.RECOVERING, since=now)
    assert store.compare_and_set(breaker, [], process="test")
    findings = {finding.check: finding for finding in health_checks(operator.runtime).data["attention"]()}
    assert "backlog" in findings["breaker payment"].fix


def test_the_alert_for_a_breaker_can_be_stored(operator):
    operator.run("breakers open payment --reason test")
    alerts = select_alerts(health_checks(operator.runtime).data["attention"]())
    assert b"forced open since" in msgspec.json.encode(alerts)
