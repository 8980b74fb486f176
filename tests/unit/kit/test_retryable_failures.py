"""Test which test failures are attributed to the machine instead of the code, and may therefore be retried."""

from subprocess import TimeoutExpired

import pytest

from tests.kit.retryable_failures import ServerStartError, WaitTimeout, is_environmental


@pytest.mark.parametrize(
    ("error", "with_processes", "without"),
    [
        (ServerStartError(), True, True),
        (WaitTimeout(), True, False),
        (TimeoutExpired("worker", 1), True, False),
        (AssertionError("not within 30 s"), False, False),
        (RuntimeError("did not start"), False, False),
    ],
)
def test_the_type_of_the_error_decides(error, with_processes, without):
    assert is_environmental(error, real_processes=True) is with_processes
    assert is_environmental(error, real_processes=False) is without


def test_a_timeout_during_cleanup_does_not_hide_a_failed_assertion():
    error = WaitTimeout()
    error.__context__ = AssertionError("captured twice")
    assert not is_environmental(error, real_processes=True)
