"""Controlling the circuit breakers of running workers from the CLI."""

import re
from contextlib import ExitStack
from datetime import UTC, datetime, timedelta
from pathlib import Path

import psycopg

from tests.kit.program import Program, order_file
from tests.kit.servers.simulator import Simulator
from tests.kit.waiting import await_that


def test_forced_open_breaker_blocks_calls_until_set_to_auto(
    program: Program, simulator: Simulator, database: str, tmp_path: Path
) -> None:
    def waiting() -> int:
        with psycopg.connect(database) as connection:
            rows = connection.execute("SELECT count(*) FROM step_runs WHERE step = 'authorize' AND state = 'ready'")
            return int(rows.fetchall()[0][0])

    program.call("stock", "receive", "MAIN", "TEA", "10", "--delivery", "D-1")
    forced = program.call("breakers", "open", "payment", "--reason", "fraud alarm", "--for", "2h")
    assert (forced.code, forced.err) == (0, "payment: forced open for 2h\n")
    with ExitStack() as stack:
        for role in (("worker", "--gateway-url", simulator.url), ("relay",)):
            stack.enter_context(program.running(*role))
        order_file(tmp_path / "o.jsonl", 2)
        program.call("submit", "o.jsonl")
        await_that(lambda: waiting() == 2)
        assert simulator.rows("SELECT count(*) FROM calls WHERE operation = 'authorize'") == [(0,)]
        assert "back in automatic mode" in program.call("breakers", "auto", "payment", "--reason", "false alarm").err
        await_that(lambda: simulator.rows("SELECT count(*) FROM captures") == [(2,)])
    history = program.call("breakers", "history", "payment", "--json").json()
    assert [(transition["after"], transition["why"]) for transition in history[-2:]] == [
        ("open", "false alarm"),
        ("open", "fraud alarm"),
    ]
    assert all(transition["who"].startswith("cli:") for transition in history[-2:])


def test_the_advice_of_doctor_ends_a_pause_that_the_service_requested(program, simulator, database, tmp_path):
    def postponed():
        with psycopg.connect(database) as connection:
            return connection.execute("SELECT FROM step_runs WHERE due_at > now() + '3 min' AND step = 'risk'").rowcount

    def report():
        return {finding["check"]: finding for finding in program.call("doctor", "--json").json()}

    program.call("stock", "receive", "MAIN", "TEA", "10", "--delivery", "D-1")
    simulator.behave(
        faults_of={"risk": {"too_many": 1.0}}, retry_after_s=86_400, latency_of={"risk": {"fixed_ms": 300}}
    )
    program.call("submit", order_file(tmp_path / "o.jsonl", 3))
    with program.running("worker", "--gateway-url", simulator.url):
        await_that(lambda: postponed() >= 2, within_s=30)
        program.call("submit", order_file(tmp_path / "o.jsonl", 5))
        finding = report()["breaker risk"]
        end = re.match(r"paused until (.{16}) UTC", finding["why"])
        assert end, finding
        assert datetime.fromisoformat(f"{end[1]}Z") - datetime.now(UTC) > timedelta(hours=23)

        simulator.behave(faults_of={"risk": {"too_many": 0.0}})
        advice = finding["fix"].partition("Run: orderwright ")[2].replace("...", "fixed")
        assert program.call(*advice.split()).code == 0
        await_that(lambda: simulator.rows("SELECT count(*) FROM captures") == [(5,)], within_s=30)
