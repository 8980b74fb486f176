"""Alert email rendering, alert rules and the disk space check."""

from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

from orderwright.application.back_office.doctor.disk_space import check_disks, check_free_space
from orderwright.application.back_office.doctor.findings import Finding
from orderwright.application.pipeline.ports.alerts import DailyStats, StageBacklog
from orderwright.workers.alerts.email_rendering import render_email
from orderwright.workers.alerts.scanner import all_checks_ran, select_alerts
from orderwright.workers.alerts.throttling import Alert, AlertEmail, AlertState, TrackedAlert

GB = 1024**3
SEVEN = datetime(2026, 5, 2, 7, tzinfo=UTC)
DEAD_LETTERS = TrackedAlert(trouble=Alert(why="3", fix="orderwright dlq list"), since=SEVEN - timedelta(hours=2))
MAIL = TrackedAlert(
    trouble=Alert(why="open", fix=""), since=SEVEN - timedelta(hours=3), gone=SEVEN - timedelta(hours=1)
)
STATE = AlertState(known={"dead letters": DEAD_LETTERS, "breaker mail": MAIL})


def test_alert_email_includes_the_fix() -> None:
    email = AlertEmail(new=["dead letters"], ongoing=[], resolved=["breaker mail"])
    assert render_email(email, STATE, None, SEVEN) == (
        "Orderwright alert: dead letters",
        """\
* dead letters: 3
  since 2026-05-02 05:00 UTC
  what to do: orderwright dlq list

Resolved:
* breaker mail, since 2026-05-02 06:00 UTC
""",
    )


def test_daily_summary_lists_orders_and_payments() -> None:
    day = DailyStats(
        accepted=5,
        closed=3,
        cancelled=1,
        captured={"EUR": 123456, "JPY": 900},
        refunded={},
        waiting=[StageBacklog(stage="held", orders=2, since=SEVEN - timedelta(days=3, hours=5))],
    )
    email = AlertEmail(new=[], ongoing=[], resolved=[], period=(SEVEN - timedelta(days=1), SEVEN))
    assert render_email(email, STATE, day, SEVEN) == (
        "Orderwright, 2026-05-02: no alerts",
        """\
No action is needed.

From 2026-05-01 07:00 UTC to 2026-05-02 07:00 UTC:
* orders: 5 accepted, 3 closed, 1 cancelled
* captured: EUR 1234.56, JPY 900
* refunded: nothing

Open orders:
* 2 held, the longest for 3 d
""",
    )


def test_configuration_warnings_raise_no_alert() -> None:
    findings = [
        Finding(check="event privileges", state="warn", why="", fix=""),
        Finding(check="dead letters", state="warn", why="3", fix="orderwright dlq list"),
        Finding(check="breaker mail", state="warn", why="open", fix=""),
        Finding(check="gateway", state="fail", why="down\nBcc: all", fix=""),
        Finding(check="orders", state="ok", why="", fix=""),
    ]
    alerts = select_alerts(findings)
    assert list(alerts) == ["dead letters", "breaker mail", "gateway"]
    assert alerts["gateway"].why == r"down\nBcc: all"
    assert all_checks_ran(findings)
    assert not all_checks_ran([Finding(check="database", state="fail", why="down")])


@pytest.mark.parametrize(
    "check", ["outgoing webhooks", "incoming webhooks", "payment provider events", "a check of a later release"]
)
def test_a_warning_raises_an_alert_by_default(check: str) -> None:
    assert list(select_alerts([Finding.warn(check, "late", fix="")])) == [check]


def test_low_disk_space_fails_before_the_disk_is_full() -> None:
    assert check_free_space(Path("/data"), total=100 * GB, free=9 * GB).state == "fail"
    assert check_free_space(Path("/data"), total=100 * GB, free=11 * GB).state == "ok"
    assert check_free_space(Path("/data"), total=4000 * GB, free=50 * GB).state == "ok"


def test_each_disk_is_reported_once(tmp_path: Path) -> None:
    (tmp_path / "inner").mkdir()
    [finding] = check_disks([tmp_path / "missing", tmp_path, tmp_path / "inner"])
    assert finding.check == f"disk of {tmp_path}"


def test_a_low_disk_raises_an_alert_and_only_a_full_one_fails_doctor(tmp_path):
    low, full = (check_free_space(tmp_path, total=100 << 30, free=free, if_low="warn") for free in (1 << 30, 0))
    assert (low.state, full.state) == ("warn", "fail")
    assert list(select_alerts([low])) == [f"disk of {tmp_path}"]
