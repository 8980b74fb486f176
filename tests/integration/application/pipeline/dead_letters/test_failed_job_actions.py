"""Operator actions on failed jobs: retry, discard, restore, resolve and dry run."""

from dataclasses import replace
from datetime import timedelta

import pytest
from msgspec import structs

from orderwright.application.back_office.orders.commands import CancelOrder
from orderwright.application.back_office.payments.refund_commands import RefundOrder
from orderwright.application.pipeline.dead_letters import DeadLetterManager, Outcome
from orderwright.application.pipeline.dead_letters.decisions import Operator
from orderwright.application.pipeline.engine.job_queue_repair import RebuildResult, rebuild_job_queue
from orderwright.application.pipeline.ports.dead_letters import DeadLetterState, Filter
from orderwright.domain import outside
from orderwright.domain.errors import CommandRefused, OutcomeUnknown, Poison
from orderwright.domain.payment import RefundSettled
from orderwright.domain.personal import CustomerIdentity, Sealed
from orderwright.domain.process import StepDiscarded, StepRestored, StepRetried
from tests.integration.application.pipeline.dead_letters.manager import ADA, dead_order, find_one
from tests.kit.orders import an_order
from tests.kit.shop.pipeline import PostgresPipeline, drive, order_placed_request


def events(shop: PostgresPipeline, kind: type) -> list[tuple[str, str, str]]:
    matching = [recorded for recorded in shop.store.read_orders(["o1"]) if isinstance(recorded.event, kind)]
    return [(recorded.event.step.value, recorded.event.by, recorded.event.note) for recorded in matching]


def test_order_completes_after_a_retry(shop: PostgresPipeline, manager: DeadLetterManager) -> None:
    dead_order(shop)
    dead_letter = find_one(manager)
    assert manager.retry([dead_letter.id], ADA) == [
        Outcome(letter=dead_letter.id, done=True, message="o1/risk/0/1 is due again")
    ]
    assert events(shop, StepRetried) == [("risk", "ada", "the gateway is back")]
    drive(shop, lambda: shop.closed("o1"))
    assert manager.get(dead_letter.id).state is DeadLetterState.RETRIED
    assert manager.get(dead_letter.id).noted_by == "ada"


def test_second_failure_reopens_the_same_dead_letter(shop: PostgresPipeline, manager: DeadLetterManager) -> None:
    dead_order(shop)
    shop.world.faults[outside.AssessRisk] = [Poison("still nonsense")]
    manager.retry([find_one(manager).id], ADA)
    drive(shop, lambda: find_one(manager, "state=any").deaths == 2)
    dead_letter = find_one(manager)
    assert (dead_letter.state, dead_letter.reason) == (DeadLetterState.OPEN, "Poison: still nonsense")


def test_retry_recreates_a_missing_job_row(shop: PostgresPipeline, manager: DeadLetterManager) -> None:
    dead_order(shop)
    shop.store.sql("DELETE FROM step_runs")
    assert manager.retry([find_one(manager).id], ADA)[0].done
    drive(shop, lambda: shop.closed("o1"))


def test_dead_letter_is_obsolete_after_the_order_is_cancelled(
    shop: PostgresPipeline, manager: DeadLetterManager
) -> None:
    dead_order(shop)
    dead_letter = find_one(manager)
    shop.handler.execute(CancelOrder("o1"), key="c1", actor="ada")
    drive(shop, lambda: shop.closed("o1"))
    assert manager.get(dead_letter.id).state is DeadLetterState.OBSOLETE
    assert manager.retry([dead_letter.id], ADA)[0].message == "the dead letter is no longer open: obsolete"
    shop.store.sql("UPDATE dead_letters SET state = 'open'")  # as if its row had been lost before the cancellation
    assert "no longer needs this step" in manager.retry([dead_letter.id], ADA)[0].message
    assert manager.get(dead_letter.id).state is DeadLetterState.OBSOLETE
    assert events(shop, StepRetried) == []


def test_a_discarded_job_waits_until_it_is_restored(shop: PostgresPipeline, manager: DeadLetterManager) -> None:
    dead_order(shop)
    dead_letter = find_one(manager)
    assert manager.discard([dead_letter.id], ADA)[0].done
    assert "no longer open: discarded by ada" in manager.retry([dead_letter.id], ADA)[0].message
    assert manager.restore([dead_letter.id], Operator(by="bob", reason="not so fast"))[0].done
    assert not manager.restore([dead_letter.id], ADA)[0].done
    assert events(shop, StepDiscarded) == [("risk", "ada", "the gateway is back")]
    assert events(shop, StepRestored) == [("risk", "bob", "not so fast")]
    assert [row.state for row in shop.store.runs()] == ["dead"]
    assert manager.retry([dead_letter.id], ADA)[0].done
    drive(shop, lambda: shop.closed("o1"))


def test_job_queue_rebuild_skips_discarded_jobs(shop: PostgresPipeline, manager: DeadLetterManager) -> None:
    dead_order(shop)
    manager.discard([find_one(manager).id], ADA)
    shop.store.sql("DELETE FROM step_runs")
    assert rebuild_job_queue(shop.store, shop.policy) == RebuildResult(orders=1, wanted=0, missing=0)
    manager.restore([find_one(manager, "state=discarded").id], ADA)
    manager.retry([find_one(manager).id], ADA)
    drive(shop, lambda: shop.closed("o1"))


def test_a_job_of_an_order_that_does_not_exist_can_only_be_discarded(
    shop: PostgresPipeline, manager: DeadLetterManager
) -> None:
    shop.store.sql(
        "INSERT INTO step_runs (order_id, step, part, ordinal, state, due_at, wake_at)"
        " VALUES ('nobody', 'risk', 0, 1, 'ready', now(), now())"
    )
    worker = shop.worker()
    shop.wake(worker, "nobody")
    drive(shop, lambda: bool(shop.store.dead_letters()))
    dead_letter = find_one(manager, "order=nobody reason~'no such order'")
    assert "can only be discarded" in manager.retry([dead_letter.id], ADA)[0].message
    assert manager.discard([dead_letter.id], ADA)[0].done
    assert shop.store.read_orders(["nobody"]) == []
    assert [type(recorded.event).__name__ for recorded in manager.history(dead_letter)] == ["MessageDiscarded"]
    shop.place("nobody")
    assert shop.view("nobody").order.placed is not None


@pytest.mark.parametrize("reason", ["", "  ", "a\nb", "x" * 1_001, "paid with 4111 1111 1111 1111"])
def test_decision_requires_a_valid_reason(shop: PostgresPipeline, manager: DeadLetterManager, reason: str) -> None:
    dead_order(shop)
    with pytest.raises(CommandRefused, match="reason"):
        manager.discard([find_one(manager).id], Operator(by="ada", reason=reason))
    assert find_one(manager).state is DeadLetterState.OPEN


def test_unknown_dead_letter_id_is_reported(manager: DeadLetterManager) -> None:
    assert manager.retry([99], ADA) == [Outcome(letter=99, done=False, message="there is no such dead letter")]
    with pytest.raises(CommandRefused, match="no dead letter 99"):
        manager.get(99)


def test_capture_with_unknown_outcome_is_explained_and_resolved(
    shop: PostgresPipeline, manager: DeadLetterManager
) -> None:
    dead_order(shop, outside.CapturePayment, OutcomeUnknown("lost"))
    dead_letter = find_one(manager, "step=capture cause=OutcomeUnknown")
    advice = manager.advice(dead_letter)
    for fragment in ("the customer was charged", "was not charged", "--happened", "--did-not-happen", "dlq retry"):
        assert fragment in advice
    [dry_run] = manager.dry_run([dead_letter.id])
    assert (dry_run.would_run, dry_run.inquires_first) == (True, True)
    assert dry_run.key
    assert "CapturePayment(" in dry_run.request
    assert "reference" in manager.resolve(dead_letter.id, True, "", ADA).message
    assert manager.resolve(dead_letter.id, True, "ch_1", ADA).done
    assert manager.get(dead_letter.id).state is DeadLetterState.CONCLUDED
    assert events(shop, StepDiscarded) == [("capture", "ada", "the gateway is back")]
    drive(shop, lambda: shop.closed("o1"))
    assert shop.view("o1").payment.captured_total() == sum(
        item.amount for item in shop.view("o1").payment.captured.values()
    )


def sent_keys(shop: PostgresPipeline, kind: type) -> set[str]:
    return {request.key for request, _ in shop.world.requests(kind)}


@pytest.mark.parametrize(
    "kind", [outside.AuthorizePayment, outside.BuyLabel, outside.HandOverParcel, outside.CapturePayment]
)
@pytest.mark.parametrize("is_discarded", [False, True])
def test_a_request_that_may_still_arrive_keeps_its_key(
    shop: PostgresPipeline, manager: DeadLetterManager, kind: type, is_discarded: bool
) -> None:
    dead_order(shop, kind, OutcomeUnknown("lost"))
    dead_letter = find_one(manager)
    if is_discarded:
        manager.discard([dead_letter.id], ADA)
    assert manager.resolve(dead_letter.id, False, "", ADA).done
    drive(shop, lambda: shop.closed("o1"))
    assert len(sent_keys(shop, kind)) == 1


def test_a_delayed_refund_is_paid_once(shop: PostgresPipeline, manager: DeadLetterManager) -> None:
    dead_order(shop)
    manager.retry([find_one(manager).id], ADA)
    drive(shop, lambda: shop.closed("o1"))
    shop.world.faults[outside.RefundPayment] = [OutcomeUnknown("delayed")] * 9
    shop.handler.execute(RefundOrder("o1", amount=1000), actor="ada")
    drive(shop, lambda: bool(shop.view("o1").process.failed))
    shop.world.faults[outside.RefundPayment] = []
    assert manager.resolve(find_one(manager).id, False, "", ADA).done
    drive(shop, lambda: "Refunded" in shop.event_types("o1"))
    assert len(sent_keys(shop, outside.RefundPayment)) == 1


@pytest.mark.parametrize(
    ("error", "window_h"),
    [(OutcomeUnknown("lost"), 0), (OutcomeUnknown("stored", remembered=True), 24), (Poison("rejected"), 24)],
)
def test_a_request_that_can_no_longer_succeed_restarts_with_a_new_key(
    shop: PostgresPipeline, manager: DeadLetterManager, error: Exception, window_h: int
) -> None:
    dead_order(shop, outside.CapturePayment, error)
    manager = replace(manager, policy=structs.replace(manager.policy, key_window=timedelta(hours=window_h)))
    assert manager.resolve(find_one(manager).id, False, "", ADA).done
    drive(shop, lambda: shop.closed("o1"))
    assert len(sent_keys(shop, outside.CapturePayment)) == 2


def test_dry_run_describes_the_retry_and_changes_nothing(shop: PostgresPipeline, manager: DeadLetterManager) -> None:
    dead_order(shop)
    before = shop.event_types("o1"), shop.store.runs()
    [dry_run] = manager.dry_run([find_one(manager).id])
    assert (dry_run.would_run, dry_run.inquires_first, dry_run.wants) == (True, False, ("risk 0/1",))
    assert dry_run.outlook == "would make the request AssessRisk"
    assert "customer" not in dry_run.request
    assert (shop.event_types("o1"), shop.store.runs()) == before
    assert find_one(manager).state is DeadLetterState.OPEN


def test_unreadable_order_does_not_block_other_dead_letters(shop: PostgresPipeline, manager: DeadLetterManager) -> None:
    shop.place("o1", "o2")
    shop.world.faults[outside.AssessRisk] = [Poison("nonsense")] * 2
    shop.wake(shop.worker(), "o1", "o2")
    drive(shop, lambda: len(shop.store.dead_letters()) == 2)
    ids = {dead_letter.run.order_id: dead_letter.id for dead_letter in manager.page(Filter(())) if dead_letter.run}
    shop.store.sql(
        "INSERT INTO events (stream, version, type, schema, data, meta) VALUES ('order-o2', 2, 'New', 1, '{}', '{}')"
    )
    [(position,)] = shop.store.sql("SELECT position FROM events WHERE type = 'New'")
    cause = "event type 'New' (schema 1) is unknown to this version of Orderwright"
    why = f"order o2 cannot be read (event at position {position}): {cause}"
    assert {item.letter: item.would_run for item in manager.dry_run(list(ids.values()))} == {
        ids["o1"]: True,
        ids["o2"]: False,
    }
    assert manager.advice(manager.get(ids["o2"])) == why
    outcomes = {item.letter: item for item in manager.retry(list(ids.values()), ADA)}
    assert (outcomes[ids["o1"]].done, outcomes[ids["o2"]].message) == (True, why)
    assert manager.get(ids["o2"]).state is DeadLetterState.OPEN


def test_the_reference_of_a_refund_that_was_paid_another_way_is_encrypted(
    shop: PostgresPipeline, manager: DeadLetterManager
) -> None:
    keys = shop.world.key_store
    manager = replace(manager, encrypt_note=keys.encrypt_note)
    [key] = keys.get_or_create_keys([CustomerIdentity(customer_id="c1")])
    placed = an_order(order_id="o1")
    placed = structs.replace(placed, person=key.encrypt_person(keys.decrypt_person(placed.person)))
    shop.receive("cup")
    shop.receive("pot")
    shop.store.append([order_placed_request(placed, shop.store, shop.policy)])
    shop.wake(shop.worker(), "o1")
    drive(shop, lambda: shop.closed("o1"))
    shop.world.services.payments.refund = lambda _request: outside.Refused(code="card_closed")
    shop.handler.execute(RefundOrder("o1", amount=100), actor="ada")
    drive(shop, lambda: bool(shop.store.dead_letters()))

    assert manager.resolve(find_one(manager).id, True, "paid to Ada Lovelace", ADA).done

    [note] = [row.event.note for row in shop.store.read_orders(["o1"]) if isinstance(row.event, RefundSettled)]
    assert isinstance(note, Sealed)
    assert (note.owner, keys.decrypt_note(note)) == (key.owner, "paid to Ada Lovelace")
