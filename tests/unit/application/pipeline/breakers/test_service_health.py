"""The cache of the services' health."""

from collections.abc import Mapping
from datetime import UTC, datetime, timedelta

from hypothesis import given
from hypothesis import strategies as st

from orderwright.application.pipeline.breakers.service_health import UNOBSERVED, ServiceHealth, ServiceHealthCache

START = datetime(2026, 1, 1, tzinfo=UTC)
SERVICES = st.sampled_from(["risk", "mail"])
ACTIONS = st.sampled_from(["success", "failure", "retry", "read"])


@given(st.lists(st.tuples(SERVICES, ACTIONS, st.integers(0, 9))))
def test_merging_successes_in_bulk_equals_merging_each_call(steps: list[tuple[str, str, int]]) -> None:
    expected: dict[str, ServiceHealth] = {}
    saved: dict[str, ServiceHealth] = {}

    def save(observations: Mapping[str, ServiceHealth]) -> Mapping[str, ServiceHealth]:
        saved.update(observations)
        return saved

    cache = ServiceHealthCache(save)
    for service, action, second in steps:
        if action == "read":
            assert cache.get(service) == expected.get(service, UNOBSERVED)
            continue
        at = START + timedelta(seconds=second)
        observed = {
            "success": ServiceHealth(succeeded_at=at, streak=1),
            "failure": ServiceHealth(failing_since=at),
            "retry": ServiceHealth(succeeded_at=at, retried_at=at),
        }[action]
        if action == "success":
            cache.record_success(service, at)
        else:
            cache.record(service, observed)
        expected[service] = expected.get(service, UNOBSERVED).merge(observed)
    cache.sync(0.0)
    assert saved == expected
