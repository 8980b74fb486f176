"""What a letter to the staff looks like, and what gets into one."""

from datetime import UTC, datetime, timedelta
from pathlib import Path

from orderwright.application.doctor import Finding
from orderwright.application.ports.alerts import DailyStats, Waiting
from orderwright.workers.alerts.disk_usage import disks, judge
from orderwright.workers.alerts.emails import write
from orderwright.workers.alerts.rules import saw_all, troubles
from orderwright.workers.alerts.state import Alert, AlertEmail, AlertState, TrackedAlert

GB = 1024**3
SEVEN = datetime(2026, 5, 2, 7, tzinfo=UTC)
LETTERS = TrackedAlert(trouble=Alert(why="3", fix="orderwright dlq list"), since=SEVEN - timedelta(hours=2))
MAIL = TrackedAlert(
    trouble=Alert(why="open", fix=""), since=SEVEN - timedelta(hours=3), gone=SEVEN - timedelta(hours=1)
)
NOTES = AlertState(known={"dead letters": LETTERS, "breaker mail": MAIL})


def test_a_trouble_comes_with_the_command_that_mends_it() -> None:
    letter = AlertEmail(news=["dead letters"], lasting=[], over=["breaker mail"])
    assert write(letter, NOTES, None, SEVEN) == (
        "Orderwright needs you: dead letters",
        """\
* dead letters: 3
  since 2026-05-02 05:00 UTC
  what to do: orderwright dlq list

Over:
* breaker mail, since 2026-05-02 06:00 UTC
""",
    )


def test_the_daily_letter_tells_how_the_shop_does() -> None:
    day = DailyStats(
        accepted=5,
        closed=3,
        cancelled=1,
        captured={"EUR": 123456, "JPY": 900},
        refunded={},
        waiting=[Waiting(stage="held", orders=2, since=SEVEN - timedelta(days=3, hours=5))],
    )
    letter = AlertEmail(news=[], lasting=[], over=[], day=(SEVEN - timedelta(days=1), SEVEN))
    assert write(letter, NOTES, day, SEVEN) == (
        "Orderwright, 2026-05-02: all is well",
        """\
Nothing needs a person.

From 2026-05-01 07:00 UTC to 2026-05-02 07:00 UTC:
* orders: 5 accepted, 3 closed, 1 cancelled
* captured: EUR 1234.56, JPY 900
* refunded: nothing

Open orders:
* 2 held, the longest for 3 d
""",
    )


def test_advice_wakes_nobody() -> None:
    findings = [
        Finding(check="event rights", state="warn", why="", fix=""),
        Finding(check="dead letters", state="warn", why="3", fix="orderwright dlq list"),
        Finding(check="breaker mail", state="warn", why="open", fix=""),
        Finding(check="gateway", state="fail", why="away\nBcc: all", fix=""),
        Finding(check="orders", state="ok", why="", fix=""),
    ]
    found = troubles(findings)
    assert list(found) == ["dead letters", "breaker mail", "gateway"]
    assert found["gateway"].why == r"away\nBcc: all"
    assert saw_all(findings)
    assert not saw_all([Finding(check="database", state="fail", why="away")])


def test_a_disk_is_a_trouble_before_it_is_full() -> None:
    assert judge(Path("/data"), total=100 * GB, free=9 * GB).state == "fail"
    assert judge(Path("/data"), total=100 * GB, free=11 * GB).state == "ok"
    assert judge(Path("/data"), total=4000 * GB, free=50 * GB).state == "ok"


def test_a_disk_is_told_once_however_many_folders_are_on_it(tmp_path: Path) -> None:
    (tmp_path / "inner").mkdir()
    [found] = disks([tmp_path / "missing", tmp_path, tmp_path / "inner"])
    assert found.check == f"disk of {tmp_path}"
