"""Test that each order is accepted exactly once despite duplicates, lost responses and outages."""

from concurrent.futures import ThreadPoolExecutor
from threading import Event

import pytest

from orderwright.application.pipeline.intake.accept import Intake
from orderwright.application.pipeline.intake.outcomes import Accepted, AlreadyKnown, Outcome, Refused
from orderwright.application.pipeline.submission import parse_order, to_placed
from orderwright.application.support.concurrency import call_batching
from orderwright.domain.errors import BrokerUnavailable, Poison, StoreUnavailable
from orderwright.domain.order import OrderPlaced
from orderwright.domain.process import OrderView, Policy, extend, order_stream, react
from orderwright.domain.process.core.jobs import Step
from tests.kit.corpus import ACCEPTED
from tests.kit.intake_fakes import NOW, FakeWakeUps, FaultyStore, fail_once, ignore, new_intake, order
from tests.kit.waiting import await_that


def expect_rejection(outcome: Outcome) -> Refused:
    assert isinstance(outcome, Refused)
    return outcome


def test_new_order_is_stored_with_its_first_job_and_a_wake_up() -> None:
    store, wake_ups = FaultyStore(), FakeWakeUps()
    assert new_intake(store, wake_ups).accept([order("A")]) == [Accepted(order_id="A")]
    (recorded,) = store.read_all(after=0)
    assert (recorded.stream, recorded.version) == ("order-A", 1)
    assert isinstance(recorded.event, OrderPlaced)
    assert recorded.event.placed_at == NOW
    assert (recorded.meta.command_id, recorded.meta.correlation_id, recorded.meta.actor) == ("place:A", "A", "intake")
    assert [row.key.step for row in store.runs("A")] == [Step.RISK]
    assert wake_ups.steps == [(Step.RISK, "A")]


def test_batch_uses_one_append_and_one_wake_up_call() -> None:
    store, wake_ups = FaultyStore(), FakeWakeUps()
    outcomes = new_intake(store, wake_ups).accept([order(f"A{number}") for number in range(50)])
    assert outcomes == [Accepted(order_id=f"A{number}") for number in range(50)]
    assert (store.appends, wake_ups.calls) == (1, 1)


def test_concurrent_single_orders_share_an_append_and_keep_their_own_outcomes(monkeypatch) -> None:
    monkeypatch.setattr(call_batching, "MAX_WAIT_S", 60)
    store, release = FaultyStore(), Event()
    intake = Intake(store, ignore, before_storing=lambda: release.wait(20))
    others = [order("B"), order("B"), order("A", note="other content"), order("C")]
    with ThreadPoolExecutor(5) as threads:
        calls = [threads.submit(intake.accept, [order("A")])]
        await_that(lambda: intake._accept_with_others._running)
        calls += [threads.submit(intake.accept, [other]) for other in others]
        await_that(lambda: len(intake._accept_with_others._waiting) == len(others))
        release.set()
    kinds = [type(call.result()[0]) for call in calls]
    assert (kinds[0], set(kinds[1:3]), kinds[3:]) == (Accepted, {Accepted, AlreadyKnown}, [Refused, Accepted])
    assert (store.appends, sorted(store.orders())) == (2, ["A", "B", "C"])


def test_resubmission_is_idempotent() -> None:
    store, wake_ups = FaultyStore(), FakeWakeUps()
    intake = new_intake(store, wake_ups)
    intake.accept([order("A")])
    assert intake.accept([order("A"), order("B")]) == [AlreadyKnown(order_id="A"), Accepted(order_id="B")]
    assert store.orders() == ["A", "B"]
    assert wake_ups.steps == [(Step.RISK, "A"), (Step.RISK, "B")]


def test_outcomes_use_decoded_order_ids() -> None:
    store, wake_ups = FaultyStore(), FakeWakeUps()
    intake = new_intake(store, wake_ups)
    keys = ["#2047", "2026/0815", "GR\u00dcN 7", "A+1", "%231001"]
    assert intake.accept([order(key) for key in keys]) == [Accepted(order_id=key) for key in keys]
    assert intake.accept([order(key) for key in keys]) == [AlreadyKnown(order_id=key) for key in keys]
    assert expect_rejection(intake.accept([order("#2047", note="other")])[0]).order_id == "#2047"
    assert store.orders() == ["%232047", "2026%2F0815", "GR%C3%9CN%207", "A%2B1", "%25231001"]


def test_same_id_with_different_content_is_rejected() -> None:
    store = FaultyStore()
    intake = new_intake(store)
    intake.accept([order("A")])
    (outcome,) = intake.accept([order("A", customer_id="C-2")])
    (error,) = expect_rejection(outcome).errors
    assert (error.field, error.reason) == ("order_id", "an order with this ID already exists with different content")
    assert store.orders() == ["A"]


def test_duplicates_are_detected_across_intake_instances() -> None:
    store = FaultyStore()
    new_intake(store).accept([order("A")])
    assert new_intake(store).accept([order("A")]) == [AlreadyKnown(order_id="A")]
    expect_rejection(new_intake(store).accept([order("A", note="other")])[0])


def test_duplicates_within_a_batch_create_one_order() -> None:
    store = FaultyStore()
    outcomes = new_intake(store).accept([order("A"), order("B"), order("A"), order("A", note="other")])
    assert outcomes[:3] == [Accepted(order_id="A"), Accepted(order_id="B"), AlreadyKnown(order_id="A")]
    assert expect_rejection(outcomes[3]).errors[0].field == "order_id"
    assert store.orders() == ["A", "B"]


def test_duplicates_of_an_existing_order_are_compared_individually() -> None:
    store = FaultyStore()
    intake = new_intake(store)
    intake.accept([order("A")])
    first, second = intake.accept([order("A", note="other"), order("A")])
    expect_rejection(first)
    assert second == AlreadyKnown(order_id="A")


def test_retry_after_a_lost_commit_response_is_safe() -> None:
    store = FaultyStore()
    store.after = fail_once(StoreUnavailable("connection lost"))
    intake = new_intake(store)
    with pytest.raises(StoreUnavailable):
        intake.accept([order("A")])
    assert intake.accept([order("A")]) == [AlreadyKnown(order_id="A")]
    assert store.orders() == ["A"]


def test_concurrently_submitted_order_is_a_duplicate() -> None:
    store = FaultyStore()

    def concurrent_submit(_: object) -> None:
        store.before = ignore
        new_intake(store).accept([order("A")])

    store.before = concurrent_submit
    assert new_intake(store).accept([order("A")]) == [AlreadyKnown(order_id="A")]


def test_broker_outage_does_not_reject_orders_and_starts_a_cooldown() -> None:
    wake_ups, now = FakeWakeUps(), [100.0]
    wake_ups.broken = BrokerUnavailable("down")
    intake = Intake(FaultyStore(), wake_ups, clock=lambda: now[0])
    assert intake.accept([order("A")]) == [Accepted(order_id="A")]
    assert intake.accept([order("B")]) == [Accepted(order_id="B")]
    assert wake_ups.calls == 1
    wake_ups.broken = None
    now[0] += 10
    intake.accept([order("C")])
    assert wake_ups.steps == [(Step.RISK, "C")]


def test_unstorable_order_does_not_fail_its_batch() -> None:
    store = FaultyStore()

    def fail_order_b(requests: object) -> None:
        if "'B'" in repr(requests):
            raise Poison("cannot be stored")

    store.before = fail_order_b
    outcomes = new_intake(store).accept([order("A"), order("B"), order("C")])
    assert outcomes[0] == Accepted(order_id="A")
    assert expect_rejection(outcomes[1]).order_id == "B"
    assert outcomes[2] == Accepted(order_id="C")


def test_order_rejected_by_the_domain_does_not_fail_its_batch() -> None:
    invalid = order("B").model_copy(update={"total": 1})
    outcomes = new_intake().accept([order("A"), invalid, order("C")])
    assert outcomes[::2] == [Accepted(order_id="A"), Accepted(order_id="C")]
    assert expect_rejection(outcomes[1]).errors[0].field == "total"


def test_every_valid_corpus_order_gets_its_initial_jobs() -> None:
    for case in ACCEPTED:
        store = FaultyStore()
        submission = parse_order(case.raw)
        new_intake(store).accept([submission])
        placed = to_placed(submission, NOW)
        view = extend(OrderView(order_id=placed.order_id), order_stream(placed.order_id), [placed])
        assert {row.key for row in store.runs()} == {run.key for run in react(view, Policy())}
