"""The inbox processor with a real database, one batch at a time."""

from collections.abc import Callable, Iterator
from contextlib import closing
from datetime import timedelta
from unittest.mock import patch

import pytest
from psycopg import Cursor

from orderwright.application.back_office.doctor.messaging import incoming_webhooks
from orderwright.application.pipeline.commands.handler import CommandHandler
from orderwright.application.pipeline.ports.incoming_webhooks import SERVICES, WebhookEvent, WebhookOutcome
from orderwright.domain.errors import Transient
from orderwright.domain.process import Policy
from orderwright.domain.process.core.jobs import Step
from orderwright.infrastructure.postgres.feature_tables import FeatureTables
from orderwright.workers.incoming_webhooks.inbox import (
    BATCH_SIZE,
    MAX_ATTEMPTS,
    POLL_INTERVAL_S,
    RUNNING_CALL_INTERVAL_S,
    InboxProcessor,
    catch_up,
)
from tests.kit.contracts.store_helpers import HOUR, claim, enqueue, run_key, settle
from tests.kit.shop.faulty_stores import FaultyPostgres

CLOCK = "orderwright.workers.incoming_webhooks.inbox.monotonic"


class Inbox:
    def __init__(self, store: FaultyPostgres) -> None:
        self.store = store
        self.table = FeatureTables(store).webhooks
        self.holder = store.register("worker", HOUR)
        self.woken: list[tuple[str, str]] = []
        self.lookups: list[str] = []
        handler = CommandHandler(store=store, send_wakeups=self.woken.extend, policy=Policy())
        self.processor = InboxProcessor(self.table, self._ask_provider, handler, self.woken.extend)

    def _ask_provider(self, webhook: WebhookEvent) -> str:
        self.lookups.append(webhook.id)
        raise Transient("no response from \udc80")

    def use_custom_provider(self) -> None:
        """Find orders only by their bound payments."""
        orders_of = FeatureTables(self.store).payment_bindings.orders_of

        def find_order(webhook: WebhookEvent) -> str:
            self.lookups.append(webhook.id)
            return orders_of([webhook.payment]).get(webhook.payment, "")

        self.processor._bound_orders, self.processor._find_order = orders_of, find_order

    def add_pending_payments(self, *order_ids: str) -> None:
        enqueue(self.store, *(run_key(order_id, Step.AUTHORIZE) for order_id in order_ids))
        self.store.sql("UPDATE step_runs SET first_tried_at = now(), due_at = now() + interval '1 hour'")

    def make_due(self) -> None:
        self.store.sql("UPDATE hints SET due_at = now()")

    def unprocessed(self) -> set[str]:
        return {webhook_id for (webhook_id,) in self.store.sql("SELECT id FROM hints WHERE followed_at IS NULL")}


@pytest.fixture
def inbox(database: str) -> Iterator[Inbox]:
    with closing(FaultyPostgres(database)) as store:
        yield Inbox(store)


def webhook(order_id: str, operation: str = ":auth:1") -> WebhookEvent:
    key = order_id + operation
    return WebhookEvent(service=SERVICES, id=key, kind="look_again", about=key, order_id=order_id)


def payment_webhook(payment: str) -> WebhookEvent:
    return WebhookEvent(service="acme", id=payment, kind="webhook", about=payment, payment=payment)


def count_statements(action: Callable[[], object]) -> int:
    with patch.object(Cursor, "execute", autospec=True, side_effect=Cursor.execute) as execute:
        action()
    return sum("FROM" in str(call.args[1]) for call in execute.call_args_list)  # ignores a new connection's setup


def test_a_full_batch_takes_four_statements(inbox: Inbox) -> None:
    orders = [f"o{number}" for number in range(BATCH_SIZE)]
    inbox.add_pending_payments(*orders)
    inbox.table.add(*map(webhook, orders))
    assert count_statements(inbox.processor.process_batch) == 4
    assert sorted(inbox.woken) == sorted((Step.AUTHORIZE, order_id) for order_id in orders)
    assert not inbox.unprocessed()


@pytest.mark.parametrize("names_order", [True, False])
def test_a_checkouts_callback_passes_those_of_a_file(inbox: Inbox, names_order: bool) -> None:
    file = [f"F{number}" for number in range(3 * BATCH_SIZE)]
    inbox.add_pending_payments(*file, "checkout")
    inbox.store.sql("UPDATE step_runs SET is_checkout = order_id = 'checkout'")
    inbox.store.sql("INSERT INTO payment_bindings (payment, order_id) VALUES ('pi_1', 'checkout')")
    inbox.table.add(*map(webhook, file))
    by_payment = WebhookEvent(
        service="stripe", id="evt_1", kind="payment_intent.succeeded", about="pi_1", payment="pi_1"
    )
    inbox.table.add(last := webhook("checkout") if names_order else by_payment)
    assert {hook for hook, _ in inbox.table.claim(BATCH_SIZE)} == {last, *map(webhook, file[: BATCH_SIZE - 1])}


def test_checkouts_leave_half_of_a_batch_to_older_callbacks(inbox: Inbox) -> None:
    inbox.add_pending_payments(*(checkouts := [f"C{number}" for number in range(20)]))
    inbox.store.sql("UPDATE step_runs SET is_checkout = true")
    inbox.table.add(*map(webhook, [f"F{number}" for number in range(20)] + checkouts))
    assert sorted(hook.order_id[0] for hook, _ in inbox.table.claim(10)) == list("CCCCCFFFFF")


def test_a_poll_stores_each_page_of_events_with_one_statement(inbox: Inbox) -> None:
    events = [(inbox.store.now(), webhook(f"o{number}")) for number in range(250)]
    inbox.table.add(events[0][1])
    with patch.object(inbox.table, "claim_cursor", return_value=inbox.store.now()):
        assert count_statements(lambda: catch_up(inbox.table, lambda _since: events)) == 3
    assert len(inbox.unprocessed()) == 250


def test_an_early_webhook_takes_effect_once_its_call_is_recorded(inbox: Inbox) -> None:
    enqueue(inbox.store, run_key("o1", Step.AUTHORIZE))
    call = claim(inbox.store, run_key("o1", Step.AUTHORIZE), inbox.holder)
    inbox.table.add(webhook("o1"))
    for _ in range(MAX_ATTEMPTS + 1):
        inbox.store.sql("UPDATE hints SET due_at = now(), received_at = now()")
        assert inbox.processor.process_batch() == 1
    assert inbox.store.sql("SELECT attempts, due_at < now() + interval '0.5 s' FROM hints") == [(0, True)]
    settle(inbox.store, call, "answered", due_in=HOUR)
    inbox.make_due()
    inbox.processor.process_batch()
    assert (inbox.woken, inbox.unprocessed()) == ([(Step.AUTHORIZE, "o1")], set())


@pytest.mark.parametrize("ends_during_batch", [False, True])
def test_an_early_webhook_waits_until_its_payment_is_bound(inbox: Inbox, ends_during_batch: bool) -> None:
    def end_call() -> None:
        FeatureTables(inbox.store).payment_bindings.bind("p1", "o1")
        settle(inbox.store, call, "answered", due_in=HOUR)

    inbox.use_custom_provider()
    enqueue(inbox.store, run_key("o1", Step.AUTHORIZE))
    call = claim(inbox.store, run_key("o1", Step.AUTHORIZE), inbox.holder)
    inbox.table.add(payment_webhook("p1"))
    inbox.processor.process_batch()
    assert inbox.store.sql("SELECT attempts, followed_at, due_at < now() + interval '1 s' FROM hints") == [
        (0, None, True)
    ]
    if ends_during_batch:
        inbox.processor._bound_orders = lambda _payments: end_call() or {}
    else:
        end_call()
    inbox.make_due()
    inbox.processor.process_batch()
    assert (inbox.woken, inbox.unprocessed()) == ([(Step.AUTHORIZE, "o1")], set())


@pytest.mark.parametrize(
    "change",
    [
        pytest.param("UPDATE step_runs SET first_tried_at = now()", id="a later call"),
        pytest.param("UPDATE step_runs SET due_at = now()", id="a later poll"),
        pytest.param("UPDATE hints SET received_at = now() - interval '51 s'", id="a dead worker"),
    ],
)
def test_a_webhook_about_another_sale_ends_quietly_after_one_lookup(inbox: Inbox, change: str) -> None:
    inbox.use_custom_provider()
    enqueue(inbox.store, run_key("o1", Step.AUTHORIZE))
    claim(inbox.store, run_key("o1", Step.AUTHORIZE), inbox.holder)
    inbox.store.sql("UPDATE step_runs SET (first_tried_at, due_at) = (now() - interval '1 h', now() - interval '1 h')")
    inbox.table.add(payment_webhook("other"))
    inbox.processor.process_batch()
    assert (inbox.lookups, inbox.unprocessed()) == ([], {"other"})
    inbox.store.sql(change)
    inbox.make_due()
    inbox.processor.process_batch()
    assert (inbox.lookups, inbox.unprocessed()) == (["other"], set())
    assert [finding.state for finding in incoming_webhooks(inbox.table.counts())] == ["ok"]


def test_the_processor_pauses_briefly_only_after_it_has_postponed_a_webhook(inbox: Inbox) -> None:
    def pause_at(second: float) -> float:
        with patch(CLOCK, return_value=second):
            return inbox.processor._poll()

    assert pause_at(0) == POLL_INTERVAL_S
    enqueue(inbox.store, run_key("o1", Step.AUTHORIZE))
    claim(inbox.store, run_key("o1", Step.AUTHORIZE), inbox.holder)
    inbox.table.add(webhook("o1"))
    assert pause_at(10) == 0
    inbox.store.sql("UPDATE hints SET due_at = now() + interval '1 hour'")
    assert [pause_at(second) for second in (10, 11, 70)] == [RUNNING_CALL_INTERVAL_S, 1, POLL_INTERVAL_S]


def test_a_webhook_that_waits_for_one_call_does_not_make_other_jobs_poll(inbox: Inbox) -> None:
    inbox.add_pending_payments("o1")
    enqueue(inbox.store, run_key("o1", Step.LABEL))
    claim(inbox.store, run_key("o1", Step.LABEL), inbox.holder)
    inbox.table.add(webhook("o1"))
    inbox.processor.process_batch()
    assert (inbox.woken, inbox.unprocessed()) == ([], {"o1:auth:1"})


@pytest.mark.parametrize(("number", "is_retried"), [("9" * 30, False), ("x", True)])
def test_a_malformed_key_does_not_fail_its_batch(inbox: Inbox, number: str, is_retried: bool) -> None:
    inbox.add_pending_payments("o1", "o2")
    malformed = webhook("o1", f":surcharge-{number}:auth:1")
    inbox.table.add(malformed, webhook("o2"))
    inbox.processor.process_batch()
    assert inbox.woken == [(Step.AUTHORIZE, "o2")]
    assert inbox.unprocessed() == ({malformed.id} if is_retried else set())


def test_webhooks_about_unknown_payments_are_claimed_once_if_lookups_are_fast(inbox: Inbox) -> None:
    inbox.use_custom_provider()
    inbox.table.add(*(payment_webhook(f"p{number}") for number in range(250)))
    with patch(CLOCK, return_value=0):
        assert list(iter(inbox.processor.process_batch, 0)) == [100, 100, 50]
    assert (len(inbox.lookups), inbox.unprocessed()) == (250, set())


def test_a_batch_ends_after_a_slow_lookup(inbox: Inbox, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(CLOCK, lambda: len(inbox.lookups))  # each lookup takes a second
    ids = {f"evt_{number}" for number in range(3)}
    inbox.add_pending_payments("o1")
    inbox.table.add(*(WebhookEvent(service="stripe", id=id_, kind="refund", about="re", payment="pi") for id_ in ids))
    inbox.table.add(webhook("o1"))
    inbox.processor.process_batch()
    assert (len(inbox.lookups), inbox.unprocessed()) == (1, ids)
    for _ in range(2):
        inbox.store.sql("UPDATE hints SET due_at = now() + interval '1 hour' WHERE trouble <> ''")
        inbox.processor.process_batch()
    assert sorted(inbox.lookups) == sorted(ids)
    assert inbox.store.sql("SELECT DISTINCT attempts FROM hints") == [(1,)]


def test_another_process_finishes_a_batch_only_after_its_claim_expires(inbox: Inbox) -> None:
    inbox.add_pending_payments("o1")
    inbox.table.add(webhook("o1"))
    [(claimed, _)] = inbox.table.claim(BATCH_SIZE)
    assert inbox.processor.process_batch() == 0
    inbox.make_due()
    assert inbox.processor.process_batch() == 1
    inbox.table.record([WebhookOutcome(claimed, error="the first process resumed", retry_in=timedelta(0))])
    assert (inbox.woken, inbox.unprocessed()) == ([(Step.AUTHORIZE, "o1")], set())


def test_doctor_reports_a_backlog_after_a_minute(inbox: Inbox) -> None:
    inbox.table.add(*(webhook(f"o{number}") for number in range(986)))
    assert [finding.state for finding in incoming_webhooks(inbox.table.counts())] == ["ok"]
    inbox.store.sql("UPDATE hints SET received_at = now() - interval '70 s' WHERE order_id = 'o1'")
    [finding] = incoming_webhooks(inbox.table.counts())
    assert finding.state == "warn"
    assert "986" in finding.why
