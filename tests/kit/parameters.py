"""Divide the parameters of a test between `make test` and `make test-slow`."""

import pytest


def slow_after(count, values):
    """Return the values of one parameter, with the marker `slow` on all but the first `count`."""
    return [pytest.param(value, marks=pytest.mark.slow if index >= count else ()) for index, value in enumerate(values)]
