"""Outgoing webhooks, from stored events to a real receiver."""

import json
from base64 import b64decode
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager
from dataclasses import replace
from datetime import timedelta
from threading import Event

import psycopg
import pytest
from standardwebhooks import Webhook, WebhookVerificationError
from typer.testing import CliRunner

from orderwright import commands
from orderwright.application.back_office.doctor import messaging
from orderwright.application.back_office.orders.commands import CancelOrder, HoldOrder, ReleaseOrder
from orderwright.application.pipeline.dead_letters.decisions import Operator
from orderwright.application.pipeline.engine.retry import RetryPolicy
from orderwright.application.pipeline.ports.dead_letters import Filter
from orderwright.application.pipeline.ports.store import AppendRequest, Meta
from orderwright.application.pipeline.settings.loader import load
from orderwright.domain import fulfillment, outside, payment
from orderwright.domain.errors import CommandRefused, KeyExpired
from orderwright.domain.id_encoding import encode_id
from orderwright.domain.order.holds import RuleHold
from orderwright.domain.process import Policy
from orderwright.domain.values import Money, OrderLine
from orderwright.entrypoints.bootstrap import Runtime
from orderwright.entrypoints.cli.registry import app
from orderwright.entrypoints.web.dashboard.app import Dashboard
from orderwright.infrastructure.postgres import append_notifier
from orderwright.workers.outgoing_webhooks import endpoint_breaker, endpoint_sender, process
from tests.kit.postgres.projections import damaged_events, queries
from tests.kit.servers.webhook_receiver import WebhookReceiver
from tests.kit.shop.pipeline import drive
from tests.kit.silent_listener import SilentAppendListener
from tests.kit.waiting import await_that
from tests.kit.web.browser import Browser

OPERATOR = Operator(by="test", reason="the receiver is fixed")


class Webhooks:
    def __init__(self, runtime, database):
        self.runtime = runtime
        self.database = database
        self.manager = runtime.outgoing_webhooks.manager()
        self.sender = runtime.outgoing_webhooks.sender()
        self.send = self.sender.run_until_idle

    def add(self, *events, listening=True):
        receiver = WebhookReceiver()
        self.runtime.on_close(receiver.close)
        _, receiver.secret = self.manager.add(receiver.url, events, actor="test")
        return receiver.listen() if listening else receiver

    def retry(self):
        self.sql("UPDATE outgoing_webhook_deliveries SET due_at = now() RETURNING id")
        self.send()

    @contextmanager
    def running(self):
        with ThreadPoolExecutor() as pool:
            running = pool.submit(self.sender.run)
            try:
                yield
            finally:
                self.sender.stop()
        assert running.result()

    def sql(self, statement):
        with psycopg.connect(self.database) as connection:
            return connection.execute(statement).fetchall()

    def dead_letter_states(self):
        return [record.state for record in self.runtime.storage.dead_letters().page(Filter())]


@pytest.fixture
def webhooks(database, monkeypatch):
    """Retries are due only after `retry`, and an open circuit breaker stays open until the next `send`."""
    monkeypatch.setattr(RetryPolicy, "wait", lambda _self, _n, _random, floor: timedelta(seconds=floor or 600))
    limits = replace(endpoint_breaker.LIMITS, open_s=600, open_cap_s=600, quiet_s=0)
    monkeypatch.setattr(endpoint_breaker, "LIMITS", limits)
    monkeypatch.setattr(process, "POLL_INTERVAL_S", 0.02)
    flags = {"broker_url": "memory://", "webhook_allowed_networks": "127.0.0.1", "webhook_attempts": "2"}
    with Runtime(load({"database_url": database, **flags})[0]) as runtime:
        yield Webhooks(runtime, database)


@pytest.fixture
def dead_lettered(shop, webhooks):
    """A receiver that rejected a delivery until it became a dead letter, and that works again."""
    receiver = webhooks.add("*")
    receiver.respond = lambda _: 500
    shop.place("A")
    webhooks.send()
    webhooks.retry()
    receiver.respond = lambda _: 200
    assert webhooks.dead_letter_states() == ["open"]
    return receiver


def append(shop, order_id, stream, event):
    expected, meta = {stream: shop.view(order_id).versions[stream]}, Meta(command_id=type(event).__name__)
    shop.store.append([AppendRequest(lock=order_id, expected=expected, events=[(stream, event)], meta=meta)])


def test_order_events_arrive_signed_and_in_order(shop, webhooks):
    shop.place("earlier")
    receiver, order_id, sku = webhooks.add("order.*", "parcel.*", "payment.*"), encode_id("#7/é"), encode_id("a+b")
    shop.receive(sku)
    shop.place_lines(order_id, OrderLine(number=1, sku=sku, quantity=2, amount=900, line_id="L1"))
    shop.worker()
    drive(shop, lambda: shop.closed(order_id) and shop.view("earlier").order.waits(), wake_ready_jobs=True)
    webhooks.send()
    view, events = shop.view(order_id), [item for item in receiver.events() if item["data"]["order_id"] != "earlier"]
    data = {event["type"]: event["data"] for event in events}
    assert sorted(data) == ["order.accepted", "order.closed", "parcel.delivered", "parcel.shipped", "payment.captured"]
    assert events == sorted(events, key=lambda event: event["sequence"])
    assert receiver.types("earlier") == ["order.backordered"]  # it was accepted before the endpoint was added
    assert data["parcel.shipped"] == {
        "order_id": "#7/é",
        "original_order_id": None,
        "parcel": 1,
        "warehouse": "north",
        "carrier": view.fulfillments[1].carrier,
        "tracking_number": view.fulfillments[1].tracking,
        "lines": [{"line": 1, "line_id": "L1", "sku": "a+b", "quantity": 2}],
    }
    assert data["order.accepted"]["lines"] == data["parcel.shipped"]["lines"]
    assert data["payment.captured"]["amount"] == data["order.accepted"]["total"] == view.order.placed.total.amount


@pytest.mark.parametrize("detection", ["DELETE FROM histories RETURNING 1", "SELECT advance_counters()"])
def test_sequence_increases_and_ids_are_not_reused_after_restores_of_one_backup(shop, webhooks, detection):
    receiver = webhooks.add("order.accepted")
    for first_position in (1000, 100, 100):
        webhooks.sql(f"SELECT setval('event_positions', {first_position})")
        shop.place("A")
        webhooks.send()
        with psycopg.connect(webhooks.database) as connection:
            connection.execute(
                "SET session_replication_role = replica; DELETE FROM events; DELETE FROM commands; "
                "DELETE FROM step_runs; DELETE FROM outgoing_webhook_deliveries; "
                "UPDATE subscriptions SET position = 0; UPDATE installation SET webhook_sequence_offset = 0"
            )
        webhooks.sql(detection)
    first, second, third = (event["sequence"] for event in receiver.events())  # without repeated webhook IDs
    assert first == 1001 < second < third < 2**53


def test_events_of_replacement_orders_name_the_order_that_the_shop_submitted(shop, webhooks):
    receiver, worker = webhooks.add("return.*", "order.accepted", "parcel.shipped"), shop.worker()
    shop.receive("cup", 5)
    shop.place_lines(encode_id("#7"), OrderLine(number=1, sku="cup", quantity=2, amount=900, line_id="L1"))
    for command in (
        commands.CreateReturn("#7"),
        commands.ReceiveReturn("#7", number=1, lines={1: 1}, restock=False, resolution="replace"),
        commands.ResolveParcel("#7-R1", problem="damaged", resolution="replace"),
        commands.ResolveParcel("#7-R1-R1", problem="damaged", resolution="refund", fee=50),
    ):
        drive(shop, lambda order_id=command.order_id: shop.closed(encode_id(order_id)), worker, wake_ready_jobs=True)
        shop.handler.execute(command, actor="test")
    webhooks.send()
    assert receiver.types("#7")[2:] == ["return.requested", "return.approved", "return.received", "return.settled"]
    assert receiver.types("#7-R1-R1") == ["order.accepted", "parcel.shipped", "return.settled"]
    data = {(event["data"]["order_id"], event["type"]): event["data"] for event in receiver.events()}
    originals = {(item["order_id"], item["original_order_id"]) for item in data.values()}
    assert originals == {("#7", None), ("#7-R1", "#7"), ("#7-R1-R1", "#7")}
    assert data["#7", "return.received"]["written_off"] == [{"line": 1, "line_id": "L1", "sku": "cup", "quantity": 1}]
    assert not data["#7", "return.received"]["complete"]
    assert data["#7", "return.settled"]["replacement_id"] == "#7-R1"
    assert data["#7-R1-R1", "return.settled"]["refund"] == 400


def test_hold_payloads_have_the_names_and_reasons_that_the_rule_returned(shop, webhooks):
    receiver = webhooks.add("order.held", "order.released")
    holds = [RuleHold(name="erp", reason="Send to the ERP"), RuleHold(name="export", reason="Check the license")]
    shop.place("A")
    worker = shop.worker(policy=Policy(hold_rule=lambda _order: holds))
    drive(shop, lambda: bool(shop.view("A").order.holds), worker, wake_ready_jobs=True)
    shop.handler.execute(ReleaseOrder("A", name="erp"), actor="test")
    webhooks.send()
    payloads = [event["data"] for event in receiver.events()]
    assert [(data["name"], data["rule_reason"], data["hold_names"]) for data in payloads] == [
        ("erp", "Send to the ERP", ["erp"]),
        ("export", "Check the license", ["erp", "export"]),
        ("erp", "Send to the ERP", ["export"]),
    ]


def test_payload_describes_the_order_at_the_time_of_the_event_without_notes(shop, webhooks):
    receiver = webhooks.add("order.held", "order.released", "order.cancelled")
    shop.place("A")
    for command in (HoldOrder("A", note="Test Customer called"), ReleaseOrder("A"), CancelOrder("A")):
        shop.handler.execute(command, actor="test")
    drive(shop, lambda: shop.closed("A"), shop.worker(), wake_ready_jobs=True)
    webhooks.send()
    held, released, cancelled = (event["data"] for event in receiver.events())
    assert held == {
        "order_id": "A",
        "original_order_id": None,
        "actor": "program",
        "reason": "OTHER",
        "holds": ["OTHER"],
        "name": "OTHER",
        "rule_reason": None,
        "hold_names": ["OTHER"],
    }
    assert released["holds"] == []
    assert (cancelled["reason"], cancelled["partial"]) == ("customer", False)


def test_lost_parcel_and_refund_are_reported(shop, webhooks):
    shop.receive()
    shop.place_lines("A", OrderLine(number=1, sku="cup", quantity=1, amount=900))
    drive(shop, lambda: shop.closed("A"), shop.worker(), wake_ready_jobs=True)
    receiver, at = webhooks.add("*"), shop.store.now()
    refund = {"payment": "p", "reference": "re_1", "amount": Money(amount=5, currency="EUR"), "at": at}
    append(shop, "A", "fulfillment-A+1", fulfillment.Undelivered(fate="lost", at=at))
    append(shop, "A", "payment-A", payment.RefundedExternally(**refund))
    append(shop, "A", "payment-A", payment.ExternalRefundFailed(**refund))
    webhooks.send()
    assert receiver.types("A") == ["parcel.lost", "payment.refunded", "payment.refund_failed"]
    expected = {
        "order_id": "A",
        "original_order_id": None,
        "amount": 5,
        "currency": "EUR",
        "actor": "orderwright",
        "reference": "re_1",
        "parcel": None,
        "edit": None,
    }
    assert receiver.events()[1]["data"] == expected


def test_stock_changes_are_combined(shop, webhooks):
    receiver = webhooks.add("stock.changed")
    for quantities in ([1, 2], [4]):
        for quantity in quantities:
            shop.receive(quantity=quantity)
        webhooks.send()
    assert [(event["data"]["sku"], event["data"]["available"]) for event in receiver.events()] == [
        ("cup", 3),
        ("cup", 7),
    ]


def test_backorders_do_not_make_the_available_stock_negative(shop, webhooks):
    receiver = webhooks.add("stock.changed")
    shop.place_lines("A", OrderLine(number=1, sku="cup", quantity=2, amount=900))
    drive(shop, lambda: shop.view("A").order.backorders, shop.worker(), wake_ready_jobs=True)
    webhooks.send()
    assert [(event["data"]["backordered"], event["data"]["available"]) for event in receiver.events()] == [(2, 0)]


def test_a_label_that_an_operator_confirmed_has_no_carrier(shop, webhooks):
    receiver = webhooks.add("parcel.shipped")
    shop.policy = Policy(sender="person")
    shop.world.faults[outside.BuyLabel] = [KeyExpired("the outcome is unknown")]
    shop.receive()
    shop.place_lines("A", OrderLine(number=1, sku="cup", quantity=1, amount=900))
    worker = shop.worker()
    drive(shop, webhooks.dead_letter_states, worker, wake_ready_jobs=True)
    assert webhooks.runtime.dead_letter_manager().resolve(1, True, "1Z9", OPERATOR).done
    drive(shop, lambda: "PickAccepted" in shop.event_types("A"), worker, wake_ready_jobs=True)
    shop.handler.execute(commands.ShipParcel("A"), actor="test")
    webhooks.send()
    [event] = receiver.events()
    assert (event["data"]["carrier"], event["data"]["tracking_number"]) == (None, "1Z9")


@pytest.mark.parametrize(
    ("change", "kind"),
    [("data = '{}'", "OrderPlaced"), ("type = 'Mangled'", "OrderPlaced"), ("meta = '[]'", "HoldPlaced")],
)
def test_the_webhooks_of_a_damaged_order_follow_its_repair_in_order(shop, webhooks, change, kind):
    receiver = webhooks.add("order.*")
    shop.place("A")
    shop.handler.execute(HoldOrder("A", reason="OTHER"), actor="test")
    shop.handler.execute(ReleaseOrder("A", reason="OTHER"), actor="test")
    shop.place("B")
    damaged = queries(webhooks.database).attention.damaged_orders()
    with damaged_events(webhooks.database, change, f"stream = 'order-A' AND type = '{kind}'"):
        webhooks.send()
        webhooks.send()
        assert (receiver.types("A"), receiver.types("B")) == ([], ["order.accepted"])
        assert damaged.counts() == {"damaged_order": 1}
    shop.handler.execute(HoldOrder("A", reason="OTHER"), actor="test")
    webhooks.send()
    assert receiver.types("A") == ["order.accepted", "order.held", "order.released", "order.held"]
    assert damaged.counts() == {}


def test_a_running_sender_resumes_an_order_whose_earlier_event_was_damaged(shop, webhooks, monkeypatch):
    monkeypatch.setattr(endpoint_sender, "SET_ASIDE_RETRY_S", 0)
    monkeypatch.setattr(endpoint_sender, "ORDERS_PER_RETRY", 1)
    monkeypatch.setattr(process, "MAX_SLEEP_S", 0.02)
    monkeypatch.setattr(process, "RELOAD_INTERVAL_S", 0.02)
    receiver = webhooks.add("*")
    shop.place("A", "B")
    webhooks.send()
    for order_id in "AB":
        shop.handler.execute(HoldOrder(order_id, reason="OTHER"), actor="test")
    shop.place("C")
    with ExitStack() as stack:
        stack.enter_context(damaged_events(webhooks.database, "data = '{}'", "stream = 'order-A' AND version = 1"))
        with damaged_events(webhooks.database, "data = '{}'", "stream = 'order-B' AND version = 1"):
            stack.enter_context(webhooks.running())
            await_that(lambda: receiver.types("C"))
        await_that(lambda: receiver.types("B") == ["order.accepted", "order.held"])
        assert receiver.types("A") == ["order.accepted"]


def test_failure_delays_only_the_same_order(shop, webhooks):
    receiver = webhooks.add("order.*")
    receiver.respond = lambda event: 500 if event["data"]["order_id"] == "A" else 200
    for order_id in "AB":
        shop.place(order_id)
        shop.handler.execute(HoldOrder(order_id), actor="test")
    webhooks.send()
    assert (len(receiver.requests), len(receiver.accepted)) == (3, 2)
    receiver.respond = lambda _: 200
    webhooks.retry()
    assert receiver.types("A") == receiver.types("B") == ["order.accepted", "order.held"]
    assert len({headers["webhook-id"] for _, headers in receiver.requests}) == 4


def test_outage_opens_the_breaker_bounds_the_queue_and_loses_nothing(shop, webhooks, monkeypatch):
    monkeypatch.setattr(endpoint_sender, "MAX_PENDING", 20)
    receiver = webhooks.add("*", listening=False)
    shop.place(*(f"A{number}" for number in range(20)))
    webhooks.send()
    shop.place("late")
    webhooks.retry()
    [status] = webhooks.manager.statuses()
    assert (status.breaker, status.pending) == ("open", 20)
    assert not any(delivery.failures for delivery in webhooks.manager.deliveries())
    assert "10 minutes behind (cannot connect" in next(messaging.outgoing_webhooks([replace(status, lag_s=600)])).why
    receiver.listen()
    webhooks.retry()
    assert len(receiver.events()) == 21
    assert webhooks.manager.statuses() == [replace(status, breaker="closed", last_error="", pending=0, lag_s=0)]


@pytest.mark.parametrize("status", [404, 500])
def test_rejected_orders_do_not_delay_a_new_order(shop, webhooks, monkeypatch, status):
    monkeypatch.setattr(endpoint_sender, "MAX_PENDING", 20)
    receiver = webhooks.add("*")
    receiver.respond = lambda event: 200 if event["data"]["order_id"] == "good" else status
    shop.place(*(f"A{number}" for number in range(20)))
    with webhooks.running():
        await_that(lambda: len(receiver.requests) == 20 and webhooks.manager.statuses()[0].breaker == "open")
        shop.place("good")
        await_that(lambda: receiver.accepted)
    assert len(receiver.requests) == 21
    assert webhooks.manager.statuses()[0].breaker != "open"


@pytest.mark.parametrize("status", [404, 500, 503])
def test_a_receiver_that_fails_for_every_order_is_not_flooded(shop, webhooks, monkeypatch, status):
    monkeypatch.setattr(endpoint_breaker, "MAX_SERVER_ERRORS", 10)
    receiver = webhooks.add("*")
    receiver.respond = lambda _: status
    shop.place(*(f"A{number}" for number in range(30)))
    webhooks.send()
    first = len(receiver.requests)
    assert first == 30 if status == 404 else first <= 10 + 2 * endpoint_sender.CONCURRENCY
    webhooks.sql("UPDATE outgoing_webhook_deliveries SET attempts = 1 RETURNING id")
    webhooks.retry()
    assert len(receiver.requests) - first <= 5 + endpoint_sender.CONCURRENCY


def test_the_probe_of_a_receiver_that_seems_down_is_the_newest_order(shop, webhooks, monkeypatch):
    receiver = webhooks.add("*")
    receiver.respond = lambda event: 200 if event["data"]["order_id"] == "good" else 503
    shop.place(*(f"A{number}" for number in range(30)), "good")
    with webhooks.running():
        await_that(lambda: webhooks.manager.statuses()[0].breaker == "open")
        before, later = len(receiver.requests), endpoint_breaker._now() + timedelta(hours=1)
        monkeypatch.setattr(endpoint_breaker, "_now", lambda: later)
        await_that(lambda: receiver.accepted)
    assert before < 30


def test_a_hanging_request_delays_only_the_same_order(shop, webhooks, monkeypatch):
    monkeypatch.setattr(endpoint_sender, "BATCH_TIME_S", 0.02)
    receiver, done = webhooks.add("order.*"), Event()
    receiver.respond = lambda event: 200 if event["data"]["order_id"] == "B" else done.wait(60) and 200
    shop.place("A")
    shop.handler.execute(HoldOrder("A"), actor="test")
    with webhooks.running():
        try:
            await_that(lambda: receiver.requests)
            shop.place("B")
            shop.handler.execute(HoldOrder("B"), actor="test")
            await_that(lambda: len(receiver.types("B")) == 2, within_s=10)
            assert len(receiver.requests) == 3
            webhooks.sender.stop()
        finally:
            done.set()
    webhooks.runtime.outgoing_webhooks.sender().run_until_idle()
    assert receiver.types("A") == ["order.accepted", "order.held"]
    assert len(receiver.requests) == 4, "the stopping sender stored the result of its last request"


def test_hanging_retries_leave_connections_for_new_orders(shop, webhooks, monkeypatch):
    monkeypatch.setattr(endpoint_sender, "BATCH_TIME_S", 0.02)
    receiver, done = webhooks.add("*"), Event()
    shop.place(*(f"A{number}" for number in range(endpoint_sender.CONCURRENCY)))
    webhooks.send()
    webhooks.sql("UPDATE outgoing_webhook_deliveries SET state = 'pending' RETURNING id")
    receiver.respond = lambda event: 200 if event["data"]["order_id"] == "good" else done.wait(60) and 200
    with webhooks.running():
        try:
            await_that(lambda: len(receiver.requests) > endpoint_sender.CONCURRENCY)
            shop.place("good")
            await_that(lambda: receiver.types("good"), within_s=10)
        finally:
            done.set()


def test_by_default_a_delivery_is_retried_for_about_three_days():
    policy = RetryPolicy(attempts=load({})[0].webhook_attempts, cap_s=endpoint_sender.MAX_BACKOFF_S)
    mean = sum((policy.wait(failures, lambda: 0.5) for failures in range(1, policy.attempts)), timedelta())
    assert timedelta(hours=70) < mean < timedelta(hours=74)


def test_hanging_endpoint_does_not_delay_another(shop, webhooks):
    hanging, healthy, done = webhooks.add("*"), webhooks.add("*"), Event()
    hanging.respond = lambda _: done.wait(60) and 200
    shop.place("A")
    with ThreadPoolExecutor() as pool:
        running = pool.submit(webhooks.sender.run)
        try:
            await_that(lambda: bool(hanging.requests))
            shop.place("B")
            await_that(lambda: len(healthy.accepted) == 2)
            assert len(hanging.requests) == 1
        finally:
            done.set()
            webhooks.sender.stop()
    assert running.result()


def test_rate_limit_delays_the_retry_without_counting(shop, webhooks):
    receiver = webhooks.add("*")
    receiver.respond, receiver.headers = lambda _: 429, {"Retry-After": "120"}
    shop.place("A")
    webhooks.send()
    [delivery] = webhooks.manager.deliveries()
    assert (delivery.failures, delivery.due_at - delivery.attempted_at) == (0, timedelta(seconds=120))


def test_status_410_disables_the_endpoint_until_an_operator_enables_it(shop, webhooks):
    receiver = webhooks.add("*")
    receiver.respond = lambda _: 410
    shop.place("A")
    webhooks.send()
    receiver.respond = lambda _: 200
    shop.place("B")
    webhooks.retry()
    assert len(receiver.requests) == 1
    assert "was disabled" in next(messaging.outgoing_webhooks(webhooks.manager.statuses())).why
    webhooks.manager.set_enabled(1, enabled=True, actor="test")
    webhooks.send()
    assert len(receiver.events()) == 2


def test_dead_letter_can_be_retried_but_not_edited(webhooks, dead_lettered):
    manager = webhooks.runtime.dead_letter_manager()
    assert "outgoing webhook" in manager.advice(manager.get(1))
    assert manager.dry_run([1])[0].would_run
    with pytest.raises(CommandRefused, match="cannot be edited"):
        manager.edit(1, b"{}", OPERATOR)
    assert manager.retry([1], OPERATOR)[0].done
    webhooks.send()
    assert dead_lettered.types("A") == ["order.accepted"]


def test_resending_from_the_dashboard_closes_the_dead_letter(webhooks, dead_lettered):
    dashboard = Dashboard(webhooks.runtime)
    admin = Browser(dashboard).open_startup_link(dashboard)
    assert "order.accepted" in admin.page("/outgoing-webhooks?state=failed&endpoint=1&order=A").text
    assert "No deliveries match" in admin.page("/outgoing-webhooks?order=B%00").text
    assert "will be sent again" in admin.follow(admin.post("/outgoing-webhooks/resend/1"))
    webhooks.send()
    assert (len(dead_lettered.events()), webhooks.dead_letter_states()) == (1, ["obsolete"])
    admin.post("/outgoing-webhooks/1", {"enabled": "no"})
    assert "disabled webhook endpoint 1" in admin.page("/users").text


@pytest.mark.usefixtures("dead_lettered")
def test_pruning_keeps_open_dead_letters_and_removal_closes_them(shop, webhooks):
    shop.place("B", "C")
    webhooks.send()
    for age, count, kept in ((timedelta(days=1), 1, ["C", "A"]), (timedelta(0), 10, ["A"])):
        webhooks.runtime.outgoing_webhooks.store().prune(1, age, count)
        assert [delivery.subject for delivery in webhooks.manager.deliveries()] == kept
    webhooks.manager.remove(1, actor="test")
    assert webhooks.dead_letter_states() == ["obsolete"]
    assert webhooks.manager.deliveries() == webhooks.runtime.open_feed().subscriptions() == []


def test_old_secret_signs_only_during_the_overlap_and_secrets_are_encrypted(webhooks):
    receiver = webhooks.add("*")
    second = webhooks.manager.rotate_secret(1, timedelta(hours=1), actor="test")
    webhooks.manager.send_test(1)
    assert receiver.events() == [Webhook(second).verify(*receiver.requests[0])]
    stored = str(webhooks.sql("SELECT * FROM outgoing_webhook_endpoints"))
    assert second[6:] not in stored
    assert b64decode(second[6:]).hex() not in stored
    webhooks.manager.rotate_secret(1, timedelta(0), actor="test")
    webhooks.manager.send_test(1)
    with pytest.raises(WebhookVerificationError):
        Webhook(second).verify(*receiver.requests[1])


def test_a_running_sender_stops_using_a_replaced_secret_after_one_second(shop, webhooks):
    """The test takes the place of the main loop, so the pause that each poll returns passes at once."""
    receiver = webhooks.add("order.accepted")
    sender = webhooks.sender
    try:
        pause_s = sender._poll()
        [with_old_secret] = sender._threads.values()
        shop.place("A")
        await_that(lambda: receiver.types("A"))
        secret = webhooks.manager.rotate_secret(1, timedelta(0), actor="test")

        assert pause_s <= 1
        sender._poll()
        await_that(lambda: not with_old_secret.is_alive())

        shop.place("B")
        sender._poll()
        await_that(lambda: len(receiver.accepted) == 2)
    finally:
        sender.stop()
    assert sender.run()  # only waits for the endpoint's thread
    assert Webhook(secret).verify(*receiver.accepted[1])["data"]["order_id"] == "B"
    with pytest.raises(WebhookVerificationError):
        Webhook(receiver.secret).verify(*receiver.accepted[1])


def test_an_event_a_resend_and_a_new_endpoint_each_wake_an_idle_sender(shop, webhooks, monkeypatch):
    monkeypatch.setattr(process, "MAX_SLEEP_S", 3600.0)
    monkeypatch.setattr(process, "RELOAD_INTERVAL_S", 0.02)
    monkeypatch.setattr(append_notifier, "NOTIFY_INTERVAL_S", 0.0)
    monkeypatch.setattr(append_notifier, "AWAKE_S", 0.1)
    receiver = webhooks.add("order.accepted")
    poll = webhooks.sender._poll
    pauses = [0.0]

    def recording_poll():
        pauses.append(0.0)
        pauses.append(poll())
        return pauses[-1]

    def await_sleep():
        await_that(lambda: pauses[-1] == 3600)

    monkeypatch.setattr(webhooks.sender, "_poll", recording_poll)
    with webhooks.running():
        await_sleep()
        shop.place("A")
        await_that(lambda: len(receiver.accepted) == 1)
        await_sleep()
        [(delivery,)] = webhooks.sql("SELECT id FROM outgoing_webhook_deliveries")
        webhooks.runtime.outgoing_webhooks.store().resend([delivery], "test")
        await_that(lambda: len(receiver.accepted) == 2)
        await_sleep()
        webhooks.add("*")
        await_that(lambda: len(webhooks.runtime.coordination.held()) == 2)


def test_an_idle_sender_that_gets_no_notification_still_sends(shop, webhooks, monkeypatch):
    monkeypatch.setattr(process, "MAX_SLEEP_S", 0.5)
    monkeypatch.setattr(webhooks.sender, "_listener", SilentAppendListener())
    receiver = webhooks.add("order.accepted")
    with webhooks.running():
        await_that(lambda: webhooks.sender._idle)
        shop.place("A")
        await_that(lambda: receiver.types("A") == ["order.accepted"])


def test_endpoint_is_managed_with_the_cli(shop, database, monkeypatch):
    monkeypatch.setattr("orderwright.application.support.diagnostics.logs.configure", lambda **_: None)

    def run(line):
        environment = {"DATABASE_URL": database, "ORDERWRIGHT_WEBHOOK_ALLOWED_NETWORKS": "127.0.0.1"}
        return CliRunner().invoke(app, line.split(), env=environment, catch_exceptions=False)

    with closing(WebhookReceiver().listen()) as receiver:
        add = f"webhooks add {receiver.url} --json --event"
        assert "matches no event type" in run(f"{add} order.shipped").stderr
        receiver.secret = json.loads(run(f"{add} parcel.*").stdout)["secret"]
        assert "another endpoint has this URL" in run(f"{add} order.*").stderr
        run("webhooks update 1 --event order.*")
        shop.place("A")
        run("webhook-sender --until-idle")
        [delivery] = json.loads(run("webhooks deliveries 1 --order A --json").stdout)
        assert [delivery["body"]] == receiver.events()
        assert "there is no webhook delivery 9" in run("webhooks resend 1 9").stderr
        assert json.loads(run("webhooks list --json").stdout)[0]["pending"] == 0
        receiver.respond = lambda _: 500
        assert run("webhooks test 1").exit_code == 1
