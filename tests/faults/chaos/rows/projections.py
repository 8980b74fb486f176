"""Projector crashes, concurrent projectors and rebuilds under load. Read models must always match the events."""

from orderwright.application.back_office.doctor.installation import MAX_LAG_S
from tests.faults.chaos.matrix import row
from tests.faults.chaos.run import Run
from tests.kit.faults import signals
from tests.kit.waiting import await_that

GROUP = "projections"


@row("F61", "a projector crashes in the middle of a batch", group=GROUP)
def projector_crashes(run: Run) -> None:
    run.arm("before_checkpoint:kill@8,before_projector_commit:kill@2,projector_began:kill@5", "projector")
    run.submit(60, seconds=4)
    run.await_fired(1)
    run.await_closed(1)


@row("F62", "two concurrent projectors are killed in turn", group=GROUP)
def concurrent_projectors(run: Run) -> None:
    second = run.shop.add("projector-2")
    second.start()
    with run.load(60, seconds=3):
        for name in ("projector", "projector-2", "projector"):
            run.hold(0.7)
            run.kill(name)
    run.await_closed(1)
    assert second.stop() == 0
    run.shop.roles.remove(second)


@row(
    "F11b",
    "a projector freezes past its lease and resumes after a takeover",
    group=GROUP,
    level="N",
    errors=("lease", "projector"),
)
def frozen(run: Run) -> None:
    second = run.shop.add("projector-2")
    second.start()
    with run.load(40, seconds=2):
        run.await_started(5)
        pid = run.shop.role("projector").pid
        signals.freeze([pid])
        run.record_fault()
        run.await_closed(1)
        lag = "SELECT max(position) - (SELECT min(position) FROM checkpoints) FROM events"
        await_that(lambda: run.query(lag) == [(0,)], within_s=40)
        signals.thaw([pid])
    run.submit(20)
    run.await_closed(1)
    assert second.stop() == 0
    run.shop.roles.remove(second)


@row("F251", "the only projector is frozen", group=GROUP, level="N", errors=("lease", "projector"))
def only_projector_frozen(run: Run) -> None:
    signals.freeze([run.shop.role("projector").pid])
    run.record_fault()
    run.submit(5)
    run.await_closed(1)
    run.hold(MAX_LAG_S)
    run.await_finding("projection order_summary", "behind the event log")


@row("F63", "a read model rebuild is killed at three points, then completed", group=GROUP, level="N")
def rebuilt(run: Run) -> None:
    with run.load(80, seconds=3):
        run.await_started(10)
        for plan in ("filling:kill@2", "before_switch:kill", "before_switch_commit:kill@2"):
            code = run.shop.command_line.start("replay", **run.fail_points(plan)).wait(60)
            assert code == -9, f"the rebuild exited with {code}"
        assert run.command("replay") == 0
    run.await_closed(1)
    assert run.command("replay", "--verify") == 0


@row("F65", "a read model is edited manually; verification detects it and a rebuild fixes it", group=GROUP, level="N")
def tampered(run: Run) -> None:
    run.submit(20)
    run.await_closed(1)
    await_that(run.shop.observer.is_idle, within_s=20)
    with run.shop.cluster.connect() as connection:
        connection.execute("UPDATE order_summary_v1 SET stage = 'held' WHERE order_id LIKE 'F65-%'")
        run.record_fault()
    assert run.command("replay", "--verify") == 1
    run.assert_doctor_names("the read model does not match the events")
    assert run.command("replay", "order_summary") == 0
    assert run.command("replay", "--verify") == 0


@row(
    "F64",
    "a read model rebuild sets the order of an unknown event aside",
    group=GROUP,
    level="N",
    errors=("projection.orders_set_aside",),
)
def unknown_event(run: Run) -> None:
    run.submit(10)
    run.await_closed(1)
    await_that(run.shop.observer.is_idle, within_s=20)
    run.shop.role("projector").kill()
    with run.shop.cluster.connect() as connection:
        connection.execute("ALTER TABLE events DISABLE TRIGGER USER")
        last = "SELECT max(position) FROM events WHERE type = 'OrderPlaced'"
        result = connection.execute(last).fetchone()
        assert result is not None
        position = result[0]
        try:
            connection.execute("UPDATE events SET type = 'FromTheFuture' WHERE position = %s", [position])
            run.record_fault()
            output = run.shop.command_line.read("replay")
            assert "FromTheFuture" in output, output[-500:]
        finally:
            connection.execute("UPDATE events SET type = 'OrderPlaced' WHERE position = %s", [position])
            connection.execute("ALTER TABLE events ENABLE TRIGGER USER")
    run.shop.role("projector").start()


@row("F35", "jobs are deleted, and the job queue rebuild is killed and repeated", group=GROUP)
def job_queue_rebuild(run: Run) -> None:
    with run.load(30, seconds=2):
        run.await_started(5)
        with run.shop.cluster.connect() as connection:
            deleted = connection.execute("DELETE FROM step_runs WHERE state = 'ready' AND step = 'authorize'").rowcount
            run.record_fault(max(1, deleted))
        code = run.shop.command_line.start("jobs", "rebuild", **run.fail_points("rebuilding_work:kill")).wait(60)
        assert code == -9, f"the rebuild exited with {code}"
    assert run.command("jobs", "rebuild") == 0
    run.await_closed(1)
