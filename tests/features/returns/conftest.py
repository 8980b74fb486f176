"""Fixtures for the returns tests: in-memory pipelines with an order at different stages."""

from contextlib import closing

import pytest

from tests.kit.shop.shop import Shop


@pytest.fixture
def stocked():
    """A shop with 6 cups and 2 pots. The invariants are checked after the test."""
    with closing(Shop()) as shop:
        shop.receive("cup", 6)
        shop.receive("pot", 2)
        yield shop
        assert shop.violations() == []


@pytest.fixture
def delivered(stocked):
    stocked.submit()
    stocked.ship()
    assert stocked.closed("o1")
    return stocked


@pytest.fixture
def lost(stocked):
    stocked.submit()
    stocked.ship(outcome="lost")
    return stocked
