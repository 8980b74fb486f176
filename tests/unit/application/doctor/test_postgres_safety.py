"""The reminder to run `orderwright recover`."""

from datetime import timedelta

import pytest

from orderwright.application.doctor.postgres_safety import recent_restore
from orderwright.domain.process.core.restore import Restore
from tests.kit.orders import NOON


@pytest.mark.parametrize(
    ("gap", "age", "confirmed", "states"),
    [
        (timedelta(seconds=90), timedelta(0), False, ["ok"]),
        (timedelta(hours=5), timedelta(0), False, ["warn"]),
        (timedelta(hours=5), timedelta(0), True, []),
        (timedelta(hours=5), timedelta(days=8), False, []),
    ],
)
def test_only_a_recent_unhandled_restore_is_a_warning(gap, age, confirmed, states):
    restore = Restore(at=NOON, since=NOON - gap, confirmed=confirmed)
    assert [finding.state for finding in recent_restore(restore, NOON + age)] == states
