"""Test which changes in the shop to an imported order need an operator's review."""

import pytest

from orderwright.domain.process.core.events import ShopChange
from orderwright.domain.process.shops.changes import needs_review
from tests.kit.orders import CUPS, POT, assigned, units
from tests.kit.views import authorized, handed_over, planned

UNSHIPPED = planned(authorized(), assigned(1, units(CUPS)), assigned(2, units(POT)))
PARTLY_SHIPPED = handed_over(UNSHIPPED)
SHIPPED = handed_over(PARTLY_SHIPPED, 2)


@pytest.mark.parametrize("change", ShopChange)
def test_every_change_needs_a_review_before_anything_has_shipped(change):
    assert needs_review(UNSHIPPED, change)


def test_a_partial_fulfillment_is_expected_once_a_parcel_has_shipped():
    expected = {change for change in ShopChange if not needs_review(PARTLY_SHIPPED, change)}
    assert expected == {ShopChange.PARTIALLY_FULFILLED}


def test_only_a_cancellation_or_an_edit_needs_a_review_after_everything_has_shipped():
    reviewed = {change for change in ShopChange if needs_review(SHIPPED, change)}
    assert reviewed == {ShopChange.CANCELLED, ShopChange.EDITED}
