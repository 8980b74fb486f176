"""The simulator's batch processor: seeded outcomes, ordering and atomicity."""

from collections.abc import Iterable
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from orderwright.infrastructure.simulator.batch_processor import BatchProcessor
from orderwright.infrastructure.simulator.call_types import Mutation
from orderwright.infrastructure.simulator.ledger import Ledger
from orderwright.infrastructure.simulator.payments import authorize
from orderwright.infrastructure.simulator.request_bodies import Authorization
from orderwright.infrastructure.simulator.settings import Behavior, Faults, Latency, random_fraction

ORDERS = [f"o-{number}" for number in range(60)]


def outcomes(path: Path, orders: Iterable[str], *, seed: int) -> dict[str, tuple[int, str | None, float]]:
    behaviour = Behavior(
        hard_decline_share=0.3, faults=Faults(error_after=0.2, drop_before=0.2), latency=Latency(jitter_ms=50)
    )
    ledger = Ledger(path)
    processor = BatchProcessor(ledger, seed=seed, behavior=behaviour, clock_ms=lambda: 0)
    replies = {order: processor.serve([authorize_call(order)])[0] for order in orders}
    ledger.close()
    return {order: (reply.status, reply.fault, reply.delay_s) for order, reply in replies.items()}


def authorize_call(order: str) -> Mutation:
    body = Authorization(order_id=order, amount=100, currency="EUR", token="t")
    return Mutation(service="payments", operation="authorize", key=f"{order}:auth:1", body=body, perform=authorize)


def test_outcomes_do_not_depend_on_call_order(tmp_path: Path) -> None:
    forward = outcomes(tmp_path / "there.db", ORDERS, seed=5)
    backward = outcomes(tmp_path / "back.db", reversed(ORDERS), seed=5)
    assert forward == backward


def test_different_seeds_give_different_outcomes(tmp_path: Path) -> None:
    assert outcomes(tmp_path / "a.db", ORDERS, seed=5) != outcomes(tmp_path / "b.db", ORDERS, seed=6)


def test_failed_attempt_can_succeed_on_retry(tmp_path: Path) -> None:
    ledger = Ledger(tmp_path / "ledger.db")
    processor = BatchProcessor(ledger, seed=1, behavior=Behavior(faults=Faults(error_before=0.5)), clock_ms=lambda: 0)
    statuses = [processor.serve([authorize_call("o-1")])[0].status for _ in range(30)]
    ledger.close()
    assert set(statuses) == {200, 500}


@pytest.mark.slow
def test_batch_replies_in_order_and_deduplicates_keys(tmp_path: Path) -> None:
    ledger = Ledger(tmp_path / "ledger.db")
    processor = BatchProcessor(ledger, seed=1, behavior=Behavior(), clock_ms=lambda: 0)
    replies = processor.serve([authorize_call("o-1"), authorize_call("o-2"), authorize_call("o-1")])
    ledger.close()
    assert replies[0].body == replies[2].body != replies[1].body


def test_write_failure_rolls_back_the_whole_batch(tmp_path: Path) -> None:
    ledger = Ledger(tmp_path / "ledger.db")
    processor = BatchProcessor(ledger, seed=1, behavior=Behavior(), clock_ms=lambda: 0)
    ledger._db.execute("DROP TABLE authorizations")
    assert [reply.status for reply in processor.serve([authorize_call("o-1"), authorize_call("o-2")])] == [500, 500]
    assert ledger.row("find_request", service="payments", key="o-1:auth:1") is None
    ledger.close()


@given(seed=st.integers(), subject=st.lists(st.text(), max_size=3))
def test_random_fraction_is_deterministic_and_in_range(seed: int, subject: list[str]) -> None:
    assert 0 <= random_fraction(seed, *subject) < 1
    assert random_fraction(seed, *subject) == random_fraction(seed, *subject)


def test_fault_probabilities_summing_above_one_are_rejected() -> None:
    with pytest.raises(ValueError, match="sum to at most 1"):
        Faults(drop_before=0.6, drop_after=0.6)
