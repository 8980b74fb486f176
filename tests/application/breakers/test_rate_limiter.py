"""Dependencies that are held to a rate, beside their breakers."""

from orderwright.application.breakers.rate_limiter import RateLimiter
from tests.workers.step_worker.test_limited import ToldBreakers


class Shared:
    """A rate from which so many are left."""

    def __init__(self, left: int) -> None:
        self.left = left

    def take(self, dependency: str, wanted: int, rate: float) -> int:
        taken = min(wanted, self.left)
        self.left -= taken
        return taken

    def give_back(self, dependency: str, count: int, rate: float) -> None:
        self.left += count


def test_a_dependency_with_a_rate_is_served_by_grants() -> None:
    rationing = RateLimiter(ToldBreakers(), Shared(5))
    assert rationing.limited() == frozenset()
    rationing.adopt({"payment": 5.0})
    assert rationing.limited() == {"payment"}
    assert [rationing.grant("payment", 3), rationing.grant("payment", 3)] == [3, 2]
    rationing.give_back("payment", 1)
    assert rationing.grant("payment", 3) == 1


def test_behind_an_open_breaker_no_more_of_the_rate_is_used_than_is_granted() -> None:
    shared, breakers = Shared(10), ToldBreakers("payment", grants=2)
    rationing = RateLimiter(breakers, shared)
    rationing.adopt({"payment": 5.0})
    assert rationing.grant("payment", 6) == 2
    assert shared.left == 8
    rationing.give_back("payment", 1)
    assert (shared.left, breakers.given_back) == (9, 1)


def test_without_a_rate_the_breaker_alone_decides() -> None:
    rationing = RateLimiter(ToldBreakers("payment", grants=2), Shared(0))
    assert rationing.grant("payment", 6) == 2
