"""Contract tests for store transactions and concurrent appends. Subclasses provide a `store` fixture."""

from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

import pytest

from orderwright.application.pipeline.ports.store import JobDisposition
from orderwright.domain.process.core.jobs import DesiredJob, Job
from tests.kit.contracts.store_helpers import HOUR, Store, append_request, claim, outcomes, run_key, texts

DEADLINE_S = 60.0


def in_threads(count: int, job: Callable[[int], None]) -> None:
    """Run `job` in `count` threads and propagate any exception."""
    with ThreadPoolExecutor(count) as pool:
        for future in [pool.submit(job, number) for number in range(count)]:
            future.result(DEADLINE_S)


class TransactionContract:
    """Atomicity and isolation of lock, read and append."""

    def test_transaction_commits_when_the_block_exits(self, store: Store) -> None:
        with store.transaction() as transaction:
            transaction.lock(["o1", "stock-w+s"])
            assert transaction.read({"stock-w+s": 0}) == []
            transaction.append([append_request({}, ("stock-w+s", "a"), new_jobs=[DesiredJob(run_key())])])
        assert texts(store.read({"stock-w+s": 0})) == ["a"]
        assert len(store.runs("o1")) == 1

    def test_lock_returns_previously_appended_events(self, store: Store) -> None:
        store.append([append_request({}, ("stock-w+s", "a"), ("stock-w+s", "b"))])
        with store.transaction() as transaction:
            assert transaction.lock(["o1"]) == []
            assert texts(transaction.lock(["stock-w+s"], {"stock-w+s": 1})) == ["b"]

    def test_transaction_reads_its_own_writes(self, store: Store) -> None:
        with store.transaction() as transaction:
            transaction.append([append_request({}, ("order-o1", "a"))])
            assert texts(transaction.read({"order-o1": 0})) == ["a"]
            assert outcomes(transaction.append([append_request({"order-o1": 1}, ("order-o1", "b"))])) == ["appended"]
        assert texts(store.read({"order-o1": 0})) == ["a", "b"]

    def test_failed_transaction_is_rolled_back(self, store: Store) -> None:
        store.append([append_request({}, ("order-o1", "before"), new_jobs=[DesiredJob(run_key())])])
        holder = store.register("test", lease=HOUR)
        run = claim(store, run_key(), holder)
        before = (store.runs(), texts(store.read_all(after=0)))
        with pytest.raises(_Interrupted):
            _append_and_fail(store, run)
        assert (store.runs(), texts(store.read_all(after=0))) == before
        assert store.read_orders(["o2"]) == []
        assert outcomes(store.append([append_request({}, ("order-o2", "x"), command="c-9")])) == ["appended"]

    def test_conflict_does_not_abort_the_transaction(self, store: Store) -> None:
        with store.transaction() as transaction:
            results = transaction.append(
                [append_request({"order-o1": 4}, ("order-o1", "a")), append_request({}, ("order-o2", "b"))]
            )
            assert outcomes(results) == ["conflict", "appended"]
        assert texts(store.read_all(after=0)) == ["b"]

    def test_locking_prevents_version_conflicts(self, store: Store) -> None:
        def count_up(number: int) -> None:
            for _ in range(5):
                with store.transaction() as transaction:
                    version = len(transaction.lock(["stock-w+s"], {"stock-w+s": 0}))
                    results = transaction.append([append_request({"stock-w+s": version}, ("stock-w+s", str(number)))])
                    assert outcomes(results) == ["appended"]

        in_threads(4, count_up)
        assert [event.version for event in store.read({"stock-w+s": 0})] == list(range(1, 21))

    def test_locking_keys_in_opposite_order_does_not_deadlock(self, store: Store) -> None:
        keys = [f"stock-w+{n}" for n in range(6)]

        def lock_all(number: int) -> None:
            for _ in range(10):
                with store.transaction() as transaction:
                    transaction.lock(keys if number % 2 else keys[::-1])

        in_threads(4, lock_all)

    def test_only_one_concurrent_append_per_version_succeeds(self, store: Store) -> None:
        won: list[int] = []

        def race(number: int) -> None:
            for version in range(5):
                request = append_request({"order-o1": version}, ("order-o1", str(number)))
                [outcome] = outcomes(store.append([request]))
                if outcome == "appended":
                    won.append(version)

        in_threads(4, race)
        versions = [event.version for event in store.read({"order-o1": 0})]
        assert versions == list(range(1, len(won) + 1))

    def test_concurrent_duplicates_of_a_command_are_applied_once(self, store: Store) -> None:
        results: list[str] = []

        def send(number: int) -> None:
            command = append_request({}, (f"order-o{number}", "a"), command="c-1", lock=f"o{number}")
            results.extend(outcomes(store.append([command])))

        in_threads(4, send)
        assert sorted(results) == ["appended", "repeated", "repeated", "repeated"]


class _Interrupted(Exception):
    """Raised to abort a transaction."""


def _append_and_fail(store: Store, run: Job) -> None:
    done = [JobDisposition(key=run.key, epoch=run.epoch, state="done")]
    late = append_request({"order-o1": 1}, ("order-o1", "late"), settled=done, new_jobs=[DesiredJob(run_key(part=2))])
    with store.transaction() as transaction:
        assert outcomes(transaction.append([late])) == ["appended"]
        assert outcomes(transaction.append([append_request({}, ("order-o2", "x"), command="c-9")])) == ["appended"]
        raise _Interrupted
