"""Contract tests for `EventStore` adapters. Subclass each contract and provide a `store` fixture."""

from datetime import UTC, timedelta

import pytest

from orderwright.application.pipeline.ports.store import AppendRequest, Meta
from orderwright.domain.errors import Poison
from orderwright.domain.order import HoldPlaced
from orderwright.domain.process.core.jobs import DesiredJob
from tests.kit.contracts.store_helpers import (
    AT,
    Store,
    append_request,
    label_file,
    meta,
    outcomes,
    run_key,
    text_event,
    texts,
)


class AppendingContract:
    """Single append requests: versions, conflicts, duplicates and invalid data."""

    def test_the_first_event_of_a_stream_has_version_one(self, store: Store) -> None:
        store.append([append_request({"order-o1": 0}, ("order-o1", "a"))])
        assert [(e.stream, e.version) for e in store.read({"order-o1": 0})] == [("order-o1", 1)]

    def test_label_files_are_stored_even_if_their_request_is_rejected(self, store: Store) -> None:
        files = {"label": label_file(bytes(range(256))), "form": label_file(b"form")}
        accepted = append_request({}, ("order-o1", "a"), label_files=files)
        rejected = append_request({"order-o2": 9}, ("order-o2", "b"), label_files={"late": label_file(b"late")})
        assert outcomes(store.append([accepted, rejected])) == ["appended", "conflict"]
        assert {key: store.label_files.get(key) for key in files} == files
        assert store.label_files.get("late") == label_file(b"late")

    def test_a_key_keeps_its_first_label_file(self, store: Store) -> None:
        for content in (b"first", b"second"):
            assert outcomes(store.append([append_request({}, label_files={"key": label_file(content)})])) == [
                "appended"
            ]
        assert store.label_files.get("key") == label_file(b"first")

    def test_a_failed_append_stores_no_label_file(self, store: Store) -> None:
        with pytest.raises(Poison):
            store.append([append_request({}, ("order-o1", "\x00"), label_files={"key": label_file(b"file")})])
        assert store.label_files.get("key") is None

    def test_event_round_trips_with_its_metadata(self, store: Store) -> None:
        metadata = Meta(command_id="c-1", causation_id="run-1", correlation_id="o1", actor="clerk")
        store.append(
            [
                AppendRequest(
                    lock="o1", expected={"order-o1": 0}, events=[("order-o1", text_event("ä€😀"))], meta=metadata
                )
            ]
        )
        [event] = store.read({"order-o1": 0})
        assert event.event == text_event("ä€😀")
        assert event.meta == metadata
        assert abs(event.recorded_at - store.now()) < timedelta(minutes=1)

    def test_events_of_one_request_keep_their_order_across_streams(self, store: Store) -> None:
        store.append([append_request({}, ("order-o1", "a"), ("payment-o1", "b"), ("order-o1", "c"))])
        events = store.read_all(after=0)
        assert texts(events) == ["a", "b", "c"]
        assert [event.version for event in events] == [1, 1, 2]

    def test_positions_increase_in_append_order(self, store: Store) -> None:
        store.append([append_request({}, ("order-o1", "a"), ("order-o1", "b")), append_request({}, ("order-o2", "c"))])
        store.append([append_request({"order-o1": 2}, ("order-o1", "d"))])
        positions = [event.position for event in store.read_all(after=0)]
        assert positions == sorted(set(positions))
        assert texts(store.read_all(after=0)) == ["a", "b", "c", "d"]

    def test_stale_version_conflicts_and_reports_the_current_version(self, store: Store) -> None:
        store.append([append_request({}, ("order-o1", "a"))])
        [result] = store.append([append_request({"order-o1": 0}, ("order-o1", "late"))])
        assert (result.outcome, result.stream) == ("conflict", "order-o1")
        assert (result.expected, result.current) == (0, 1)
        assert texts(store.read({"order-o1": 0})) == ["a"]

    def test_expected_version_ahead_of_the_stream_conflicts(self, store: Store) -> None:
        [result] = store.append([append_request({"order-o1": 1}, ("order-o1", "a"))])
        assert (result.outcome, result.expected, result.current) == ("conflict", 1, 0)

    def test_stale_read_only_stream_causes_a_conflict(self, store: Store) -> None:
        store.append([append_request({}, ("stock-w+s", "a"))])
        [result] = store.append([append_request({"stock-w+s": 0}, ("order-o1", "a"))])
        assert (result.outcome, result.stream, result.current) == ("conflict", "stock-w+s", 1)
        assert store.read({"order-o1": 0}) == []

    def test_multi_stream_append_is_atomic(self, store: Store) -> None:
        store.append([append_request({}, ("payment-o1", "a"))])
        rejected = append_request(
            {"payment-o1": 0}, ("order-o1", "b"), ("payment-o1", "b"), new_jobs=[DesiredJob(run_key())]
        )
        assert outcomes(store.append([rejected])) == ["conflict"]
        assert store.read({"order-o1": 0}) == []
        assert store.runs() == []

    def test_duplicate_command_is_reported_and_appends_nothing(self, store: Store) -> None:
        command = append_request({}, ("order-o1", "a"), command="c-1", new_jobs=[DesiredJob(run_key())])
        assert outcomes(store.append([command])) == ["appended"]
        duplicate = append_request(
            {"order-o1": 1}, ("order-o1", "a"), command="c-1", new_jobs=[DesiredJob(run_key(part=7))]
        )
        assert outcomes(store.append([command])) == ["repeated"]
        assert outcomes(store.append([duplicate])) == ["repeated"]
        assert texts(store.read({"order-o1": 0})) == ["a"]
        assert len(store.runs()) == 1

    def test_command_without_events_is_also_deduplicated(self, store: Store) -> None:
        assert outcomes(store.append([append_request({}, command="c-1")])) == ["appended"]
        assert outcomes(store.append([append_request({}, command="c-1")])) == ["repeated"]

    def test_conflicting_command_can_be_retried(self, store: Store) -> None:
        assert outcomes(store.append([append_request({"order-o1": 5}, ("order-o1", "a"), command="c-1")])) == [
            "conflict"
        ]
        assert outcomes(store.append([append_request({"order-o1": 0}, ("order-o1", "a"), command="c-1")])) == [
            "appended"
        ]

    def test_empty_batch_returns_no_results(self, store: Store) -> None:
        assert list(store.append([])) == []

    @pytest.mark.parametrize(
        "event",
        ["no event", text_event("nul \x00 inside"), text_event("lone surrogate \ud800")],
        ids=["no event", "a NUL", "lone surrogate"],
    )
    def test_unstorable_event_raises_poison_and_aborts_the_batch(self, store: Store, event: HoldPlaced | str) -> None:
        poison = AppendRequest(lock="o2", expected={"order-o2": 0}, events=[("order-o2", event)], meta=meta())
        with pytest.raises(Poison):
            store.append([append_request({}, ("order-o1", "good")), poison])
        assert store.read_all(after=0) == []

    def test_literal_nul_escape_text_can_be_stored(self, store: Store) -> None:
        store.append([append_request({}, ("order-o1", "\\u0000"))])
        assert texts(store.read({"order-o1": 0})) == ["\\u0000"]

    @pytest.mark.parametrize("actor", ["nul \x00 inside", "lone surrogate \ud800"], ids=["a NUL", "lone surrogate"])
    def test_metadata_that_cannot_be_stored_is_poison(self, store: Store, actor: str) -> None:
        metadata = Meta(command_id="c-1", actor=actor)
        with pytest.raises(Poison):
            store.append(
                [
                    AppendRequest(
                        lock="o1", expected={"order-o1": 0}, events=[("order-o1", text_event("a"))], meta=metadata
                    )
                ]
            )

    def test_clock_is_timezone_aware_and_does_not_go_backward(self, store: Store) -> None:
        before = store.now()
        store.append([append_request({}, ("order-o1", "a"))])
        assert before.tzinfo is not None
        assert before.astimezone(UTC) <= store.now()


class BatchAppendContract:
    """Batch appends. Requests succeed or fail independently unless one depends on another."""

    def test_stale_request_does_not_affect_independent_requests(self, store: Store) -> None:
        store.append([append_request({}, ("order-o2", "there before"))])
        results = store.append(
            [
                append_request({}, ("order-o1", "a")),
                append_request({"order-o2": 0}, ("order-o2", "late"), lock="o2"),
                append_request({}, ("order-o3", "c"), lock="o3"),
            ]
        )
        assert outcomes(results) == ["appended", "conflict", "appended"]
        assert texts(store.read({"order-o1": 0, "order-o2": 0, "order-o3": 0})) == ["a", "there before", "c"]

    def test_request_can_depend_on_an_earlier_one(self, store: Store) -> None:
        first = append_request({}, ("stock-w+s", "a"), ("order-o1", "a"))
        second = append_request({"stock-w+s": 1}, ("stock-w+s", "b"), ("order-o2", "b"), lock="o2")
        assert outcomes(store.append([first, second])) == ["appended", "appended"]
        assert texts(store.read({"stock-w+s": 0})) == ["a", "b"]

    def test_requests_with_the_same_expected_version_conflict(self, store: Store) -> None:
        first = append_request({"stock-w+s": 0}, ("stock-w+s", "a"))
        second = append_request({"stock-w+s": 0}, ("stock-w+s", "b"), lock="o2")
        assert "conflict" in outcomes(store.append([first, second]))
        assert len(store.read({"stock-w+s": 0})) < 2

    def test_dependents_of_a_rejected_request_are_rejected(self, store: Store) -> None:
        store.append([append_request({}, ("order-o1", "there before"))])
        rejected = append_request({"order-o1": 0}, ("order-o1", "a"), ("stock-w+s", "a"))
        dependent = append_request({"stock-w+s": 1}, ("stock-w+s", "b"), ("order-o2", "b"), lock="o2")
        transitive = append_request({"order-o2": 1}, ("order-o2", "c"), lock="o2")
        independent = append_request({}, ("order-o3", "d"), lock="o3")
        results = store.append([rejected, dependent, transitive, independent])
        assert outcomes(results) == ["conflict", "conflict", "conflict", "appended"]
        assert texts(store.read_all(after=0)) == ["there before", "d"]

    def test_read_dependency_on_a_rejected_request_is_rejected(self, store: Store) -> None:
        store.append([append_request({}, ("order-o1", "there before"))])
        rejected = append_request({"order-o1": 0}, ("order-o1", "a"), ("stock-w+s", "a"))
        reader = append_request({"stock-w+s": 1}, ("order-o2", "b"), lock="o2")
        assert outcomes(store.append([rejected, reader])) == ["conflict", "conflict"]
        assert store.read({"order-o2": 0}) == []

    def test_write_skew_within_a_batch_is_prevented(self, store: Store) -> None:
        first = append_request({"stock-w+b": 0}, ("stock-w+a", "by one"))
        other = append_request({"stock-w+a": 0}, ("stock-w+b", "by the other"), lock="o2")
        assert outcomes(store.append([first, other])).count("appended") < 2

    def test_duplicate_command_within_a_batch_is_applied_once(self, store: Store) -> None:
        command = append_request({}, ("order-o1", "a"), command="c-1")
        other = append_request({}, ("order-o2", "b"), lock="o2")
        assert outcomes(store.append([command, other, command])) == ["appended", "appended", "repeated"]
        assert texts(store.read_all(after=0)) == ["a", "b"]

    def test_duplicate_of_a_conflicting_command_also_conflicts(self, store: Store) -> None:
        command = append_request({"order-o1": 3}, ("order-o1", "a"), command="c-1")
        assert outcomes(store.append([command, command])) == ["conflict", "conflict"]

    def test_batch_can_contain_hundreds_of_orders(self, store: Store) -> None:
        requests = [append_request({}, (f"order-o{n}", "a"), (f"payment-o{n}", "b"), lock=f"o{n}") for n in range(400)]
        assert set(outcomes(store.append(requests))) == {"appended"}
        assert len(store.read_all(after=0)) == 800


class ReadingContract:
    """Reading by stream, by order and in the global order."""

    def test_a_stream_is_read_after_a_version(self, store: Store) -> None:
        store.append([append_request({}, ("order-o1", "a"), ("order-o1", "b"), ("order-o2", "c"))])
        assert texts(store.read({"order-o1": 1})) == ["b"]
        assert store.read({"order-o1": 2}) == []
        assert store.read({"order-nobody": 0}) == []
        assert store.read({}) == []

    def test_many_streams_are_read_at_once_each_in_order(self, store: Store) -> None:
        store.append(
            [append_request({}, ("order-o1", "a"), ("payment-o1", "x"), ("order-o1", "b"), ("payment-o1", "y"))]
        )
        events = store.read({"order-o1": 0, "payment-o1": 1})
        assert texts(e for e in events if e.stream == "order-o1") == ["a", "b"]
        assert texts(e for e in events if e.stream == "payment-o1") == ["y"]

    def test_an_order_is_read_with_all_its_streams(self, store: Store) -> None:
        streams = ["order-o1", "payment-o1", "process-o1", "fulfillment-o1+1", "fulfillment-o1+12", "stock-w+o1"]
        store.append([append_request({}, *[(stream, stream) for stream in [*streams, *streams]])])
        events = store.read_orders(["o1"])
        for stream in streams[:-1]:
            assert [e.version for e in events if e.stream == stream] == [1, 2]
        assert {event.stream for event in events} == set(streams[:-1])

    @pytest.mark.parametrize("order_id", ["a", "a_b", "a.b", "a-1", "A", "1"])
    def test_similar_order_ids_are_not_confused(self, store: Store, order_id: str) -> None:
        similar = ["a", "A", "a_b", "a.b", "axb", "a-1", "a-b", "a1", "1", "order-a"]
        for number, other in enumerate(similar):
            streams = [f"order-{other}", f"fulfillment-{other}+1", f"fulfillment-{other}+2"]
            store.append(
                [append_request({}, *[(stream, stream) for stream in streams], command=f"c{number}", lock=other)]
            )
        expected = {f"order-{order_id}", f"fulfillment-{order_id}+1", f"fulfillment-{order_id}+2"}
        assert {event.stream for event in store.read_orders([order_id])} == expected

    def test_an_order_that_is_named_twice_is_read_once(self, store: Store) -> None:
        store.append([append_request({}, ("order-o1", "a"), ("order-o2", "b"))])
        assert sorted(texts(store.read_orders(["o1", "o2", "o1"]))) == ["a", "b"]
        assert store.read_orders([]) == []

    def test_read_all_paginates(self, store: Store) -> None:
        store.append([append_request({}, *[("order-o1", str(n)) for n in range(10)])])
        collected: list[str] = []
        position = 0
        while page := store.read_all(after=position, limit=3):
            assert len(page) <= 3
            collected += texts(page)
            position = page[-1].position
        assert collected == [str(n) for n in range(10)]

    def test_read_all_stops_at_a_position(self, store: Store) -> None:
        store.append([append_request({}, *[("order-o1", str(n)) for n in range(5)])])
        third = store.read_all(after=0)[2].position
        assert texts(store.read_all(after=0, up_to=third)) == ["0", "1", "2"]
        assert texts(store.read_all(after=third, up_to=third)) == []
        assert len(store.read_all(after=0, up_to=third + 1_000_000)) == 5

    def test_read_all_filters_by_category(self, store: Store) -> None:
        streams = ["order-o1", "stock-w+order", "payment-order-1", "order-payment-1"]
        store.append([append_request({}, *[(stream, stream) for stream in streams])])
        assert texts(store.read_all(after=0, category="order")) == ["order-o1", "order-payment-1"]
        assert texts(store.read_all(after=0, category="stock", limit=1)) == ["stock-w+order"]
        assert store.read_all(after=0, category="ord") == []

    def test_low_water_mark_equals_the_head_when_idle(self, store: Store) -> None:
        assert store.low_water_mark() == 0
        store.append([append_request({}, ("order-o1", "a"), ("order-o1", "b"))])
        assert store.low_water_mark() == store.head() == store.read_all(after=0)[-1].position

    def test_rejected_request_does_not_hold_back_the_low_water_mark(self, store: Store) -> None:
        store.append([append_request({"order-o1": 9}, ("order-o1", "a"))])
        store.append([append_request({}, ("order-o1", "b"))])
        assert texts(store.read_all(after=0, up_to=store.low_water_mark())) == ["b"]

    def test_all_read_methods_return_the_same_events(self, store: Store) -> None:
        store.append([append_request({}, ("order-o1", "a"), ("order-o1", "b"))])
        assert list(store.read({"order-o1": 0})) == list(store.read_orders(["o1"])) == list(store.read_all(after=0))
        assert all(event.event.at == AT for event in store.read_all(after=0))
