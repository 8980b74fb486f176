"""`Decider`, with an aggregate that counts the units on a shelf."""

import pytest

from orderwright.domain.decider import Decider
from orderwright.domain.errors import CommandRefused


def decide(change: int, units: int) -> list[int]:
    if units + change < 0:
        raise CommandRefused(f"only {units} on the shelf")
    return [change] if change else []


SHELF = Decider(initial=10, decide=decide, evolve=lambda units, change: units + change)


def test_fold_starts_from_the_initial_state() -> None:
    assert SHELF.fold([]) == 10
    assert SHELF.fold([2, -5]) == 7


def test_fold_continues_from_a_given_state_even_if_that_is_falsy() -> None:
    assert SHELF.fold([2], 0) == 2


def test_each_command_sees_the_events_of_the_earlier_ones() -> None:
    assert SHELF.decide_all([3, -2, -1], 0) == [3, -2, -1]


def test_a_command_without_events_leaves_the_state_as_it_is() -> None:
    assert SHELF.decide_all([3, 0, -3], 0) == [3, -3]
    with pytest.raises(CommandRefused, match="only 3 on the shelf"):
        SHELF.decide_all([3, 0, -4], 0)
