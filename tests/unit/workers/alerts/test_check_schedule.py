"""How often the scans repeat a check, and what becomes of a check that raises an exception."""

import pytest

from orderwright.application.back_office.doctor.findings import Finding
from orderwright.workers.alerts.check_schedule import CheckSchedule
from tests.kit.logs import capture_logs

MONTH = 31 * 24 * 60


def minutes_of_runs(name, *, minutes, failing=()):
    runs = []
    now = [0]

    def check():
        runs.append(now[0])
        return [Finding(check=name, state="fail" if now[0] in failing else "ok", why="")]

    schedule = CheckSchedule(lambda finding: finding.state != "ok", lambda: now[0] * 60.0)
    for minute in range(minutes):
        now[0] = minute
        schedule.run(name, check)
    return runs


def test_a_check_without_an_interval_runs_in_every_scan():
    assert minutes_of_runs("attention", minutes=9, failing=range(2, 8)) == list(range(9))


def test_a_brief_fault_is_checked_again_before_its_email_is_due():
    assert minutes_of_runs("mail service", minutes=70, failing=range(30, 33)) == [0, 30, 31, 32, 33, 63]


def test_a_permission_that_is_missing_all_month_costs_fewer_than_2000_stripe_reads():
    probes = minutes_of_runs("payment service", minutes=MONTH)
    permission_checks = minutes_of_runs("payment permissions", minutes=MONTH, failing=range(MONTH))
    assert len(probes) + 11 * len(permission_checks) < 2000


@pytest.mark.parametrize("error", [ConnectionError, SystemExit])
def test_an_exception_becomes_a_failed_finding_without_its_message(error):
    def check():
        yield Finding.ok("first part", "fine")
        raise error("ada@example.com")

    with capture_logs() as logs:
        first, failure = CheckSchedule(bool, float).run("orders", check)
    assert (first.state, failure.check, failure.state) == ("ok", "orders", "fail")
    assert error.__name__ in failure.why
    assert "ada@" not in f"{failure}{logs}"
