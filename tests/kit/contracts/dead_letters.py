"""Contract tests for dead letter stores. Subclasses provide the fixtures `store`, `dead_letter_store` and `advance`."""

import hashlib
import threading
from collections.abc import Sequence
from datetime import timedelta
from typing import Any

import pytest

from orderwright.application.pipeline.ports.dead_letters import (
    DeadLetterRecord,
    DeadLetterState,
    DeadLetterStore,
    DeadLetterTransaction,
    Filter,
    FilterTerm,
    RejectedMessage,
    Resolution,
)
from orderwright.application.pipeline.ports.store import LeaseOwner
from orderwright.domain.process.core.jobs import JobKey, Step
from tests.kit.contracts.job_queue import WorkerFixtures
from tests.kit.contracts.store_helpers import Advance, Store, append_request, claim, enqueue, meta, run_key, settle

ALL = Filter()


def message(body: bytes = b"{", **changes: object) -> RejectedMessage:
    values: dict[str, object] = {
        "reason": "no JSON",
        "origin": "ow_orders",
        "body": body,
        "size": len(body),
        "sha256": hashlib.sha256(body).hexdigest(),
        "copy_id": "c1",
        **changes,
    }
    return RejectedMessage(**values)  # type: ignore[arg-type]


def where(field: str, *values: object, **options: bool) -> Filter:
    return Filter((FilterTerm(field, values, **options),))


def fail_run(store: Store, holder: LeaseOwner, key: JobKey, reason: str) -> None:
    """Enqueue and claim a run, then fail it permanently."""
    enqueue(store, key)
    settle(store, claim(store, key, holder), "dead", error=reason)


def ids(records: Sequence[DeadLetterRecord]) -> list[int]:
    return [record.id for record in records]


class DeadLetterContract(WorkerFixtures):
    """Recording, querying and resolving dead letters."""

    @pytest.fixture
    def sample_ids(self, store: Store, dead_letter_store: DeadLetterStore, holder: LeaseOwner) -> list[int]:
        fail_run(store, holder, run_key("o1", Step.CAPTURE), "Transient: HTTP 503 for order o1 after 12.5 s")
        fail_run(store, holder, run_key("o2", Step.CAPTURE), "Transient: HTTP 503 for order o2 after 7 s")
        dead_letter_store.add(message())
        return ids(dead_letter_store.page(ALL))

    def test_permanently_failed_job_creates_a_dead_letter(
        self, store: Store, dead_letter_store: DeadLetterStore, holder: LeaseOwner
    ) -> None:
        fail_run(store, holder, run_key("o1", Step.CAPTURE), "OutcomeUnknown: no answer in 5 s")
        [record] = dead_letter_store.page(ALL)
        assert (record.run, record.kind, record.location) == (run_key("o1", Step.CAPTURE), "run", "capture")
        assert (record.state, record.attempts, record.deaths) == (DeadLetterState.OPEN, 1, 1)
        assert (record.cause, record.reason) == ("OutcomeUnknown", "OutcomeUnknown: no answer in 5 s")
        assert record.first_tried_at is not None
        assert record.first_tried_at <= record.first_died_at <= record.died_at

    def test_job_that_fails_again_reopens_its_dead_letter(
        self, store: Store, dead_letter_store: DeadLetterStore, holder: LeaseOwner
    ) -> None:
        key = run_key("o1", Step.CAPTURE)
        fail_run(store, holder, key, "first")
        [record] = dead_letter_store.page(ALL)
        with dead_letter_store.transaction() as decision:
            decision.resolve(
                [Resolution(dead_letter_id=record.id, state=DeadLetterState.RETRIED, by="ada", reason="again")]
            )
            decision.append([append_request({}, revived=[key])])
        settle(store, claim(store, key, holder), "dead", error="second")
        [reopened] = dead_letter_store.page(ALL)
        assert (reopened.id, reopened.state, reopened.deaths, reopened.reason) == (
            record.id,
            DeadLetterState.OPEN,
            2,
            "second",
        )
        assert reopened.first_died_at == record.first_died_at <= reopened.died_at

    def test_dead_letter_of_a_dropped_job_becomes_obsolete(
        self, store: Store, dead_letter_store: DeadLetterStore, holder: LeaseOwner
    ) -> None:
        for order_id in ("o1", "o2"):
            fail_run(store, holder, run_key(order_id), "no")
        enqueue(store, run_key("o3"))
        store.append([append_request({}, dropped=[run_key("o1"), run_key("o3")])])
        assert [record.state.value for record in dead_letter_store.page(ALL)] == ["obsolete", "open"]

    def test_message_is_stored_unchanged(self, dead_letter_store: DeadLetterStore) -> None:
        record_id = dead_letter_store.add(message(b"\x00\xff", message_id="m1", headers={"x": 1}))
        [record] = dead_letter_store.get([record_id])
        assert (record.kind, record.run, record.location) == ("message", None, "ow_orders")
        assert (record.body, record.size, record.has_full_body) == (b"\x00\xff", 2, True)
        assert (record.message_id, dict(record.headers), record.reason) == ("m1", {"x": 1}, "no JSON")

    def test_large_body_is_truncated_but_its_size_and_hash_are_kept(self, dead_letter_store: DeadLetterStore) -> None:
        large_body = b"x" * 3_000_000
        [record] = dead_letter_store.get([dead_letter_store.add(message(large_body))])
        assert record.body == b"x" * 2_621_440
        assert (record.size, record.sha256, record.has_full_body) == (
            3_000_000,
            hashlib.sha256(large_body).hexdigest(),
            False,
        )

    def test_redelivered_message_is_counted_once(self, dead_letter_store: DeadLetterStore) -> None:
        first = dead_letter_store.add(message(copy_id="c1"))
        assert dead_letter_store.add(message(copy_id="c1")) == first
        assert dead_letter_store.add(message(copy_id="")) == first
        assert [record.deaths for record in dead_letter_store.page(ALL)] == [1]

    def test_message_that_fails_again_reopens_its_dead_letter(self, dead_letter_store: DeadLetterStore) -> None:
        first = dead_letter_store.add(message(copy_id="c1"))
        with dead_letter_store.transaction() as decision:
            decision.resolve(
                [Resolution(dead_letter_id=first, state=DeadLetterState.RETRIED, by="ada", reason="again")]
            )
        assert dead_letter_store.add(message(copy_id="c2", reason="still no JSON")) == first
        [record] = dead_letter_store.page(ALL)
        assert (record.state, record.deaths, record.reason) == (DeadLetterState.OPEN, 2, "still no JSON")

    @pytest.mark.parametrize("other", [{"message_id": "m2"}, {"origin": "ow_label"}, {"sha256": "0" * 64}])
    def test_different_messages_create_separate_dead_letters(
        self, dead_letter_store: DeadLetterStore, other: dict[str, Any]
    ) -> None:
        dead_letter_store.add(message())
        dead_letter_store.add(message(**other))
        assert dead_letter_store.count(ALL) == 2

    def test_listing_omits_bodies(self, dead_letter_store: DeadLetterStore) -> None:
        dead_letter_store.add(message(b"secret"))
        assert [record.body for record in dead_letter_store.page(ALL)] == [None]

    @pytest.mark.parametrize(
        ("criteria", "expected"),
        [
            (ALL, [0, 1, 2]),
            (where("kind", "message"), [2]),
            (where("step", "capture", "void"), [0, 1]),
            (where("step", "capture", negated=True), [2]),
            (where("order", "o2"), [1]),
            (where("reason", "HTTP 503 FOR", within=True), [0, 1]),
            (where("reason", "HTTP 503", within=True, negated=True), [2]),
            (where("reason", "%", "_", within=True), []),
            (where("cause", "Transient"), [0, 1]),
            (where("queue", "ow_orders"), [2]),
            (where("state", "open"), [0, 1, 2]),
            (where("state", "discarded"), []),
            (Filter((FilterTerm("kind", ("run",)), FilterTerm("order", ("o1", "x")))), [0]),
        ],
    )
    def test_filter_selects_matching_dead_letters(
        self, dead_letter_store: DeadLetterStore, sample_ids: list[int], criteria: Filter, expected: list[int]
    ) -> None:
        assert ids(dead_letter_store.page(criteria)) == [sample_ids[index] for index in expected]
        assert dead_letter_store.count(criteria) == len(expected)

    def test_a_filter_by_id_and_by_time(
        self,
        store: Store,
        dead_letter_store: DeadLetterStore,
        holder: LeaseOwner,
        sample_ids: list[int],
        advance: Advance,
    ) -> None:
        assert ids(dead_letter_store.page(where("id", sample_ids[1], 10**12))) == [sample_ids[1]]
        future = store.now() + timedelta(hours=1)
        assert dead_letter_store.count(where("since", future)) == 0
        assert dead_letter_store.count(where("until", future)) == 3

    def test_pagination_works_in_both_directions(
        self, dead_letter_store: DeadLetterStore, sample_ids: list[int]
    ) -> None:
        assert ids(dead_letter_store.page(ALL, limit=2)) == sample_ids[:2]
        assert ids(dead_letter_store.page(ALL, limit=2, after=sample_ids[1])) == sample_ids[2:]
        assert ids(dead_letter_store.page(ALL, limit=2, newest=True)) == sample_ids[:0:-1]
        assert ids(dead_letter_store.page(ALL, limit=2, newest=True, after=sample_ids[1])) == sample_ids[:1]

    def test_dead_letters_are_grouped_by_cause(self, dead_letter_store: DeadLetterStore, sample_ids: list[int]) -> None:
        first, second = dead_letter_store.groups(ALL)
        assert (first.letters, first.place, first.cause) == (2, "capture", "Transient")
        assert first.example == "Transient: HTTP 503 for order o2 after 7 s"
        assert (second.letters, second.place) == (1, "ow_orders")
        assert ids(dead_letter_store.page(where("group", first.group))) == sample_ids[:2]

    def test_resolution_commits_events_and_state_together(
        self, store: Store, dead_letter_store: DeadLetterStore, sample_ids: list[int]
    ) -> None:
        with dead_letter_store.transaction() as decision:
            assert decision.get_for_update(sample_ids)[sample_ids[2]].state is DeadLetterState.OPEN
            decision.append([append_request({}, ("letter-9", "noted"))])
            decision.resolve(
                [Resolution(dead_letter_id=sample_ids[2], state=DeadLetterState.DISCARDED, by="ada", reason="rubbish")]
            )
        [record] = dead_letter_store.page(where("state", "discarded"))
        assert (record.noted_by, record.noted_reason) == ("ada", "rubbish")
        assert len(store.read({"letter-9": 0})) == 1

    def test_failed_resolution_is_rolled_back(
        self, store: Store, dead_letter_store: DeadLetterStore, sample_ids: list[int]
    ) -> None:
        with pytest.raises(RuntimeError), dead_letter_store.transaction() as decision:
            _decide_and_fail(decision, sample_ids[0])
        assert dead_letter_store.count(where("state", "open")) == 3
        assert list(store.read({"letter-9": 0})) == []

    def test_concurrent_resolutions_are_serialized(
        self, dead_letter_store: DeadLetterStore, sample_ids: list[int]
    ) -> None:
        states: list[DeadLetterState] = []

        def read_state() -> None:
            with dead_letter_store.transaction() as decision:
                states.append(decision.get_for_update(sample_ids[:1])[sample_ids[0]].state)

        with dead_letter_store.transaction() as decision:
            decision.get_for_update(sample_ids[:1])
            other = threading.Thread(target=read_state)
            other.start()
            decision.resolve(
                [Resolution(dead_letter_id=sample_ids[0], state=DeadLetterState.DISCARDED, by="ada", reason="")]
            )
        other.join(10)
        assert states == [DeadLetterState.DISCARDED]

    def test_edited_copy_is_a_separate_dead_letter(
        self, dead_letter_store: DeadLetterStore, sample_ids: list[int]
    ) -> None:
        [original] = dead_letter_store.get([sample_ids[2]])
        note = Resolution(dead_letter_id=original.id, state=DeadLetterState.EDITED, by="ada", reason="comma")
        digest = hashlib.sha256(b"{}").hexdigest()
        with dead_letter_store.transaction() as decision:
            copy_id = decision.copy(original, b"{}", digest, note)
        [copy] = dead_letter_store.get([copy_id])
        assert (copy.original_of, copy.body, copy.origin, copy.state) == (original.id, b"{}", "ow_orders", "open")
        assert copy.message_id not in ("", original.message_id)
        assert dead_letter_store.add(message(b"{}", message_id=copy.message_id, copy_id="c9")) == copy_id


def _decide_and_fail(decision: DeadLetterTransaction, dead_letter_id: int) -> None:
    decision.append([append_request({}, ("letter-9", "noted"))])
    decision.resolve([Resolution(dead_letter_id=dead_letter_id, state=DeadLetterState.DISCARDED, by="ada", reason="")])
    raise RuntimeError(meta().command_id)
