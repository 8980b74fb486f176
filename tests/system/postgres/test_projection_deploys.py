"""The guide's commands for every deploy rebuild only new and changed projections."""

from orderwright import events
from orderwright.testing import make_event
from tests.kit.docs.page import Page
from tests.kit.event_histories import store_events
from tests.kit.postgres.projections import execute
from tests.kit.program import Program
from tests.kit.waiting import await_that

PAGE = Page("docs/how-to/event-feed.md")
FIRST = Page("examples/daily_revenue.py").text
SECOND = FIRST.replace("version = 1", "version = 2").replace("net=captured", "net=2 * captured")
CAPTURE = make_event(events.CapturedExternally, payment="pi_1", amount=events.Money(amount=5, currency="EUR"))
SAME_VERSION = FIRST.replace("net=captured", "net=3 * captured")


def test_the_same_commands_install_change_and_roll_back_a_projection(database, tmp_path):
    migrate, replay = (PAGE.span(f"orderwright {start}").split()[1:] for start in ("migrate up", "replay --changed"))
    store_events(database, [("payment-1", CAPTURE)])
    PAGE.write_files(tmp_path)
    program = Program(tmp_path, {"DATABASE_URL": database})

    def deploy():
        result = program.call(*replay, "--json")
        assert (result.code, "is still version" in result.err) == (0, False)
        return [row["name"] for row in result.json()], execute(database, "SELECT net FROM daily_revenue")

    assert program.call(*migrate).code == 0
    assert deploy() == (["daily_revenue"], [(5,)])
    assert deploy() == ([], [(5,)])
    for code, net in [(SECOND, 10), (FIRST, 5), (SAME_VERSION, 15)]:
        (tmp_path / "daily_revenue.py").write_text(code)
        result = program.call(*migrate)
        assert (result.code, "replay --changed" in result.err, "nothing to do" in result.err) == (0, True, False)
        fixes = {row["check"]: row["fix"] for row in program.call("doctor", "--json").json()}
        assert "replay --changed" in fixes["projection daily_revenue"]
        assert deploy() == (["daily_revenue"], [(net,)])
    assert deploy() == ([], [(15,)])

    for broken in (FIRST.replace('"net": "bigint"', '"net": "numeric"'), "import missing_module"):
        (tmp_path / "daily_revenue.py").write_text(broken)
        assert program.call(*replay).code != 0


def test_status_tells_a_failed_rebuild_from_a_killed_and_a_running_one(database, tmp_path):
    store_events(database, [("payment-1", CAPTURE)])
    PAGE.write_files(tmp_path)
    program = Program(tmp_path, {"DATABASE_URL": database, "ORDERWRIGHT_TEST_MODE": "1"})
    assert program.call("replay", "daily_revenue").code == 0

    def status():
        result = program.call("projections", "status", "daily_revenue")
        assert result.code == 0
        return result.err

    (tmp_path / "daily_revenue.py").write_text(SECOND.replace("2 * captured", "captured // 0"))
    with program.running("replay", "daily_revenue") as replay:  # `call` refuses the handler's traceback
        assert replay.process.wait(60) == 1
    assert "the rebuild for version 2 failed after event log position 0" in status()
    (row,) = program.call("projections", "status", "daily_revenue", "--json").json()
    assert (row["state"], row["version"], row["build_version"]) == ("running", 1, 2)

    (tmp_path / "daily_revenue.py").write_text(SECOND)
    with program.running("replay", "daily_revenue", ORDERWRIGHT_FAILPOINTS="before_switch:hang"):
        await_that(lambda: "version 2 is at event log position 1" in status(), within_s=30)
    await_that(lambda: "the rebuild for version 2 is not running" in status())
    assert program.call("replay", "daily_revenue").code == 0
    assert "the rebuild" not in status()
