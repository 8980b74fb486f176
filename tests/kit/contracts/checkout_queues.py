"""Contract tests for checkout queues: which jobs join them, in which order, and when a job moves to the backlog."""

from typing import Any

import pytest

from orderwright.application.pipeline.ports.store import LeaseOwner
from orderwright.domain.process.core.jobs import DesiredJob, Step
from orderwright.domain.process.steps.job_dependencies import Queue
from orderwright.workers.step_worker.due_queues import STEPS_BEFORE_STOCK
from tests.kit.contracts.job_queue import WorkerFixtures
from tests.kit.contracts.store_helpers import (
    HOUR,
    Advance,
    Store,
    claim,
    enqueue,
    follow,
    place,
    place_checkout,
    queue_request,
    row,
    run_key,
    settle,
)

RETRY = {"due_in": HOUR, "error": "Transient: 500"}
RATE_LIMITED = {"due_in": HOUR, "keep_attempt": False, "error": "RateLimited: 429"}
INTERRUPTIONS = {
    "retry": lambda store, job, _owner: settle(store, job, "ready", **RETRY),
    "429": lambda store, job, _owner: settle(store, job, "ready", **RATE_LIMITED),
    "open breaker": lambda store, job, _owner: settle(store, job, "ready", parked_on="payment"),
    "kill": lambda _store, _job, _owner: None,
    "release": lambda store, _job, owner: store.release(owner),
    "untracked": lambda store, _job, owner: store.release_untracked(owner.id, []),
    "false crash": lambda store, _job, owner: store.clear_false_crashes(owner),
}


class CheckoutQueueContract(WorkerFixtures):
    """The checkout queue and the backlog of a step."""

    def test_the_jobs_that_follow_a_checkout_job_are_checkout_jobs_unless_they_are_timers(
        self, store: Store, holder: LeaseOwner
    ) -> None:
        place(store, run_key("o1", Step.RISK))
        enqueue(store, run_key("o2", Step.CANCEL))
        first, other = claim(store, run_key("o1", Step.RISK), holder), claim(store, run_key("o2", Step.CANCEL), holder)
        follow(store, first, DesiredJob(run_key("o1")), DesiredJob(run_key("o1", Step.DELIVER), store.now() - HOUR))
        follow(store, other, DesiredJob(run_key("o2", Step.VOID)))
        assert (first.is_checkout, other.is_checkout) == (True, False)
        assert set(store.due_queues()) == {Queue(Step.LABEL, is_checkout=True), Queue(Step.DELIVER), Queue(Step.VOID)}

    def test_checkout_jobs_start_as_their_orders_were_accepted(self, store: Store, holder: LeaseOwner) -> None:
        for order_id in ("o3", "o1", "o2"):
            place(store, run_key(order_id, Step.RISK))
        for order_id in ("o2", "o1", "o3"):
            follow(store, claim(store, run_key(order_id, Step.RISK), holder), DesiredJob(run_key(order_id)))
        checkouts = Queue(Step.LABEL, is_checkout=True)
        assert [_claim_orders(store, checkouts, 2, holder) for _ in range(2)] == [["o3", "o1"], ["o2"]]

    @pytest.mark.parametrize("step", Step)
    @pytest.mark.parametrize("is_checkout", [True, False], ids=["checkout", "backlog"])
    def test_a_retry_keeps_its_place_in_either_queue_only_before_the_allocation(
        self, store: Store, advance: Advance, holder: LeaseOwner, step: Step, is_checkout: bool
    ) -> None:
        for order_id in ("o3", "o1", "o2"):
            place(store, run_key(order_id, Step.RISK, ordinal=2), is_checkout=is_checkout)
        for order_id in ("o2", "o1", "o3"):
            first = claim(store, run_key(order_id, Step.RISK, ordinal=2), holder)
            follow(store, first, DesiredJob(run_key(order_id, step)))
        settle(store, claim(store, run_key("o1", step), holder), "ready", **RETRY)
        advance(2 * HOUR)
        claimed = _claim_orders(store, Queue(step, is_checkout=is_checkout), 9, holder)
        claimed += _claim_orders(store, Queue(step), 9, holder)
        assert claimed == (["o3", "o1", "o2"] if step in STEPS_BEFORE_STOCK else ["o3", "o2", "o1"])

    @pytest.mark.parametrize(
        ("step", "interruption"),
        [
            *((Step.AUTHORIZE, interruption) for interruption in INTERRUPTIONS),
            *((step, "retry") for step in (Step.RISK, Step.CUSTOM, Step.ALLOCATE)),
            *((Step.LABEL, interruption) for interruption in ("open breaker", "kill", "release")),
        ],
    )
    def test_an_interrupted_checkout_job_keeps_its_place(
        self, store: Store, advance: Advance, holder: LeaseOwner, step: Step, interruption: str
    ) -> None:
        for order_id in ("o3", "o1", "o2"):
            place_checkout(store, run_key(order_id, step), holder)
        owner = store.register("interrupted worker", HOUR)
        INTERRUPTIONS[interruption](store, claim(store, run_key("o1", step), owner), owner)
        advance(2 * HOUR)
        assert store.requeue_orphans() == (interruption == "kill")
        advance(HOUR)
        assert _claim_orders(store, Queue(step, is_checkout=True), 9, holder) == ["o3", "o1", "o2"]

    @pytest.mark.parametrize(
        ("step", "state", "options"),
        [
            (Step.LABEL, "ready", RETRY),
            (Step.LABEL, "ready", RATE_LIMITED),
            (Step.LABEL, "answered", {}),
            (Step.ALLOCATE, "answered", {"due_in": HOUR}),
            (Step.AUTHORIZE, "dead", {"error": "refused"}),
        ],
    )
    def test_a_poll_a_dead_letter_or_a_retry_after_the_allocation_moves_a_job_to_the_backlog(
        self, store: Store, advance: Advance, holder: LeaseOwner, step: Step, state: str, options: dict[str, Any]
    ) -> None:
        key = run_key(step=step)
        place_checkout(store, key, holder)
        settle(store, claim(store, key, holder), state, **options)
        store.append([queue_request(revived=[key])])
        advance(2 * HOUR)
        assert list(store.due_queues()) == [Queue(step)]

    @pytest.mark.parametrize("step", [Step.RISK, Step.AUTHORIZE])
    @pytest.mark.parametrize("is_checkout", [True, False], ids=["checkout", "backlog"])
    def test_a_pending_job_stays_in_its_queue_and_goes_by_due_time(
        self, store: Store, advance: Advance, holder: LeaseOwner, step: Step, is_checkout: bool
    ) -> None:
        for order_id in ("o1", "o2"):
            place(store, run_key(order_id, step), is_checkout=is_checkout)
        settle(store, claim(store, run_key("o1", step), holder), "answered", due_in=HOUR)
        advance(2 * HOUR)
        assert _claim_orders(store, Queue(step, is_checkout=is_checkout), 9, holder) == ["o2", "o1"]

    def test_the_later_polls_of_a_pending_checkout_join_the_backlog(
        self, store: Store, advance: Advance, holder: LeaseOwner
    ) -> None:
        key = run_key(step=Step.AUTHORIZE)
        place_checkout(store, key, holder)
        for _ in range(2):
            settle(store, claim(store, key, holder), "answered", due_in=HOUR)
            advance(2 * HOUR)
        assert list(store.due_queues()) == [Queue(Step.AUTHORIZE)]

    @pytest.mark.parametrize(("is_checkout", "expected"), [(True, ["o1", "o2"]), (False, ["o2", "o1"])])
    def test_only_a_checkout_job_keeps_its_place_after_a_second_failure(
        self, store: Store, advance: Advance, holder: LeaseOwner, is_checkout: bool, expected: list[str]
    ) -> None:
        for order_id in ("o1", "o2"):
            place(store, run_key(order_id, Step.AUTHORIZE), is_checkout=is_checkout)
        for _ in range(2):
            settle(store, claim(store, run_key("o1", Step.AUTHORIZE), holder), "ready", **RETRY)
            advance(2 * HOUR)
        assert _claim_orders(store, Queue(Step.AUTHORIZE, is_checkout=is_checkout), 9, holder) == expected

    def test_a_queue_is_due_since_its_first_due_job_in_claim_order(
        self, store: Store, advance: Advance, holder: LeaseOwner
    ) -> None:
        first, second = run_key("o1", Step.RISK), run_key("o2", Step.RISK)
        checkouts = Queue(Step.RISK, is_checkout=True)
        place(store, first)
        place(store, second)
        settle(store, claim(store, first, holder), "ready", **RETRY)
        enqueue(store, run_key("o3"), due=store.now() + HOUR / 2)
        assert store.due_queues() == {checkouts: row(store, second).due_at}
        advance(2 * HOUR)
        assert list(store.due_queues().items()) == [
            (Queue(Step.LABEL), row(store, run_key("o3")).due_at),
            (checkouts, row(store, first).due_at),
        ]

    def test_only_the_queues_earlier_waiting_jobs_move_to_the_backlog(
        self, store: Store, advance: Advance, holder: LeaseOwner
    ) -> None:
        for key in (run_key("old"), run_key("running"), run_key("other step", Step.CAPTURE)):
            place_checkout(store, key, holder)
        running = claim(store, run_key("running"), holder)
        advance(2 * HOUR)
        place_checkout(store, run_key("new"), holder)
        checkouts = Queue(Step.LABEL, is_checkout=True)
        store.move_to_backlog(checkouts._replace(dependency="carrier:other"), store.now() + HOUR)
        store.move_to_backlog(checkouts, store.now() - HOUR)
        settle(store, running, "ready", parked_on="carrier")
        assert _claim_orders(store, checkouts, 9, holder) == ["running", "new"]
        assert _claim_orders(store, Queue(Step.LABEL), 9, holder) == ["old"]
        assert list(store.due_queues()) == [Queue(Step.CAPTURE, is_checkout=True)]


def _claim_orders(store: Store, queue: Queue, limit: int, holder: LeaseOwner) -> list[str]:
    return [job.key.order_id for job in store.claim_next(queue, limit, holder)]
