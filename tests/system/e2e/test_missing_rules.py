"""Real workers in two directories, of which only one has the shop's settings file, hold rule and custom step."""

import psycopg

from orderwright.entrypoints.cli.exit_codes import REFUSED
from tests.kit.docs.page import Page
from tests.kit.program import Program, order_file
from tests.kit.waiting import await_that

CODE = """\
import datetime, orderwright
approval = orderwright.CustomStep("approval", before="authorize", timeout=datetime.timedelta(days=1))
def hold(order):
    return "Inspect"
"""
SETTINGS = 'hold_rule = "shop:hold"\ncustom_steps = ["shop:approval"]\n'


def test_a_worker_in_another_directory_takes_no_order_past_the_rules(program, database, simulator, tmp_path):
    (tmp_path / "shop.py").write_text(CODE)
    (tmp_path / "orderwright.toml").write_text(SETTINGS)
    (tmp_path / "elsewhere").mkdir()
    program.environment["ORDERWRIGHT_GATEWAY_URL"] = simulator.url
    program.environment["ORDERWRIGHT_SWEEP_S"] = "600"  # so that only wake-ups start jobs
    elsewhere = Program(tmp_path / "elsewhere", program.environment)

    def count(event):
        with psycopg.connect(database) as connection:
            return connection.execute("SELECT count(*) FROM events WHERE type = %s", [event]).fetchone()[0]

    def state():
        return {row["check"]: row["state"] for row in program.call("doctor", "--json").json()}["steps and rules"]

    with elsewhere.running("worker") as other:
        other.await_output("registered")
        with program.running("worker") as complete:
            complete.await_output("registered")
            for number in range(3):  # either worker may get the first wake-up
                program.call("submit", order_file(tmp_path / "orders.jsonl", 10 * (number + 1)))
            await_that(lambda: count("RiskAssessed") == 30, within_s=60)
            assert (count("HoldPlaced"), count("CustomStepsPlanned"), state()) == (30, 30, "fail")
            complete.stop()
        program.call("submit", order_file(tmp_path / "orders.jsonl", 31))
        other.await_output("orderwright rules remove settings_file")
        assert count("RiskAssessed") == 30
        assert "Waiting for the hold rule and the settings file" in program.call("orders", "show", "A-30").out


def test_a_worker_without_the_settings_file_does_not_start_until_the_move_is_confirmed(program, simulator, tmp_path):
    file = tmp_path / "orderwright.toml"
    file.write_text('warehouse_service = "manual"\n')
    (tmp_path / "elsewhere").mkdir()
    program.environment["ORDERWRIGHT_GATEWAY_URL"] = simulator.url
    elsewhere = Program(tmp_path / "elsewhere", program.environment)
    with program.running("worker") as first:
        first.await_output("registered")
        for command in (["worker"], ["run", "--port=0"], ["recover", "--yes"]):
            refused = elsewhere.call(*command)
            assert (refused.code, f"the shop's workers read {file}:" in refused.err) == (REFUSED, True), refused.err

        moved = tmp_path / "elsewhere/changed.toml"
        moved.write_text('warehouse_service = "manual"\nreturn_window_days = 14\n')
        with elsewhere.running("worker", ORDERWRIGHT_CONFIG=str(moved)) as second:
            second.await_output("registered")
            assert "steps and rules" not in {row["check"] for row in program.call("doctor", "--json").json()}

        [confirmation] = Page("docs/operations/change-settings.md").blocks("sh")
        assert program.call(*confirmation.split()[1:]).code == 0
        with elsewhere.running("worker", ORDERWRIGHT_WAREHOUSE_SERVICE="manual") as third:
            third.await_output("registered")
