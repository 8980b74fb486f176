"""The reminder to run `orderwright recover`."""

from datetime import timedelta

import pytest

from orderwright.application.back_office.doctor.restores import recent
from orderwright.domain.process.core.restore import Restore
from tests.kit.orders import NOON


@pytest.mark.parametrize(
    ("age", "confirmed", "states"),
    [(timedelta(0), False, ["ok"]), (timedelta(0), True, []), (timedelta(days=8), False, [])],
)
def test_only_a_recent_unhandled_restore_is_mentioned(age, confirmed, states):
    restore = Restore(at=NOON, since=NOON - timedelta(hours=5), confirmed=confirmed)
    assert [finding.state for finding in recent(restore, NOON + age)] == states
