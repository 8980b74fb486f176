"""The fixture for the tests of bundles."""

from contextlib import closing

import pytest

from tests.kit.shop.shop import Shop


@pytest.fixture
def shop():
    """Every test ends with the findings of the independent checker and of reconciliation."""
    with closing(Shop.with_bundle()) as opened:
        yield opened
        assert opened.violations() == []
        assert [job for job in opened.store.runs() if job.state == "dead"] == []
