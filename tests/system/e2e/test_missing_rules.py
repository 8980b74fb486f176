"""Real workers in two directories, of which only one has the shop's hold rule and custom step."""

import psycopg

from tests.kit.program import Program, order_file
from tests.kit.waiting import await_that
from tests.system.upgrade.releases import PREVIOUS_RELEASE, checkout_release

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
        other.await_output("orderwright rules remove hold_rule step:approval")
        assert count("RiskAssessed") == 30


def test_doctor_finds_such_a_worker_before_the_upgrade(empty_database, simulator, tmp_path):
    environment = {"DATABASE_URL": empty_database, "ORDERWRIGHT_GATEWAY_URL": simulator.url}
    shop = checkout_release(PREVIOUS_RELEASE, tmp_path / "shop", environment)
    elsewhere = checkout_release(PREVIOUS_RELEASE, tmp_path / "elsewhere", environment)
    (shop.folder / "shop.py").write_text(CODE)
    (shop.folder / "orderwright.toml").write_text(SETTINGS)
    assert shop.call("migrate", "up").code == 0

    def reasons():
        findings = Program(shop.folder, environment).call("doctor", "--json").json()
        return "".join(row["why"] for row in findings if row["check"] == "steps and rules")

    with shop.running("worker", "--name=complete"), elsewhere.running("worker", "--name=other"):
        await_that(reasons, within_s=60)
        assert reasons().endswith("hold_rule is missing on other; step:approval is missing on other")
