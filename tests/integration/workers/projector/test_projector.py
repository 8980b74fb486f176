"""Tests of the projector loop: pacing, database outages, leases and shutdown."""

import subprocess
import sys
import threading
import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from datetime import timedelta

import pytest

from orderwright.application.pipeline.leases.balancer import PartitionBalancer
from orderwright.application.pipeline.leases.manager import LeaseManager
from orderwright.application.pipeline.ports.append_listener import MAX_SLEEP_S
from orderwright.application.pipeline.ports.leases import Grant
from orderwright.application.pipeline.ports.projector import AdvanceResult, Stopped
from orderwright.domain.errors import StoreUnavailable
from orderwright.infrastructure.embedded import EmbeddedPostgres
from orderwright.infrastructure.postgres import migrate
from orderwright.infrastructure.postgres.projections import PostgresProjector, status, verify
from orderwright.workers.projector import projector as module
from orderwright.workers.projector.projector import PAUSE_S, Projector
from tests.kit.event_histories import generate_history, store_events
from tests.kit.logs import capture_logs
from tests.kit.memory.clock import Clock
from tests.kit.memory.leases import MemoryLeases
from tests.kit.paths import ROOT
from tests.kit.silent_listener import SilentAppendListener
from tests.kit.waiting import await_that

DEADLINE_S = 60.0
LEASE_DURATION = timedelta(seconds=10)


@dataclass
class ScriptedProjections:
    """Fake projections that return predefined results, then stop the projector."""

    rounds: list[AdvanceResult | StoreUnavailable]
    done: Callable[[], None] = lambda: None
    closed: int = 0
    held: list[Mapping[str, Grant] | None] = field(default_factory=list)
    taken: list[AdvanceResult | StoreUnavailable] = field(default_factory=list)

    def advance(self, held: Mapping[str, Grant] | None = None) -> AdvanceResult:
        self.held.append(held)
        if not self.rounds:
            self.done()
            return AdvanceResult()
        self.taken.append(self.rounds.pop(0))
        if isinstance(self.taken[-1], StoreUnavailable):
            raise self.taken[-1]
        return self.taken[-1]

    def close(self) -> None:
        self.closed += 1


def run(*rounds: AdvanceResult | StoreUnavailable) -> ScriptedProjections:
    script = ScriptedProjections(list(rounds))
    projector = Projector(script)
    script.done = projector.stop
    projector.run()
    return script


def pause_after(projector: Projector, done: AdvanceResult) -> float:
    return projector._next_pause_s(done)


def test_the_projector_pauses_unless_a_page_was_full() -> None:
    results = [AdvanceResult(events=100, more=True), AdvanceResult(events=1), AdvanceResult()]
    assert [pause_after(Projector(ScriptedProjections([])), result) for result in results] == [0, PAUSE_S, PAUSE_S]


@pytest.mark.parametrize(
    ("events", "pauses"),
    [
        pytest.param([20, 60, 20], [0.25, 0.25, 0.25], id="quiet shop"),
        pytest.param([300, 20, 300], [0.25, 0.25, 0.25], id="single large orders"),
        pytest.param([150, 150, 600, 600], [0.25, 1, 1, 1], id="steady load"),
        pytest.param([150, 150, 200, 50], [0.25, 1, 0.25, 0.25], id="falling load"),
    ],
)
def test_the_projector_pauses_longer_only_under_steady_load(events: list[int], pauses: list[float]) -> None:
    projector = Projector(ScriptedProjections([]))
    assert [pause_after(projector, AdvanceResult(events=count)) for count in events] == pauses


def test_long_sleep_when_idle_and_no_events_are_pending() -> None:
    projector = Projector(ScriptedProjections([]), listener=SilentAppendListener())
    assert pause_after(projector, AdvanceResult()) == MAX_SLEEP_S
    assert pause_after(projector, AdvanceResult(held_back=True)) == PAUSE_S


def test_events_are_projected_without_append_notifications(database: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(module, "MAX_SLEEP_S", 0.01)
    projector = Projector(PostgresProjector(database), listener=SilentAppendListener())
    thread = threading.Thread(target=projector.run)
    thread.start()
    store_events(database, generate_history(seed=1, actions=30).appended)
    await_that(lambda: caught_up(database) and status(database)[0].position > 0)
    projector.stop()
    thread.join(DEADLINE_S)
    assert not thread.is_alive()


def test_database_outage_backs_off_and_is_logged_once() -> None:
    projector = Projector(ScriptedProjections([]))
    with capture_logs() as logs:
        pauses = [projector._back_off(StoreUnavailable("gone")) for _ in range(200)]
    assert max(pauses) <= 2.0
    assert max(pauses[100:]) > max(pauses[:2])
    assert [entry["event"] for entry in logs] == ["projector.waiting"]


def test_projector_resumes_after_database_outage() -> None:
    with capture_logs() as logs:
        script = run(StoreUnavailable("gone"), AdvanceResult(events=1))
    assert len(script.taken) == 2
    assert [entry["event"] for entry in logs] == ["projector.waiting", "projector.recovered"]


def test_a_stopped_projection_is_logged_with_its_position_but_not_its_reason() -> None:
    stop = Stopped(name="order_summary", position=7, reason="KeyError: customer@example.com")
    with capture_logs() as logs:
        run(AdvanceResult(stopped=[stop]))
    (entry,) = logs
    assert (entry["log_level"], entry["projection"], entry["position"]) == ("error", "order_summary", 7)
    assert "customer@example.com" not in repr(entry)


def test_repeated_stop_closes_projections_once() -> None:
    projector = Projector(script := ScriptedProjections([]))
    projector.stop()
    projector.stop()
    projector.run()
    assert (script.closed, script.taken) == (1, [])


def test_a_wake_up_ends_an_idle_pause() -> None:
    projector = Projector(script := ScriptedProjections([AdvanceResult() for _ in range(6)]))
    script.done = projector.stop
    thread = threading.Thread(target=projector.run)
    thread.start()
    deadline = time.monotonic() + DEADLINE_S
    while thread.is_alive() and time.monotonic() < deadline:
        projector.wake()
    thread.join(0)
    assert len(script.taken) == 6


def test_projector_releases_lost_lease_and_stands_by_without_one() -> None:
    balancer = PartitionBalancer(
        LeaseManager(MemoryLeases(Clock()), "a", LEASE_DURATION),
        "projector",
        lambda: ["orders"],
        rebalance_interval_s=0.0,
    )
    script = ScriptedProjections([AdvanceResult(lost=["orders"]), AdvanceResult()])
    projector = Projector(script, balancer)
    script.done = projector.stop
    projector.run()
    epochs = [grant.epoch for held in script.held for grant in (held or {}).values()]
    assert len(epochs) == 3
    assert epochs[0] < epochs[1] == epochs[2]
    other = LeaseManager(table := MemoryLeases(Clock()), "b", LEASE_DURATION)
    assert other.take("projector:orders") is not None
    idle = Projector(
        script,
        PartitionBalancer(
            LeaseManager(table, "a", LEASE_DURATION), "projector", lambda: ["orders"], rebalance_interval_s=0.0
        ),
    )
    script.rounds, script.held = [AdvanceResult()], []
    assert idle._run_once() == PAUSE_S
    assert script.held == []


PROJECTOR_PROGRAM = """
import signal, sys
from orderwright.infrastructure.postgres.projections import PostgresProjector
from orderwright.workers.projector.projector import Projector
projector = Projector(PostgresProjector(sys.argv[1], page=50))
signal.signal(signal.SIGTERM, lambda *_: projector.stop())
projector.run()
"""


def start_projector(dsn: str) -> subprocess.Popen[bytes]:
    return subprocess.Popen([sys.executable, "-c", PROJECTOR_PROGRAM, dsn], cwd=ROOT)


def caught_up(dsn: str) -> bool:
    return all(line.lag_events == 0 for line in status(dsn))


def has_begun(dsn: str) -> bool:
    return all(line.position for line in status(dsn))


def test_killed_projector_is_replaced_without_lost_or_duplicate_updates(database: str) -> None:
    store_events(database, generate_history(41, 600).appended)
    first = start_projector(database)
    await_that(lambda: has_begun(database))
    first.kill()
    first.wait(DEADLINE_S)
    second = start_projector(database)
    await_that(lambda: caught_up(database))
    second.terminate()
    assert second.wait(DEADLINE_S) == 0
    assert verify(database) == []


def test_the_projector_survives_a_restart_of_the_database(make_postgres: Callable[[], EmbeddedPostgres]) -> None:
    server = make_postgres()
    dsn = server.start().dsn
    migrate.up(dsn)
    history = generate_history(42, 300).appended
    store_events(dsn, history[:100])
    projector = Projector(PostgresProjector(dsn, page=20))
    thread = threading.Thread(target=projector.run)
    thread.start()
    try:
        await_that(lambda: caught_up(dsn))
        server.stop()
        dsn = server.start().dsn
        store_events(dsn, history[100:])
        await_that(lambda: caught_up(dsn))
    finally:
        projector.stop()
        thread.join(DEADLINE_S)
    assert not thread.is_alive()
    assert verify(dsn) == []
